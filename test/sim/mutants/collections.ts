/** Bugs of collections, of the expiry index and of blocking commands. */
import { type Mutant, mutant } from "./mutant.ts";

const TRANSACTION = "src/replica/write/write-transaction.ts";
const EXECUTOR = "src/replica/write/executor.ts";
const DATA = "src/replica/state/group-data.ts";
const DELETES_PAGES = "usage.id !== keptId && pageBytesOf(usage) > 0";

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  mutant(
    "snapshot-without-collection-flags",
    "src/replica/snapshot/snapshot-format.ts",
    "this.#writer.bool(isCollection);",
    "this.#writer.bool(false);",
  ),
  {
    name: "repeated-pop-is-applied-twice",
    file: EXECUTOR,
    edits: [
      {
        find: "export class Executor ",
        replace:
          'import { pipelineOf } from "../../../protocol/client/local-pipeline.ts";\nexport class Executor ',
      },
      {
        find: "if (remembered !== undefined) return remembered;",
        replace: `if (remembered !== undefined && request.kind === "call" && pipelineOf(request).ticket)
          return this.#executeOnce(request, NO_SESSION, batch);
        if (remembered !== undefined) return remembered;`,
      },
    ],
  },
  mutant("overwrite-leaves-pages", TRANSACTION, DELETES_PAGES, `${DELETES_PAGES} && event !== "set"`),
  mutant("expiry-leaves-pages", TRANSACTION, DELETES_PAGES, `${DELETES_PAGES} && event !== EXPIRED`),
  mutant(
    "pending-copy-reads-its-changed-source",
    "src/replica/write/pending-pages.ts",
    "return this.#pending(pending, keyspace, page) ?? ",
    "return (pending.copy && this.#pending(pending.copy.source, keyspace, page)) ?? this.#pending(pending, keyspace, page) ?? ",
  ),
  mutant(
    "long-collection-leaves-pages",
    DATA,
    "this.#buffer.deleteRange(...keys.pageSpan(shard, keyspace, id), true);",
    "{}",
  ),
  mutant(
    "third-level-of-a-tree-is-not-counted",
    "src/data/tree/leaf-edits.ts",
    "height < pages.length;",
    "height < Math.min(2, pages.length);",
  ),
  mutant("split-forgets-dependents", DATA, "upper.withDependents = new Set(", "void new Set("),
  mutant(
    "restart-forgets-dependents",
    "src/replica/state/key-value-machine.ts",
    "data.withDependents = new Set(withDependents);",
    "",
  ),
  mutant(
    "new-leader-keeps-its-expiry-cursors",
    EXECUTOR,
    "expiry.rewind(latestDeadlineMs > 0 ? withDependents : []);",
    "",
  ),
  mutant(
    "waiter-ignores-a-new-leader",
    "src/server/redis/blocking/blocked-command.ts",
    "if (this.#deps.leadership() !== this.#leadership) this.wake();",
    "",
  ),
  mutant(
    "long-read-continues-on-newer-pages",
    DATA,
    "this.#keys.ofPage(shard, keyspace, id, page), snapshot)",
    "this.#keys.ofPage(shard, keyspace, id, page))",
  ),
];
