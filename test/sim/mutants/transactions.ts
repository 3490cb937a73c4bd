/** Bugs of transactions across groups. */
import { type Mutant, mutant } from "./mutant.ts";

const GENERATION = "src/coordinator/generation.ts";
const FETCHED_KEYS = "src/coordinator/fetched-keys.ts";
const PARTICIPANT = "src/replica/locks/participant.ts";
const MACHINE = "src/replica/state/key-value-machine.ts";
const SCOPE = "src/replica/group-scope.ts";

const FINISH_RECORDS = "for (const record of records) this.finisher.add(record);";
const FENCE = "this.finisher.add(abortOf({ generation, number: 0 },";
const SERVE = "for (let number = 1; ";

const OF_COORDINATOR: readonly Mutant[] = [
  mutant(
    "retry-changes-its-route",
    "src/net/retry-policy.ts",
    'case "crossShard":\n      // An atomic read',
    'case "crossShard":\ncase "timedOut":\n      // An atomic read',
  ),
  {
    name: "fence-overtakes-a-record",
    file: GENERATION,
    edits: [
      { find: FINISH_RECORDS, replace: "" },
      { find: SERVE, replace: `${FINISH_RECORDS}\n${SERVE}` },
    ],
  },
  mutant("coordinator-sends-no-fence", GENERATION, FENCE, `if (false) ${FENCE}`),
  mutant(
    "coordinator-does-not-wait-for-its-start",
    GENERATION,
    'await this.#log([{ kind: "start" }]);',
    'void this.#log([{ kind: "start" }]);',
  ),
  mutant(
    "deposed-coordinator-uses-a-later-generation",
    GENERATION,
    "if (!this.replica.isLeader || this.replica.term !== this.term) this.end();",
    "",
  ),
  mutant(
    "batch-is-aborted-after-its-proposal",
    GENERATION,
    "if (error !== undefined) {",
    "if (error !== undefined) {\nnew Finisher(this.#deps, () => {}).add(abortOf(id, shards));",
  ),
  mutant(
    "commit-record-is-deleted-too-early",
    "src/coordinator/finisher.ts",
    "due.size === 0 && record.timeMs > 0",
    "record.timeMs > 0",
  ),
  mutant(
    "retry-joins-the-batch-of-its-first-attempt",
    "src/coordinator/request-queue.ts",
    "stamps.has(name)",
    "false",
  ),
  mutant(
    "coordinator-ignores-its-sessions",
    "src/coordinator/request-queue.ts",
    "sessions.of(COORDINATOR_SHARD).lookup(stamp)",
    "undefined",
  ),
  mutant("guessed-key-is-not-locked", FETCHED_KEYS, "this.#missing(need).guess(need);", ""),
  mutant("blind-write-takes-no-lock", FETCHED_KEYS, "has: (): boolean => true", "has: (): boolean => false"),
  mutant("pcall-hides-a-missing-page", FETCHED_KEYS, "if (errors > 0 || ", "if ("),
  mutant(
    "batch-ignores-watched-keys",
    FETCHED_KEYS,
    "tokens.filter((_, index) => found.unchanged[index])",
    "tokens",
  ),
  mutant(
    "batch-keeps-a-key-that-a-later-lock-outdates",
    "src/coordinator/batch.ts",
    "this.#keys.expiresUntil(this.#fetcher.timeMs)",
    "false",
  ),
];

const OF_PARTICIPANTS: readonly Mutant[] = [
  mutant("late-lock-is-accepted", PARTICIPANT, " || !this.locks.accepts(shard, id)) return", ") return"),
  mutant(
    "repeated-lock-deletes-an-expired-key",
    PARTICIPANT,
    "isExpired && !this.locks.hasKey(shard, keyspace, key)",
    "isExpired",
  ),
  mutant("lock-overtakes-a-finish", PARTICIPANT, "if (this.locks.isHeldByOther(id))", "if (false)"),
  mutant(
    "batches-starve-a-read",
    "src/replica/locks/replica-locks.ts",
    "this.#behindWaitingReads(request), sink",
    "request, sink",
  ),
  mutant("finish-registers-no-waiter", PARTICIPANT, "if (wait.keyspace === keyspace)", "if (false)"),
  mutant(
    "split-drops-locks",
    MACHINE,
    "child.locks.restore(this.locks.splitOff(at));",
    "this.locks.splitOff(at);",
  ),
  mutant("snapshot-without-locks", MACHINE, "this.locks.restore(locks[0]);", ""),
  mutant(
    "snapshot-without-commit-records",
    MACHINE,
    "this.commits.restore(locks[1]);",
    "this.commits.restore([locks[1][0], []]);",
  ),
  mutant(
    "expiry-deletes-a-locked-key",
    "src/replica/write/executor.ts",
    "const isLocked = this.locks.hasKey(shard, keyspace, key);",
    "const isLocked = false;",
  ),
  mutant("expiry-forgets-a-locked-key", MACHINE, "data.expiry.retrySkipped();", ";"),
  mutant(
    "read-ignores-locks",
    "src/replica/read/group-reader.ts",
    "        transaction.scope.respect(locks);",
    "",
  ),
  mutant(
    "lone-voter-ignores-locks",
    "src/replica/read/read-path.ts",
    "this.#read(home, request, 0, this.#timeOfRead(true))",
    'this.#read(home, { ...request, consistency: "stale" }, 0, this.#timeOfRead(true))',
  ),
  mutant("scan-ignores-locks", SCOPE, "this.#locks?.hasAnyKey(shard, this.#keyspace)", "false"),
  mutant("pcall-hides-a-lock", SCOPE, "this.#obstacle ??= obstacle;", ""),
  mutant(
    "draft-ignores-a-lock",
    "src/replica/write/write-transaction.ts",
    "drafts.find(this.scope.useKey(key),",
    "drafts.find((this.scope.respect(undefined), this.scope.useKey(key)),",
  ),
  mutant(
    "write-overtakes-one-that-waits-for-a-lock",
    "src/replica/write/write-queue.ts",
    "this.#locked?.holdsBack(write)",
    "false",
  ),
];

const OF_READS: readonly Mutant[] = [
  mutant(
    "double-read-ignores-deletes",
    "src/replica/read/read-transaction.ts",
    "this.#data.watched(shard).deletedAt",
    "0",
  ),
];

export const TRANSACTION_MUTANTS: readonly Mutant[] = [...OF_COORDINATOR, ...OF_PARTICIPANTS, ...OF_READS];
