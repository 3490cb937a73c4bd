/** Bugs in the reads that a leader answers without a round of heartbeats, and in reads after READONLY. */
import { type Mutant, mutant } from "./mutant.ts";

const MARK = "protocol/client/read-mark.ts";
const CATCH_UP = "src/replica/read/catch-up.ts";
const CONFIRMATION = "src/replica/read/confirmation.ts";
const CURSOR = "src/data/tree/cursor.ts";
const FAST_PATH = "src/server/redis/connection/fast-path.ts";
const MODE = "src/routing/raft-mode.ts";

export const READ_MUTANTS: readonly Mutant[] = [
  mutant("deposed-leader-accepts-a-mark", MARK, " && senderTerm === term", ""),
  mutant("relay-passes-a-mark-on", MARK, "request.ownTerm!", "request.senderTerm ?? request.ownTerm!"),
  mutant("learner-confirms-a-read", CONFIRMATION, "return confirming >=", "return 1 + others.length >="),
  mutant(
    "two-of-five-voters-confirm-a-read",
    CONFIRMATION,
    "majority(voters.length)",
    "Math.min(2, voters.length)",
  ),
  mutant(
    "mark-counts-during-a-change-of-members",
    CONFIRMATION,
    "index > commitIndex || isJoint(configuration)",
    "false",
  ),
  mutant("mark-has-the-term-of-the-parent", MODE, "own.term", "this.#deps.host.replicaOf(shardId(0))!.term"),
  mutant("child-accepts-a-mark-of-its-parent", MARK, "senderGroup === group && ", ""),
  mutant("new-leader-accepts-a-mark", CONFIRMATION, "this.#parts.termOf(commitIndex) !== term", "false"),
  mutant(
    "later-read-joins-a-series",
    "src/server/redis/connection/batch-series.ts",
    "if (end >= 0) batch.length = end;",
    "",
  ),
  mutant("series-is-confirmed-for-all-groups", CONFIRMATION, "series.group === group && ", ""),
  mutant(
    "deposed-leader-accepts-a-probe",
    CONFIRMATION,
    "(from, theirTerm) =>",
    "(from, _term, theirTerm = term) =>",
  ),
  mutant("probe-outlives-the-leadership", CONFIRMATION, "!this.#leadsIn(term)", "false"),
  mutant("probe-confirms-a-later-read", CONFIRMATION, "this.#listeners = undefined;", ""),
  mutant(
    "one-answer-of-five-voters-suffices",
    CONFIRMATION,
    "this.#isMajorityWith(inTerm)",
    "inTerm.length > 0",
  ),
  mutant(
    "former-voter-answers-a-probe",
    CONFIRMATION,
    "return confirming >=",
    "return 1 + new Set(others).size >=",
  ),
  mutant("fast-path-without-data", CONFIRMATION, " || !state.hasData", ""),
  mutant("fast-path-while-suspended", CONFIRMATION, "core.isSuspended || !state", "!state"),
  mutant("fast-path-before-a-repeated-split", CONFIRMATION, " || splits.mustRepeat", ""),
  mutant(
    "fast-path-misses-an-unapplied-entry",
    "src/replica/read/read-path.ts",
    "!confirmation.isCurrent",
    "false",
  ),
  mutant(
    "fast-path-uses-an-expired-lease",
    CONFIRMATION,
    "hasFreshLease(this.#deps.clock.nowMs())",
    "hasFreshLease(0)",
  ),
  mutant("range-writes-the-reference-of-a-long-key", CURSOR, " || leaf.isOverflow(leaf.keyAt(index))", ""),
  mutant(
    "range-writes-the-reference-of-a-long-value",
    CURSOR,
    " || leaf.isOverflow(leaf.valueAt(index))",
    "",
  ),
  mutant(
    "search-skips-long-fields",
    "src/data/tree/fields.ts",
    "mayMatch || leaf.isOverflow(at)",
    "mayMatch",
  ),
  mutant("long-range-delays-short-reads", FAST_PATH, "if (time.hasTime(WORK.pipelines))", "if (true)"),
  mutant(
    "listing-shows-expired-fields",
    "src/redis/commands/hashes.ts",
    "return hash.hasExpiredFields",
    "return false",
  ),
  mutant("later-read-uses-the-connections-probe", FAST_PATH, "if (!isProbed) this.group = undefined;", ""),
  mutant(
    "later-read-is-handed-over-as-confirmed",
    FAST_PATH,
    " || this.#parsedBytes > this.#probedBytes",
    "",
  ),
  mutant(
    "confirmation-outlasts-an-ordinary-command",
    FAST_PATH,
    "return;\n    this.group = undefined;",
    "return;",
  ),
  mutant(
    "follower-read-misses-a-received-entry",
    CATCH_UP,
    "? commitIndex : lastIndex",
    "? lastIndex : commitIndex",
  ),
  mutant("follower-read-misses-a-locked-write", CATCH_UP, "locks.releases !== target.releases", "true"),
  mutant("each-read-waits-for-a-silent-leader", CATCH_UP, " || this.#overdue !== undefined", ""),
  mutant("follower-read-fails-after-a-split", MODE, " || response === SHARD_MOVED", ""),
  mutant(
    "follower-asks-for-one-commit-only",
    "src/replica/replica.ts",
    "!this.hasUnflushed && !this.#logWrites.isFlushing",
    "false",
  ),
];
