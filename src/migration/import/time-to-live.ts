import { shorten } from "../../lib/printable-text.ts";
import { type KeyItem, Refusal } from "../items.ts";
import type { Job } from "../job.ts";

export type Expiry = Pick<KeyItem, "expiresAtMs" | "deadlineKind">;

export const NO_EXPIRY: Expiry = { expiresAtMs: undefined };

/** A program may write `60.0` or `6.0E+01`, but `3.000` may mean three thousand. */
const NUMBER = /^\d+(\.00?|(\.\d+)?e\+?\d+)?$/i;
/** A larger number may be a time in seconds, or a time to live in milliseconds. */
const SECONDS_MAX = 999_999_999;
/** -1 is the reply of `TTL` for a key that does not expire. */
const NEVER = /^(-1(\.00?)?|null)?$/i;
const MILLISECONDS_SINCE_EPOCH = /^\d{13}$/;
const TIME_WITH_ZONE = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d(:?\d\d)?)$/i;

/**
 * The expiry time for a cell of `--ttl-column`. Throws `Refusal`, also for 0, which means "never" to some
 * programs and "now" to others.
 */
export function expiryOf(cell: string, job: Job): Expiry {
  const text = cell.trim();
  if (NEVER.test(text)) return NO_EXPIRY;
  const timeMs = timeOf(text);
  if (timeMs !== undefined) return { expiresAtMs: timeMs };
  const seconds = NUMBER.test(text) ? Number(text) : 0;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= SECONDS_MAX) return expiryAfter(seconds, job);
  throw new Refusal(
    `the time to live is "${shorten(text, 40)}"; write 1 to ${SECONDS_MAX} seconds, a time such as 2030-01-31T12:00:00Z or its milliseconds since 1970, or nothing for a key that does not expire`,
  );
}

export function expiryAfter(seconds: number, job: Job): Expiry {
  return { expiresAtMs: job.env.clock.wallMs() + Math.round(seconds * 1000), deadlineKind: "fromNow" };
}

/** Whether `expiryOf` needs no unit to read the text. */
export function isUnambiguous(text: string): boolean {
  return NEVER.test(text) || timeOf(text) !== undefined;
}

function timeOf(text: string): number | undefined {
  if (MILLISECONDS_SINCE_EPOCH.test(text)) return Number(text);
  return (TIME_WITH_ZONE.test(text) && Date.parse(text)) || undefined;
}
