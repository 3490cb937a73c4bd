/** Bugs in the split of a group. */
import { type Mutant, mutant } from "./mutant.ts";

const REPLICA = "src/replica/replica.ts";
const REPLICAS = "src/cluster/replicas/replicas.ts";
const SPLITTER = "src/replica/split/splitter.ts";
const PROPOSER = "src/replica/split/split-proposer.ts";
const MACHINE = "src/replica/state/key-value-machine.ts";
const DATA = "src/replica/state/group-data.ts";
const READER = "src/replica/read/group-reader.ts";
const EXECUTOR = "src/replica/write/executor.ts";

export const SPLIT_MUTANTS: readonly Mutant[] = [
  mutant(
    "parent-does-not-log-the-commit-of-a-split",
    SPLITTER,
    "Math.max(hardState.commit, index)",
    "hardState.commit",
  ),
  mutant("child-starts-at-term-0", SPLITTER, "base: { index, term },", "base: { index, term: 0 },"),
  mutant("child-starts-at-log-time-0", SPLITTER, "        logTimeMs,\n", "        logTimeMs: 0,\n"),
  mutant(
    "child-starts-at-revision-1",
    DATA,
    "upper.revision = this.revision;",
    "upper.revision = FIRST_REVISION;",
  ),
  mutant("child-forgets-the-latest-deadline", DATA, "upper.latestDeadlineMs = this.latestDeadlineMs;", ""),
  mutant("child-uses-bank-0", SPLITTER, "const { bank } = space!;", "const bank = 0;"),
  mutant(
    "child-loses-its-sessions",
    "src/replica/state/group-sessions.ts",
    "return new GroupSessions(at,",
    "for (const table of upper) for (const { id } of table.list()) table.evict(id);\nreturn new GroupSessions(at,",
  ),
  mutant(
    "later-leader-inherits-the-term-of-the-split",
    SPLITTER,
    " && term === entry.term && term === childCore.term",
    "",
  ),
  mutant(
    "parent-executes-writes-after-it-proposed-a-split",
    "src/replica/write/write-queue.ts",
    "if (command === undefined) return index;\n",
    'if (command === undefined) return index;\nif (command.kind !== "split") ',
  ),
  mutant(
    "parent-refuses-a-retry-over-several-shards",
    EXECUTOR,
    "if (remembered !== undefined) return",
    'if (request.kind === "batch") for (const { key } of request.entries) scope.useKey(key);\nif (remembered !== undefined) return',
  ),
  mutant(
    "parent-answers-a-read-of-the-child",
    READER,
    "if (!hasShard(machine.data.shards, home)) return SHARD_MOVED;",
    "",
  ),
  mutant(
    "parent-compacts-before-the-split-is-recorded",
    "src/replica/log-compactor.ts",
    "mayForget && splits.isRecorded",
    "mayForget",
  ),
  mutant(
    "members-change-before-the-split-is-recorded",
    SPLITTER,
    "!this.isRecorded || this.pending?.isInLog",
    "this.pending?.isInLog",
  ),
  mutant(
    "removed-parent-deletes-its-former-range",
    "src/replica/replica-host.ts",
    "begin(replica.group, replica.shards)",
    "begin(replica.group, { ...replica.shards, end: replica.shards.end + 1 })",
  ),
  mutant("replica-is-removed-before-its-split-is-flushed", REPLICAS, " && this.#areSplitsFlushed()", ""),
  mutant(
    "replica-is-removed-during-a-replay",
    REPLICA,
    "if (this.splits.pending?.isReplaying) return false;",
    "",
  ),
  mutant(
    "snapshot-is-accepted-during-a-replay",
    REPLICA,
    "else if (!this.splits.pending?.isReplaying) this",
    "else this",
  ),
  mutant(
    "child-is-built-while-the-parent-covers-it",
    "src/replica/replica-host.ts",
    "shard < replica.shards.end || replica.isInstalling",
    "replica.isInstalling",
  ),
  mutant("wider-snapshot-is-accepted", MACHINE, "sessions.length > widthOf(shards)", "false"),
  mutant(
    "narrower-snapshot-leaves-the-upper-shards",
    MACHINE,
    "data.splitOff(end).deleteAll()",
    "data.splitOff(end)",
  ),
  mutant("group-splits-in-a-joint-configuration", PROPOSER, " || isJoint(core.membership.configuration)", ""),
  mutant(
    "empty-child-refuses-to-vote",
    REPLICAS,
    "emptyMeta(isVoter ?",
    "emptyMeta(isVoter && this.#isInitialRange(shards) ?",
  ),
  mutant("empty-child-campaigns", REPLICAS, "needsFloor ? LOG_ORIGIN : floor", "floor"),
  mutant(
    "later-members-of-the-parent-count-for-the-child",
    SPLITTER,
    " && !this.pending.separates(shard)",
    "",
  ),
  mutant("members-change-before-the-split-is-applied", SPLITTER, " || this.pending?.isInLog", ""),
  mutant("expired-request-causes-a-split", REPLICAS, " && !this.#hasExpired(set.split)", ""),
];
