import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";

/** Ten digits are almost certainly a timestamp. A program may write `60.0`, but `3.000` may mean three thousand. */
const SECONDS = /^0*[1-9]\d{0,8}(\.00?)?$/;
/** -1 is the reply of `TTL` for a key that does not expire. */
const NEVER = /^(-1(\.00?)?|null)?$/i;

/** The expiry time for a cell of `--ttl-column`. Throws `Refusal`, also for 0, which means "never" to some programs and "now" to others. */
export function expiryOf(cell: string, job: Job): number | undefined {
  const text = cell.trim();
  if (NEVER.test(text)) return undefined;
  if (SECONDS.test(text)) return job.env.clock.wallMs() + Number(text) * 1000;
  throw new Refusal(
    `the time to live is "${shorten(text, 40)}"; write 1 to 999999999 seconds, or nothing for a key that does not expire`,
  );
}
