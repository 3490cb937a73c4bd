/** Bugs of search indexes. */
import { type Mutant, mutant } from "./mutant.ts";

export const SEARCH_MUTANTS: readonly Mutant[] = [
  mutant(
    "search-skips-the-keys-beyond-the-frontier",
    "src/replica/search/index-view.ts",
    "if (this.#frontier.shard >= this.#shards.end) return;",
    "if (this.#frontier.shard >= 0) return;",
  ),
  mutant(
    "index-ignores-writes-after-its-build",
    "src/replica/search/group-index.ts",
    "return isBefore(mutation, this.frontier) &&",
    "return !isBefore(mutation, this.frontier) &&",
  ),
  mutant(
    "index-survives-a-snapshot",
    "src/replica/search/node-indexes.ts",
    "if (keyspace < first || keyspace > last) continue;",
    "if (keyspace < first || keyspace <= last) continue;",
  ),
];
