/** Bugs of the leader's executor and overlay, and of the effects that it logs. */
import { type Mutant, mutant } from "./mutant.ts";

const QUEUE = "src/replica/write/write-queue.ts";
const EXECUTOR = "src/replica/write/executor.ts";
const OVERLAY = "src/replica/write/overlay.ts";
const TRANSACTION = "src/replica/write/write-transaction.ts";
const DATA = "src/replica/state/group-data.ts";
const SENDER = "src/replica/snapshot/snapshot-sender.ts";

const UPGRADE_MUTANTS: readonly Mutant[] = [];

export const WRITE_PATH_MUTANTS: readonly Mutant[] = [
  mutant("overlay-survives-a-step-down", QUEUE, "this.#deps.executor?.reset(this.timeMs);", ""),
  mutant(
    "new-leader-executes-before-its-first-entry-is-applied",
    QUEUE,
    "this.#barrier = this.#core.lastIndex;",
    "",
  ),
  mutant(
    "reply-is-sent-before-its-commit",
    QUEUE,
    "this.#deps.executor!.endEntry(index);",
    `this.#deps.executor!.endEntry(index);
    for (const write of writes.filter(({ response }) => response?.kind === "value")) {
      const { sink, requestId, response } = write;
      write.sink = { reply() {} };
      this.#deps.clock.endOfTurn(() => sink.reply(requestId, response));
    }`,
  ),
  mutant(
    "retry-is-not-found-among-pending-entries",
    EXECUTOR,
    "this.#completions.lookup(home, stamp) ?? ",
    "",
  ),
  mutant(
    "overlay-is-dropped-with-the-first-applied-entry",
    OVERLAY,
    "if (count === revisions.length) {",
    "if (count > 0) {",
  ),
  mutant(
    "overlay-ignores-a-pending-delete",
    OVERLAY,
    "else entries.set(name, revision);",
    "else entries.delete(name);",
  ),
  mutant("overlay-ignores-a-pending-flush", OVERLAY, "clearedAt: revision,", "clearedAt: undefined,"),
  mutant(
    "watch-ignores-pending-writes",
    TRANSACTION,
    "if (this.#overlay.changes(shard, this.keyspace, key)) return false;",
    "",
  ),
  mutant(
    "watch-ignores-applied-splices",
    DATA,
    "this.#edit(this.#changing(mutation), ",
    "this.#edit(this.engineKey(mutation.shard, mutation.keyspace, mutation.key), ",
  ),
  mutant(
    "watched-keys-never-change",
    TRANSACTION,
    "return this.#data.isUnchanged(",
    "return true || this.#data.isUnchanged(",
  ),
  mutant(
    "splice-edits-an-expired-value",
    TRANSACTION,
    "if (entry === undefined) this.put(",
    "if (this.#overlay.get(shard, keyspace, key) === undefined) this.put(",
  ),
  mutant(
    "snapshot-without-revisions",
    "src/replica/snapshot/snapshot-format.ts",
    "if (revision !== 0) {",
    "if (false) {",
  ),
  mutant(
    "snapshot-without-long-replies",
    SENDER,
    "this.#entries.add(",
    "if (iterator.key[DATA_PREFIX_BYTES] !== 0xf3) this.#entries.add(",
  ),
  mutant(
    "revision-counter-is-not-restored",
    "src/replica/state/key-value-machine.ts",
    "    data.revision = revision;\n",
    "",
  ),
  ...UPGRADE_MUTANTS,
];
