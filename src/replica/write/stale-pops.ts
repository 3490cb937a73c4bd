/**
 * A blocking command that has waited for long must not run, because its client may have left and would lose
 * the element. The leader _returns_ such a pop: it empties the call, whose result then has no replies. The
 * client's node sends the command again if the client is still connected.
 */
import { type LocalCall, ticketOf, withoutPop } from "../../../protocol/client/local-pipeline.ts";
import type { Stalls } from "../../time/stalls.ts";

/** No pop on a healthy node is this old when it runs, even if it locks keys in distant groups. */
const STALE_MS = 1000;
/** The repetition of a returned pop arrives within this time, or its client has left. */
const REPEATED_MS = 10_000;
/** A longer wait outlasts every timeout. */
const REMEMBERED_MS = 120_000;

interface Return {
  readonly atMs: number;
  /** The age up to which the next attempt runs. */
  readonly staleMs: number;
  /** When the node read that attempt. */
  readMs: number | undefined;
}

/**
 * Returns the old pops of one queue, wherever on this node they have waited. The age that a client's pop may
 * have doubles with each return in a row, so that a node that is always slow still serves it.
 */
export class StalePops {
  readonly #stalls: Pick<Stalls, "arrivalOf" | "awaitPop">;
  /** By client, oldest first. */
  readonly #returns = new Map<string, Return>();
  #returnedMs = 0;

  constructor(stalls: Pick<Stalls, "arrivalOf" | "awaitPop">) {
    this.#stalls = stalls;
  }

  /** Returns the call to execute in place of `call`, which the node read at `readMs`. */
  review<Call extends LocalCall>(call: Call, readMs: number, nowMs: number): Call {
    const returns = this.#returns;
    const arrivalMs = this.#stalls.arrivalOf(readMs);
    if (returns.size > 0 && arrivalMs > this.#returnedMs + REPEATED_MS) returns.clear();
    const ticket = returns.size > 0 || nowMs - arrivalMs > STALE_MS ? ticketOf(call) : undefined;
    if (ticket === undefined) return call;
    const client = `${ticket.node} ${ticket.client}`;
    const last = returns.get(client);
    if (last !== undefined) last.readMs ??= readMs;
    const { atMs, staleMs } = last?.readMs === readMs ? last : { atMs: arrivalMs, staleMs: STALE_MS };
    // A repetition cannot be older than the return that has caused it.
    if (nowMs - Math.max(arrivalMs, atMs) <= staleMs) return call;
    returns.delete(client);
    for (const [other, old] of returns) {
      if (old.atMs > nowMs - REMEMBERED_MS) break;
      returns.delete(other);
    }
    returns.set(client, { atMs: nowMs, staleMs: 2 * staleMs, readMs: undefined });
    this.#returnedMs = nowMs;
    this.#stalls.awaitPop();
    return withoutPop(call);
  }
}
