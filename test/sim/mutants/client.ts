/** Bugs of the client library, and of the errors that Redis clients get. */
import { type Mutant, mutant } from "./mutant.ts";

const RUNNER = "src/client/request-runner.ts";

export const CLIENT_MUTANTS: readonly Mutant[] = [
  mutant(
    "lagging-follower-reports-current-data",
    "src/replica/read/data-age.ts",
    "    if (message.commit < this.#core.commitIndex) return { ...message, ageMs: AGE_UNKNOWN_MS };\n",
    "",
  ),
  mutant(
    "late-messages-count-as-new",
    "src/peers/message-dates.ts",
    "return own !== 0 && this.#numbers[at] === own ? this.#timesMs[at]! : Number.NEGATIVE_INFINITY;",
    "return at >= 0 ? this.#clock.nowMs() : 0;",
  ),
  mutant(
    "cut-off-leader-reports-current-data",
    "src/replica/read/data-age.ts",
    "    this.#heard(commitIndex, this.#followedAtMs(nowMs));\n",
    "    this.#heard(commitIndex, Math.max(nowMs, this.#followedAtMs(nowMs)));\n",
  ),
  mutant(
    "client-retries-writes-of-unknown-outcome",
    RUNNER,
    "    return !pending.mayHaveHappened || pending.session !== undefined || pending.canRepeat;\n",
    "    return true;\n",
  ),
  mutant("client-reports-unknown-outcomes-as-failed", RUNNER, "    if (sent) this.#doubt(pending);\n", ""),
  mutant(
    "redis-timeout-means-not-done",
    "src/redis/errors.ts",
    '  TIMEOUT: "TIMEOUT",\n',
    '  TIMEOUT: "CLUSTERDOWN",\n',
  ),
];
