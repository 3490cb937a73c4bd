import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";

/** A program may write `60.0` or `6.0E+01`, but `3.000` may mean three thousand. */
const NUMBER = /^\d+(\.00?|(\.\d+)?e\+?\d+)?$/i;
/** A larger number is almost certainly a timestamp. */
const SECONDS_MAX = 999_999_999;
/** -1 is the reply of `TTL` for a key that does not expire. */
const NEVER = /^(-1(\.00?)?|null)?$/i;

/**
 * The expiry time for a cell of `--ttl-column`. Throws `Refusal`, also for 0, which means "never" to some
 * programs and "now" to others.
 */
export function expiryOf(cell: string, job: Job): number | undefined {
  const text = cell.trim();
  if (NEVER.test(text)) return undefined;
  const seconds = NUMBER.test(text) ? Number(text) : 0;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= SECONDS_MAX)
    return job.env.clock.wallMs() + seconds * 1000;
  throw new Refusal(
    `the time to live is "${shorten(text, 40)}"; write 1 to ${SECONDS_MAX} seconds, or nothing for a key that does not expire`,
  );
}
