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
  mutant(
    "aggregation-sorts-by-the-lower-case",
    "src/search/aggregate/segment-matches.ts",
    "texts.storedAt(row)",
    "texts.at(row)",
  ),
  mutant(
    "aggregation-counts-by-the-lower-case",
    "src/search/aggregate/match-groups.ts",
    "texts.storedAt(row)",
    "texts.at(row)",
  ),
  mutant(
    "limit-applies-to-the-groups-of-each-leader",
    "src/server/redis/search/aggregate.ts",
    "pipeline.merge(group.partials)",
    "pipeline.merge(group.partials.toSorted((a, b) => Number(b[1]) - Number(a[1])).slice(0, command.steps.findLast((step) => 'limit' in step)?.limit))",
  ),
];
