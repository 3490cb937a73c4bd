/** Bugs of JSON documents and Bloom filters. */
import { type Mutant, mutant } from "./mutant.ts";

export const DOCUMENT_MUTANTS: readonly Mutant[] = [
  mutant(
    "splices-of-a-document-are-logged-in-the-wrong-order",
    "src/data/json/document.ts",
    "logged.reverse()",
    "logged",
  ),
];
