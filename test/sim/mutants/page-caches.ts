/**
 * Bugs of the collections that a leader keeps decoded.
 */
import { type Mutant, mutant } from "./mutant.ts";

const EXECUTOR = "src/replica/write/executor.ts";
const KEPT = "src/replica/write/kept-collections.ts";
const TRANSACTION = "src/replica/write/write-transaction.ts";

export const PAGE_CACHE_MUTANTS: readonly Mutant[] = [
  mutant(
    "kept-collection-survives-a-restore",
    EXECUTOR,
    "this.#transaction.forgetDecoded();\n    const outcome",
    "const outcome",
  ),
  mutant(
    "kept-collection-survives-a-rollback",
    TRANSACTION,
    "#savepoint) this.forgetDecoded();",
    "#savepoint) {}",
  ),
  mutant(
    "kept-collection-survives-a-term",
    EXECUTOR,
    "this.#transaction.forgetDecoded();\n    this.#overlay",
    "this.#overlay",
  ),
  mutant(
    "kept-collection-survives-a-flush",
    KEPT,
    'if (kind === "clear") byKey.clear();',
    'if (kind === "clear") return;',
  ),
  mutant("kept-collection-survives-a-put", KEPT, 'kind === "put" || ', ""),
  mutant("kept-collection-has-its-old-deadline", KEPT, "decoded.deadline = mutation.deadline;", ""),
  mutant(
    "kept-collection-never-expires",
    TRANSACTION,
    "endOfKey(decoded.deadline, fieldExpiryIn(decoded.header))",
    "0",
  ),
  mutant("damaged-collection-is-used-again", KEPT, " || found.isEdited", ""),
  mutant(
    "evicted-page-loses-its-pending-edits",
    "src/data/decoded-collection.ts",
    "this.missingRevision = Math.max(this.missingRevision, page.revision);",
    "",
  ),
  mutant(
    "buffer-of-a-kept-page-is-reused",
    "src/data/tree/kept-pages.ts",
    "page.owner === undefined ? page.release() : undefined",
    "page.release()",
  ),
  mutant(
    "overlay-repeats-an-applied-edit",
    "src/replica/write/pending-value.ts",
    "this.#edits = this.#edits.filter(({ revision }) => revision > applied);",
    "if (this.#edits.every(({ revision }) => revision <= applied)) this.#edits = [];",
  ),
];
