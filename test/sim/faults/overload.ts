/**
 * Sends far more requests to a node than its queues have room for: hundreds of writes with long values and of
 * reads at a time. None of them changes any data, so the history of the clients does not need them. Rejected
 * requests must get a retryable error, and no queue of any node may exceed its bound.
 */
import { ERRORS } from "../../../protocol/errors.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";

export interface OverloadOptions {
  readonly clock: Pick<VirtualClock, "nowMs">;
  /** Runs an action later, unless all faults have ended by then. */
  readonly after: (delayMs: number, action: () => void) => void;
  /** The node that gets the requests. */
  readonly machine: SimulatedMachine;
  /** All nodes, since the overloaded one forwards some requests. */
  readonly machines: readonly SimulatedMachine[];
  readonly random: Random;
  /** How long requests are sent. */
  readonly durationMs: number;
  readonly trace: (event: string) => void;
}

/** Keys that do not exist. */
const KEYS = 16;
const EXPECTED_BYTES_MAX = 500;
/**
 * One request may overdraw the memory account. The clients' largest, with many arguments, is charged less.
 */
const OVERDRAFT_BYTES = 192 * 1024;

/** Sends requests in waves until the time is over. The trace then gets the number of rejected requests. */
export function overload(options: OverloadOptions): void {
  const { clock, after, machine, machines, random, durationMs, trace } = options;
  const waveSize = 20 << random.below(5);
  const pauseMs = 5 + random.below(40);
  const untilMs = clock.nowMs() + durationMs;
  let [asked, refused, under] = [0, 0, 0];
  const wave = (): void => {
    const forwardedBytes = machines.map(
      (each) => each.status()?.queues.find(({ name }) => name === "forwardedRequests")?.used ?? 0,
    );
    for (let i = 0; i < waveSize; i++) {
      asked++;
      under++;
      machine.execute(request(random), "forward").then((answer) => {
        under--;
        if (isRefusal(machine, answer)) refused++;
        if (under === 0 && clock.nowMs() >= untilMs)
          trace(`${machine.name} rejected ${refused} of ${asked} requests`);
      });
    }
    for (const [at, each] of machines.entries()) checkQueues(each, forwardedBytes[at]!);
    if (clock.nowMs() < untilMs) after(pauseMs, wave);
  };
  wave();
}

/** A write that changes nothing but goes through the log with all its bytes, or a read. */
function request(random: Random): ClientRequest {
  const key = utf8(`flood${random.below(KEYS)}`);
  if (random.below(3) === 0) return { kind: "get", key, consistency: "linearizable" };
  const expected = new Uint8Array(1 + random.below(EXPECTED_BYTES_MAX));
  return { kind: "compareAndSet", stamp: NO_SESSION, key, expected, value: undefined };
}

/**
 * A large request of another client may exceed the bound of the forwarder if it is alone. The requests of a
 * wave are small, so they must not add to `forwardedBytes`, which the forwarder held before the wave.
 */
function checkQueues(machine: SimulatedMachine, forwardedBytes: number): void {
  for (const { name, used, max } of machine.status()?.queues ?? []) {
    const overdraft = name === "unfinishedRequests" ? OVERDRAFT_BYTES : 0;
    if (used > (name === "forwardedRequests" ? Math.max(max, forwardedBytes) : max + overdraft))
      machine.failures.push(`${machine.name} has a queue over its bound: ${name} holds ${used} of ${max}`);
  }
}

function isRefusal(machine: SimulatedMachine, answer: Answer): boolean {
  if (typeof answer === "string" || answer.kind !== "error") return false;
  const { error, message } = answer;
  if (!ERRORS[error].retryable) {
    machine.failures.push(
      `${machine.name} rejected an excess request with ${error}, which is not retryable: ${message}`,
    );
  }
  return error === "OVERLOADED";
}
