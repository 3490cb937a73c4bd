import type { Expire, PutWith } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";

/**
 * The time of a leader's next entry: the wall clock's, in milliseconds since the epoch, but never earlier than an
 * entry before it.
 *
 * The log may be ahead of the wall clock, if that was set back or another leader's clock was fast. Then log time goes on
 * at half the speed of the monotonic clock until the wall clock has caught up. `lifetimeInLog`, `deadlineInLog` and
 * `deadlineOnWall` convert deadlines meanwhile, so that clients notice nothing.
 */
export class EntryClock {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  /** Log time goes at half speed from `#fromMs` on, since the monotonic clock said `#seenAtMs`. */
  #fromMs = 0;
  #seenAtMs = 0;
  /** What the wall clock said at the last call of `after`, in whole milliseconds. */
  wallMs = 0;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">) {
    this.#clock = clock;
  }

  /** `latestMs`: the latest time of any entry that this node knows. Returns the next time, which is not earlier. */
  after(latestMs: number): number {
    const wallMs = Math.floor(this.#clock.wallMs());
    this.wallMs = wallMs;
    if (wallMs >= latestMs) return wallMs;
    const nowMs = this.#clock.nowMs();
    const slowMs = this.#fromMs + Math.floor((nowMs - this.#seenAtMs) / 2);
    if (slowMs >= latestMs) return Math.max(wallMs, slowMs);
    this.#fromMs = latestMs;
    this.#seenAtMs = nowMs;
    return latestMs;
  }
}

/** How much log time passes in the next `lifeMs` of real time. `logMs` and `wallMs` are the current times. */
export function lifetimeInLog(lifeMs: number, logMs: number, wallMs: number): number {
  const aheadMs = logMs - wallMs;
  return lifeMs >= 2 * aheadMs ? lifeMs - aheadMs : Math.ceil(lifeMs / 2);
}

/** The log time when the wall clock will show `atMs`. */
export function deadlineInLog(atMs: number, logMs: number, wallMs: number): number {
  return atMs <= wallMs ? atMs : logMs + lifetimeInLog(atMs - wallMs, logMs, wallMs);
}

/** Clients give deadlines by the wall clock. While the log is ahead of it, the log needs others. */
export function inLogTime<Request extends { readonly kind: string }>(
  request: Request,
  logMs: number,
  wallMs: number,
): Request {
  if (logMs === wallMs || !hasExpiry(request)) return request;
  const { expiry, expiryMs } = request;
  if (expiry !== "after" && expiry !== "at") return request;
  const convert = expiry === "after" ? lifetimeInLog : deadlineInLog;
  return { ...request, expiryMs: convert(expiryMs, logMs, wallMs) };
}

function hasExpiry(request: { readonly kind: string }): request is PutWith | Expire {
  return request.kind === "putWith" || request.kind === "expire";
}

/** What the wall clock will show at the log time `deadlineMs`. The reverse of `deadlineInLog`. */
export function deadlineOnWall(deadlineMs: number, logMs: number, wallMs: number): number {
  if (deadlineMs <= logMs) return Math.min(deadlineMs, wallMs);
  return Math.min(deadlineMs, wallMs + 2 * (deadlineMs - logMs));
}
