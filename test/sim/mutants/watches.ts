/** Bugs of watches and conditional transactions. */
import { type Mutant, mutant } from "./mutant.ts";

const FEED = "src/replica/feed/change-feed.ts";
const PAGES = "src/replica/feed/log-pages.ts";
const ROUTER = "src/routing/feed-router.ts";
const READER = "src/watch/feed-reader.ts";
const CONDITIONS = "src/data/revisions.ts";

export const WATCH_MUTANTS: readonly Mutant[] = [
  mutant(
    "event-comes-before-its-commit",
    FEED,
    "logStore.group(replica.group), replica.appliedIndex, request",
    "logStore.group(replica.group), logStore.group(replica.group).lastIndex, request",
  ),
  // The feed reads only effects, so a retry or a failed condition can cause an event only by logging a
  // mutation.
  mutant(
    "retry-causes-an-event",
    "src/replica/write/executor.ts",
    "    if (remembered !== undefined) return remembered;\n",
    `    if (remembered !== undefined && request.kind === "put") {
      const current = this.#transaction.get(request.key);
      if (current?.isCollection === false)
        this.#transaction.put(request.key, new Uint8Array(current.value), current.expiresAt, "set");
      this.#log(NO_SESSION, remembered, batch);
    }
    if (remembered !== undefined) return remembered;\n`,
  ),
  mutant(
    "failed-condition-causes-an-event",
    CONDITIONS,
    "  const results: OperationResult[] = [];\n",
    `  const results: OperationResult[] = [];
  for (const { key } of succeeded ? [] : compare) {
    const current = transaction.get(key);
    if (current?.isCollection === false)
      transaction.put(key, new Uint8Array(current.value), current.expiresAt, "set");
  }\n`,
  ),
  mutant(
    "transaction-checks-only-one-read",
    CONDITIONS,
    "compare.every((comparison) =>",
    "compare.slice(-1).every((comparison) =>",
  ),
  mutant(
    "flush-causes-no-event",
    PAGES,
    'if (kind !== "clear" || continuesRun(1))',
    "if (kind || continuesRun(1))",
  ),
  mutant(
    "flush-wakes-no-watcher",
    "src/replica/feed/waiting-reads.ts",
    "    if (isCleared) for (const read of this.#reads.keys()) this.#wake(read);\n",
    "",
  ),
  mutant(
    "expiry-causes-no-event",
    "src/replica/feed/key-change.ts",
    'EXPIRED ? "expire" : "delete"',
    'EXPIRED ? undefined : "delete"',
  ),
  mutant(
    "page-ends-inside-a-transaction",
    PAGES,
    "offset: offset + added }, true);",
    "offset: offset + added });",
  ),
  mutant(
    "other-groups-interrupt-a-long-transaction",
    READER,
    "this.#unfinished = page.isCut ? stream : undefined;",
    "",
  ),
  mutant(
    "compaction-leaves-a-gap-of-one-entry",
    FEED,
    "    const { request, replica, from } = read;\n",
    `    const { firstIndex } = this.#deps.logStore.group(read.replica.group);
    if (read.from.index === firstIndex - 1) read.from = { ...read.from, index: firstIndex, offset: 0 };
    const { request, replica, from } = read;\n`,
  ),
  mutant(
    "leader-asks-no-other-replica",
    ROUTER,
    "else this.#askOthers(replica.members, request, response, sink, id);",
    "else sink.reply(id, response);",
  ),
  mutant("silent-replicas-count-as-compacted", ROUTER, "isGone ? compacted : NO_RESPONSE", "compacted"),
  // The page goes on with the parent's entries after the split, and the child continues after those.
  {
    name: "parent-reports-progress-for-its-child",
    file: PAGES,
    edits: [
      { find: "    const { shards } = from;\n", replace: "    let { shards } = from;\n" },
      {
        find: "return page({ shards: shardRange(shards.first, decoded.splitAt), index: index + 1, offset: 0 });",
        replace: "shards = shardRange(shards.first, decoded.splitAt);",
      },
    ],
  },
  mutant(
    "start-position-is-taken-after-the-scan",
    "src/replica/feed/key-listing.ts",
    "  return page(cursor.index, writer.view(), rest &&",
    "  return page(applied + 1, writer.view(), rest &&",
  ),
  mutant(
    "list-begins-again-without-a-reset",
    READER,
    "streamAt(position, isResumed && position.index === UNLISTED)",
    "streamAt(position, false)",
  ),
];
