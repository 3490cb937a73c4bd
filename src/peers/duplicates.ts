/**
 * Refuses a second process with the identity of a connected peer. The second process is either a restart,
 * whose predecessor's connections have not timed out yet, or runs on a copy of the data directory. It has to
 * retry until these connections close, and is refused permanently if the first process responds to a ping
 * that was sent after the second one appeared.
 */
import type { ErrorName } from "../../protocol/errors.ts";
import type { PeerHello } from "../../protocol/peer/peer-messages.ts";
import type { Clock } from "../env/env.ts";

/** This node's connections with one peer. */
export interface PeerConnections {
  /** From the incoming connection, while it is open. */
  readonly incoming: PeerHello | undefined;
  readonly outgoing:
    | { readonly hello: PeerHello | undefined; readonly confirmedAliveMs: number; ping(): void }
    | undefined;
}

const WAITING_MAX = 1024;

export class Duplicates {
  readonly #clock: Pick<Clock, "nowMs">;
  /** By process: when it first had to wait. */
  readonly #waitingSinceMs = new Map<string, number>();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  validate(
    hello: PeerHello,
    { incoming, outgoing }: PeerConnections,
  ): { readonly error: ErrorName; readonly message: string } | undefined {
    const { node, incarnation, address } = hello;
    const first = outgoing?.hello ?? incoming;
    const key = processOf(hello);
    if (first?.incarnation !== incarnation || processOf(first) === key) {
      this.#waitingSinceMs.delete(key);
      return undefined;
    }
    const sinceMs = this.#waitingSinceMs.get(key) ?? this.#clock.nowMs();
    if (outgoing !== undefined && outgoing.confirmedAliveMs >= sinceMs && this.#waitingSinceMs.has(key)) {
      return {
        error: "WRONG_INCARNATION",
        message: `${node} is already running at ${first.address}; the process at ${address} runs on a copy of its data directory`,
      };
    }
    if (this.#waitingSinceMs.size >= WAITING_MAX) this.#waitingSinceMs.clear();
    this.#waitingSinceMs.set(key, sinceMs);
    outgoing?.ping();
    return {
      error: "UNAVAILABLE",
      message: `another process of ${node}, at ${first.address}, is still connected; try again`,
    };
  }
}

function processOf({ node, runId }: PeerHello): string {
  return `${node} ${runId}`;
}
