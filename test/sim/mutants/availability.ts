/** Bugs that keep clients from a healthy majority, or state a wrong age of its data. */
import type { Mutant } from "./mutant.ts";

function unavailable(name: string, file: string, ...edits: readonly (readonly [string, string])[]): Mutant {
  return {
    name,
    file,
    edits: edits.map(([find, replace]) => ({ find, replace })),
  };
}

const FORWARDER = "src/routing/forwarding-queue.ts";

export const AVAILABILITY_MUTANTS: readonly Mutant[] = [
  unavailable("client-stays-with-a-node-that-is-cut-off", "src/client/request-runner.ts", [
    "if (this.#hasDownNodes) this.#reviveNodes(pending.attempts > 1);",
    "",
  ]),
  unavailable("node-without-room-for-tables-keeps-its-shards", "src/replica/handover.ts", [
    'if (disk.readOnlyReason !== undefined) return "fullDisk";\n    if (this.#isStopping)',
    "if (this.#isStopping)",
  ]),
  unavailable("deposed-leader-lets-its-writes-wait", "src/replica/replica.ts", [
    "led || ++this.#deposedTicks >= this.#ticksToLearn",
    "led && this.#deposedTicks < 0",
  ]),
  unavailable("forwarded-requests-wait-for-a-lost-leader", FORWARDER, [
    "if (this.#isTargetLost()) this.#abandonTarget();",
    "",
  ]),
  unavailable("follower-trusts-a-leader-without-a-majority", "src/replica/read/data-age.ts", [
    "Math.ceil(nowMs - this.#followedAtMs(nowMs, message.to));",
    "Math.ceil(nowMs - Math.max(nowMs, this.#followedAtMs(nowMs, message.to)));",
  ]),
  unavailable("requests-are-not-relayed", FORWARDER, ["else this.#tryRelay();", ""]),
];
