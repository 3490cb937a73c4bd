/** Expiry times in Redis commands: in seconds or milliseconds, from now or since the Unix epoch. */
import type { Expiry } from "../../../protocol/messages.ts";
import { parseInt64 } from "../../data/integer.ts";
import type { Clock } from "../../env/env.ts";
import { NOT_AN_INTEGER } from "../errors.ts";

/** What a write does to the expiry of its key. */
export interface ExpiryChange<Kind extends Expiry = Expiry> {
  readonly expiry: Kind;
  readonly expiryMs: number;
}
export type ExpiryTime = ExpiryChange<"after" | "at">;

export const CLEAR: ExpiryChange<"clear"> = { expiry: "clear", expiryMs: 0 };
export const KEEP: ExpiryChange<"keep"> = { expiry: "keep", expiryMs: 0 };
/** A time in the past, which deletes the key at once. */
export const EXPIRED: ExpiryTime = { expiry: "at", expiryMs: 0 };

export const UNITS = {
  EX: { expiry: "after", ms: 1000 },
  PX: { expiry: "after", ms: 1 },
  EXAT: { expiry: "at", ms: 1000 },
  PXAT: { expiry: "at", ms: 1 },
} as const;
export type Unit = keyof typeof UNITS;

export const UNITS_SYNTAX =
  "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time";

export const isUnit = (option: string): option is Unit =>
  option === "EX" || option === "PX" || option === "EXAT" || option === "PXAT";

const INT64_MIN = -(1n << 63n);
const INT64_MAX = (1n << 63n) - 1n;
const MS_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/**
 * Reads `time`, an argument of `command`. `allowed`: SET and GETEX take a `positive` time only. EXPIRE takes
 * `any`, and one in the past gives `EXPIRED`.
 */
export function parseTime(
  unit: Unit,
  time: Uint8Array,
  allowed: "positive" | "any",
  command: string,
  clock: Pick<Clock, "wallMs">,
): ExpiryTime | { readonly error: string } {
  const value = parseInt64(time);
  if (value === undefined) return { error: NOT_AN_INTEGER };
  const { expiry, ms } = UNITS[unit];
  // Ordinary times need no 64-bit arithmetic.
  const ordinaryMs = Number(value) * ms;
  if (ordinaryMs > 0 && Number.isSafeInteger(ordinaryMs)) return { expiry, expiryMs: ordinaryMs };
  const invalid = { error: `ERR invalid expire time in '${command}' command` };
  if (allowed === "positive" && value <= 0n) return invalid;
  const timeMs = value * BigInt(ms);
  const baseMs = expiry === "after" ? BigInt(Math.floor(clock.wallMs())) : 0n;
  if (timeMs < INT64_MIN || timeMs > INT64_MAX - baseMs) return invalid;
  if (timeMs <= 0n) return EXPIRED;
  // Redis accepts 64-bit times. Ours end in the year 287396, and later ones are lowered to that.
  return { expiry, expiryMs: Number(timeMs < MS_MAX ? timeMs : MS_MAX) };
}
