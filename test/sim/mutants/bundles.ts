/** Bugs of bundles, and of shared double reads. */
import { type Mutant, mutant } from "./mutant.ts";

const BATCH = "src/coordinator/bundle-batch.ts";
const PARTICIPANT = "src/replica/locks/participant.ts";
const PIECES = "src/replica/locks/piece-runs.ts";
const RUNNER = "src/redis/runner/runner.ts";
const BUNDLER = "src/server/redis/connection/bundler.ts";
const DECLARED = "for (const { key } of deps.runner.declaredKeys(call, UNMETERED)) {";
const EXECUTE =
  "write.response = this.#deps.executor!.execute(home, request, stamp, this.#encoder, mayMiss);";

function lockingOnly(name: string, condition: string): Mutant {
  const declared = `deps.runner.declaredKeys(call, UNMETERED).filter(({ isBlind }) => ${condition})`;
  return mutant(name, PIECES, DECLARED, `for (const { key } of ${declared}) {`);
}

export const BUNDLE_MUTANTS: readonly Mutant[] = [
  lockingOnly("piece-locks-no-key-that-it-reads", "isBlind"),
  lockingOnly("piece-locks-no-key-that-it-overwrites", "!isBlind"),
  mutant(
    "piece-responds-before-its-locks-are-committed",
    "src/replica/write/write-queue.ts",
    EXECUTE,
    `${EXECUTE}
    if (request.kind === "lockAndRun" && write.response !== ON_DISK) {
      const { sink, requestId, response } = write;
      this.#deps.clock.endOfTurn(() => sink.reply(requestId, response!));
      Object.assign(write, { sink: { reply() {} } });
    }`,
  ),
  mutant(
    "cut-repeats-no-round",
    BATCH,
    "if (whole.length === remaining.length && isOnTime)",
    "if (whole.length > 0 && isOnTime)",
  ),
  mutant(
    "piece-continues-after-an-abort",
    RUNNER,
    "(abort !== undefined || this.#hasFailedPart(command))",
    "this.#hasFailedPart(command)",
  ),
  mutant("piece-continues-after-half-an-mset", RUNNER, " || this.#hasFailedPart(command)", ""),
  mutant(
    "return-is-not-stored",
    "src/coordinator/generation.ts",
    ".filter(({ pending }) => pending.stamp.session !== 0 &&",
    ".filter(({ pending, steps }) => (steps > 0 || !piecesOf(pending)) && pending.stamp.session !== 0 &&",
  ),
  mutant("members-of-a-lost-bundle-run-again", BUNDLER, "if (isRefusal && !isOutage)", "if (!isOutage)"),
  mutant(
    "unused-group-keeps-its-locks",
    "src/coordinator/generation.ts",
    "decision.unused.length > 0",
    "false",
  ),
  mutant("piece-edits-the-leaders-copy", PIECES, "!(entry instanceof EditedEntry)", "true"),
  mutant("piece-copies-pages-between-shards", PIECES, "readonly spansGroups = true;", ""),
  mutant(
    "piece-uses-its-groups-time",
    PARTICIPANT,
    "new PieceRuns(this.#deps, request)",
    "new PieceRuns(this.#deps, { ...request, nowMs: entry.timeMs })",
  ),
  mutant(
    "bundle-ignores-a-deadline-between-its-locks",
    BATCH,
    "this.#groups.values().every(isAlive)",
    "true",
  ),
  mutant(
    "commit-takes-the-lowest-revision",
    BATCH,
    "Math.max(0, ...used.map(",
    "Math.min(2 ** 40, ...used.map(",
  ),
  mutant(
    "piece-writes-an-unlocked-key",
    PIECES,
    "!transaction.writes.mutations().every(this.#isLocked)",
    "false",
  ),
  mutant("one-member-withdraws-a-sent-bundle", BUNDLER, "if (mayHaveRun && ", "if (false && "),
  mutant("bundle-mixes-users", "src/server/redis/connection/requests.ts", "{identity.user}`", "{0}`"),
  mutant(
    "shared-read-ignores-a-changed-key",
    "src/redis/commands/versioned-reads.ts",
    " && version.revision === known.revision",
    "",
  ),
];
