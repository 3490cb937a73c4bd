/** Bugs of leaderless keyspaces. */
import { type Mutant, mutant } from "./mutant.ts";

const WRITES = "src/leaderless/write-coordinator.ts";
const WRITER = "src/leaderless/key-writer.ts";
const REPLICA = "src/leaderless/replica.ts";
const SERVICE = "src/leaderless/leaderless-service.ts";

export const LEADERLESS_MUTANTS: readonly Mutant[] = [
  mutant(
    "count-is-sent-before-it-is-durable",
    WRITES,
    "isHeldBack: goal.syncsFirst || !isReserved(latestTimestampOf(record)),",
    "isHeldBack: false,",
  ),
  mutant("hint-counts-as-an-answer", WRITES, "if (write.goal.countsHints) {", "if (write.id >= 0) {"),
  mutant(
    "other-replicas-are-given-up-when-enough-have-answered",
    WRITES,
    "const isOver = (answered | failed) === sets.allBits;",
    "const isOver = (answered | failed) === sets.allBits || sets.isEnough(level, answered);",
  ),
  mutant(
    "write-does-not-read-first",
    WRITER,
    "const readLevel = needsMajority ? level :",
    'const readLevel = needsMajority && request.kind !== "expire" ? "one" :',
  ),
  {
    name: "new-value-inherits-an-earlier-deadline",
    file: "src/leaderless/core/record-format.ts",
    edits: [
      {
        find: "timestampOfRegister(record) : latestOf(decodeRecord(record));",
        replace: "timestampOfRegister(record) : timestampOfRegister(record);",
      },
    ],
  },
  mutant(
    "pipelined-write-overtakes-an-earlier-one",
    "src/leaderless/read-rounds.ts",
    "queue.writes.push(write);",
    "queue.writes.unshift(write);",
  ),
  mutant(
    "replica-takes-older-records",
    REPLICA,
    "const merged = before === undefined ? record : mergeEncoded(before, record);",
    'const { isRegister } = require("./core/record-format.ts");\nconst merged = isRegister(record) || before === undefined ? record : mergeEncoded(before, record);',
  ),
  mutant(
    "replica-answers-before-the-record-is-durable",
    REPLICA,
    "    store.acknowledge({ node: from, id });",
    '    send(from, { kind: "written", id });',
  ),
  mutant(
    "replica-serves-outdated-coordinators",
    REPLICA,
    "if (known !== undefined && known <= version) return false;",
    "if (known !== undefined) return false;",
  ),
  mutant(
    "deletion-is-forgotten-before-all-replicas-have-it",
    "src/leaderless/repair.ts",
    "return Math.min(through, oldEnough) as Timestamp;",
    "return Math.max(through, oldEnough) as Timestamp;",
  ),
  mutant(
    "read-does-not-write-back",
    "src/leaderless/read-coordinator.ts",
    "if (!promises || !this.#disagree(read)) {",
    "if (!promises || read.id >= 0) {",
  ),
  mutant(
    "new-replica-votes-without-data",
    SERVICE,
    "this.#host?.repair.isSynced(shard, learner) === true",
    "this.#host !== undefined && learner !== undefined",
  ),
  mutant(
    "old-replicas-leave-before-the-new-ones-have-merged",
    SERVICE,
    "this.#host?.repair.hasMerged(shard) === true",
    "this.#host !== undefined",
  ),
  mutant(
    "given-up-replica-keeps-its-data",
    SERVICE,
    "return this.#opening === undefined || this.#host?.prepareShard(shard) === true;",
    "return shard >= 0;",
  ),
  mutant(
    "replica-that-missed-its-removal-keeps-its-data",
    "src/leaderless/stale-replicas.ts",
    "served < memberSince(shard)",
    "memberSince(shard) < 0",
  ),
  // Found by the simulator.
  mutant(
    "sum-of-a-counter-begins-anew-with-the-same-actor",
    WRITER,
    "nextActor(this.#actor, store.deletionsOf(shard))",
    "this.#actor",
  ),
  mutant(
    "initial-replica-deletes-its-records-after-a-restart",
    "src/cluster/replicas/replicas.ts",
    "if (!this.#isFirstOfVoter(set)) return",
    "return",
  ),
  mutant(
    "returned-replica-trusts-outdated-members",
    "src/replica/group-membership.ts",
    "return this.#core.hasFormerLog;",
    "return this.#core.commitIndex >= 0;",
  ),
  mutant(
    "concurrent-value-is-taken-for-a-replaced-one",
    "src/leaderless/core/siblings.ts",
    "const onlyA = a.values.filter((value) => !has(b, value) && !covers(b.seen, value));",
    "const onlyA: Sibling[] = [];",
  ),
  mutant(
    "increment-is-repeated",
    "src/client/pending-request.ts",
    '(this.isLeaderless && request.kind !== "increment")',
    "this.isLeaderless",
  ),
  mutant(
    "late-attempt-is-stamped-as-a-new-write",
    "src/leaderless/timestamps.ts",
    "return limit === undefined || timestamp <= limit ||",
    "return timestamp > 0 ||",
  ),
  mutant(
    "given-up-attempt-may-win",
    "src/client/request-runner.ts",
    "if (pending.isLeaderless) this.#time.passed(pending.request.timestampLimit!);",
    "",
  ),
  // Found by the simulator.
  mutant(
    "repeated-write-counts-as-not-done",
    "src/client/pending-request.ts",
    'this.isWrite = REQUEST_KINDS[request.kind].retry === "withSession";',
    'this.isWrite = REQUEST_KINDS[request.kind].retry === "withSession" && !this.isLeaderless;',
  ),
];
