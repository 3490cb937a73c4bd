/** Bugs of keyspaces. */
import { type Mutant, mutant } from "./mutant.ts";

export const KEYSPACE_MUTANTS: readonly Mutant[] = [
  mutant(
    "keyspaces-share-their-keys",
    "src/replica/state/engine-keys.ts",
    "scratch[at] = keyspace ?? 0;",
    "scratch[at] = 0;",
  ),
  mutant(
    "keyspace-id-is-reused",
    "src/replica/state/keyspaces.ts",
    "id: next,\n",
    "id: keyspaceId(1 + (live.at(-1)?.id ?? 0)),\n",
  ),
];
