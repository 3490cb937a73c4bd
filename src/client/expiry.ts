import type { Expiry, PutCondition } from "../../protocol/messages.ts";

/** When a key expires. At most one of the three may be given. Without any, the key never expires. */
export interface ExpiryOptions {
  /** This many milliseconds after the write. A whole number above 0. */
  readonly ttlMs?: number | undefined;
  /** At this many milliseconds after the Unix epoch. A time in the past deletes the key at once. */
  readonly expiresAtMs?: number | undefined;
  /** When the old value would have expired. */
  readonly keepTtl?: boolean | undefined;
}

export interface PutOptions extends ExpiryOptions {
  /** Write only if the key is absent, or only if it is present. Default `always`. */
  readonly condition?: PutCondition;
}

export const CLEAR = { expiry: "clear", expiryMs: 0 } as const;

/** The protocol's fields for `options`, or a message that says what is wrong with them. */
export function expiryOf(
  options: ExpiryOptions,
): { readonly expiry: Expiry; readonly expiryMs: number } | string {
  const { ttlMs, expiresAtMs, keepTtl } = options;
  const given = [ttlMs !== undefined, expiresAtMs !== undefined, keepTtl === true];
  if (given.filter(Boolean).length > 1) return "only one of ttlMs, expiresAtMs and keepTtl may be given";
  if (keepTtl === true) return { expiry: "keep", expiryMs: 0 };
  if (ttlMs !== undefined) return { expiry: "after", expiryMs: ttlMs };
  if (expiresAtMs === undefined) return CLEAR;
  return { expiry: "at", expiryMs: expiresAtMs };
}
