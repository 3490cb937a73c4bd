/** Bugs of keyspaces with a size limit. */
import { type Mutant, mutant } from "./mutant.ts";

export const SIZE_LIMIT_MUTANTS: readonly Mutant[] = [
  mutant(
    "limit-applies-to-the-default-keyspace",
    "src/cluster/keyspaces.ts",
    "limit: metadata.defaultLimit }",
    "limit: metadata.live.find(({ limit }) => limit)?.limit }",
  ),
  mutant(
    "eviction-is-logged-as-a-delete",
    "src/replica/write/executor.ts",
    "delete(key, EVICTED)",
    'delete(key, "del")',
  ),
  mutant(
    "stored-counter-lacks-its-bytes",
    "src/replica/state/key-counter.ts",
    "return [this.keys, this.bytes,",
    "return [this.keys, 0,",
  ),
];
