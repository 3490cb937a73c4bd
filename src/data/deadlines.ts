/**
 * The rules for deadlines. A deadline is a log time: the leader puts a timestamp on each entry, and these
 * timestamps never decrease. So the applied entries alone decide what has expired, and an expired key never
 * returns (`docs/internals/decisions/writes.md#keys-expire-by-log-time`).
 *
 * Clients use wall-clock time. Log time can be ahead of the wall clock, for example after the clock was set
 * back. It then advances at half speed until the wall clock catches up. These functions convert between the
 * two.
 */
import type { DeadlineCondition, Expiry } from "../../protocol/messages.ts";

/** Returns the deadline that a write at the log time `logMs` sets, or 0 for no deadline. */
export function deadlineOf(
  expiry: Exclude<Expiry, "keep">,
  ms: number,
  logMs: number,
  wallMs: number,
): number {
  if (expiry === "clear") return 0;
  const deadline =
    expiry === "after" ? logMs + lifetimeInLog(ms, logMs, wallMs) : deadlineInLog(ms, logMs, wallMs);
  return Math.min(Math.max(1, deadline), Number.MAX_SAFE_INTEGER);
}

export function hasExpired(deadline: number, nowMs: number): boolean {
  return deadline !== 0 && deadline <= nowMs;
}

/**
 * Whether `condition` lets a deadline change from `before` to `after`. The value 0 means no deadline, which
 * counts as later than any deadline.
 */
export function deadlineAllows(condition: DeadlineCondition, before: number, after: number): boolean {
  const { ifNone, ifSome, ifLater, ifEarlier } = condition;
  const current = before || Number.POSITIVE_INFINITY;
  const next = after || Number.POSITIVE_INFINITY;
  if (ifNone && before !== 0) return false;
  if (ifSome && before === 0) return false;
  if (ifLater && next <= current) return false;
  return !ifEarlier || next < current;
}

/** How much log time passes in the next `lifeMs` of real time. `logMs` and `wallMs` are the current times. */
export function lifetimeInLog(lifeMs: number, logMs: number, wallMs: number): number {
  const aheadMs = logMs - wallMs;
  return lifeMs >= 2 * aheadMs ? lifeMs - aheadMs : Math.ceil(lifeMs / 2);
}

/** The log time at which the wall clock will show `atMs`. */
export function deadlineInLog(atMs: number, logMs: number, wallMs: number): number {
  return atMs <= wallMs ? atMs : logMs + lifetimeInLog(atMs - wallMs, logMs, wallMs);
}

/** The wall-clock time at the log time `deadlineMs`. The inverse of `deadlineInLog`. */
export function deadlineOnWall(deadlineMs: number, logMs: number, wallMs: number): number {
  if (deadlineMs <= logMs) return Math.min(deadlineMs, wallMs);
  return Math.min(deadlineMs, wallMs + 2 * (deadlineMs - logMs));
}
