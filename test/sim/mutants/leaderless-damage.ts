/** Bugs in how a node treats and rebuilds a damaged leaderless engine. */
import { type Mutant, mutant } from "./mutant.ts";

const REFILL = "src/leaderless/refill.ts";
const FILES = "src/cluster/damage/leaderless-files.ts";
const REBUILD = "src/cluster/damage/leaderless-rebuild.ts";

export const LEADERLESS_DAMAGE_MUTANTS: readonly Mutant[] = [
  mutant(
    "unreadable-record-counts-as-missing",
    "src/leaderless/record-store.ts",
    "throw error;\n      return null;",
    "throw error;\n      return undefined;",
  ),
  mutant(
    "unreadable-request-is-not-forwarded",
    "src/routing/forwarder.ts",
    "mustStay ? undefined : this.#forward",
    "undefined",
  ),
  mutant("blocked-engine-fails-writes", "src/routing/leaderless-mode.ts", "&& host.isDamaged", "&& false"),
  mutant(
    "copy-falls-through-damage-to-older-rows",
    "src/leaderless/readable-rows.ts",
    "value ?? undefined;",
    "value ?? this.#keys.value;",
  ),
  mutant(
    "readable-rows-are-not-copied",
    FILES,
    "damaged !== undefined && (await",
    "damaged !== undefined || (await",
  ),
  mutant(
    "copy-lacks-the-index-of-tombstones",
    "src/leaderless/copy-rows.ts",
    "if (deadFrom !== undefined) batch",
    "if (deadFrom === 0) batch",
  ),
  mutant(
    "refilling-replica-answers-reads",
    "src/leaderless/replica-reads.ts",
    "context.isRefilling(read.shard) ? context.sendIncomplete : context.send",
    "context.send",
  ),
  mutant(
    "refilling-replica-answers-scans",
    "src/leaderless/replica.ts",
    "isRefilling(message.shard) ?",
    "false ?",
  ),
  mutant(
    "refilling-replica-coordinates",
    "src/leaderless/leaderless-host.ts",
    "this.#isStopped || this.refill.isPending(shard)",
    "this.#isStopped",
  ),
  mutant(
    "refilling-replica-counts-toward-repairs",
    "src/leaderless/questions.ts",
    "if (answer.isIncomplete) {",
    "if (answer.isIncomplete && onIncomplete) {",
  ),
  mutant(
    "refilling-replica-leads-repairs",
    "src/leaderless/leaderless-host.ts",
    "!this.refill.isPending(shard) && !this.#store",
    "!this.#store",
  ),
  mutant(
    "refill-asks-only-one-voter",
    REFILL,
    "for (const node of sources) {",
    "for (const node of sources.slice(0, 1)) {",
  ),
  mutant(
    "refill-skips-a-voter-that-is-down",
    REBUILD,
    "return isRemoved && !isReachable(node);",
    "return !isReachable(node);",
  ),
  mutant(
    "refill-waits-for-a-removed-voter",
    REBUILD,
    "return isRemoved && !isReachable(node);",
    "return false;",
  ),
  mutant("refill-waits-for-a-damaged-voter", REFILL, "question, kind, onIncomplete)", "question, kind)"),
  mutant("partial-refill-deletes-the-old-files", REBUILD, 'if (outcome === "partial")', "if (false)"),
  mutant("rebuild-stops-the-quorum", REBUILD, "this.#levels.some(needsSelf)", "false"),
  mutant(
    "rebuild-begins-without-an-intact-replica",
    REBUILD,
    "isDamaged(node) || this.#isGone(node)",
    "false",
  ),
  mutant("closed-engine-waits-for-the-grant", REBUILD, "isWanted && service.isClosed", "false"),
  mutant("lost-engine-passes-for-a-new-one", FILES, "hadEngine && !env.fs.exists(current)", "false"),
  mutant("hidden-rows-are-deleted", "src/leaderless/copy-rows.ts", "!rows.hasLeftOut", "true"),
  mutant("unsearched-table-is-deleted", "src/leaderless/copy-rows.ts", "unsearched.add(table)", "table"),
  mutant("unopened-engine-is-deleted", FILES, "if (!isCopied) this", "if (false) this"),
  mutant("interrupted-replacement-loses-the-copy", FILES, "env.fs.exists(this.#copyDirectory))", "false)"),
  mutant("rebuilt-node-keeps-its-actor", "src/node/leaderless.ts", "actor: files.actor,", "actor: actor(1),"),
  mutant(
    "lost-reservation-is-ignored",
    "src/leaderless/timestamps.ts",
    "if (this.#isReservationLost) this",
    "if (false) this",
  ),
  mutant(
    "rebuild-abandons-open-requests",
    "src/leaderless/leaderless-service.ts",
    "await this.#host?.drain();",
    "",
  ),
];
