/**
 * The floating point numbers of INCRBYFLOAT. Redis adds `long double`s, which have 64 binary digits on x86,
 * and prints 17 decimals. A JavaScript number has 53 digits: 0.1 + 0.2 would be 0.30000000000000004 instead
 * of 0.3.
 */

/** `digits` times two to the power of `exponent`, or an infinity. `digits` has at most 64 binary digits. */
export interface LongDouble {
  readonly digits: bigint;
  readonly exponent: number;
  readonly isInfinite?: true;
}

const DIGITS = 64;
/** The greatest exponent of a number below infinity, with 64 digits. */
const EXPONENT_MAX = 16_383 - 63;
const EXPONENT_MIN = -16_445;
const DECIMALS = 17n;
/** Redis reads numbers into a buffer of this size. */
const TEXT_MAX = 5 * 1024;

export const LONG_DOUBLE_MAX: LongDouble = { digits: 2n ** BigInt(DIGITS) - 1n, exponent: EXPONENT_MAX };

/** Reads a number as C does, without blanks before it. `undefined`: `text` is none. */
export function parseLongDouble(text: string): LongDouble | undefined {
  if (text.length >= TEXT_MAX) return undefined;
  if (/^[+-]?inf(inity)?$/i.test(text)) {
    return { digits: text.startsWith("-") ? -1n : 1n, exponent: 0, isInfinite: true };
  }
  const found = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,6}))?$/i.exec(text);
  if (found === null) return undefined;
  const [, sign, whole = "", fraction = "", power = "0"] = found;
  if (whole.length + fraction.length === 0) return undefined;
  const value = BigInt(`${whole}${fraction}`) * (sign === "-" ? -1n : 1n);
  const tens = Number(power) - fraction.length;
  // Beyond the range of the type, C reports an error.
  if (value !== 0n && Math.abs(tens) > 10_000) return undefined;
  const parsed = tens >= 0 ? rounded(value * 10n ** BigInt(tens), 1n) : rounded(value, 10n ** BigInt(-tens));
  return parsed.isInfinite ? undefined : parsed;
}

export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble | undefined {
  if (a.isInfinite || b.isInfinite) return undefined;
  const exponent = Math.min(a.exponent, b.exponent);
  const sum = (a.digits << BigInt(a.exponent - exponent)) + (b.digits << BigInt(b.exponent - exponent));
  const result = exponent >= 0 ? rounded(sum << BigInt(exponent), 1n) : rounded(sum, 1n << BigInt(-exponent));
  return result.isInfinite ? undefined : result;
}

/** `undefined`: the difference is not finite. */
export function subtractLongDoubles(a: LongDouble, b: LongDouble): LongDouble | undefined {
  return addLongDoubles(a, { ...b, digits: -b.digits });
}

export function isLessLongDouble(a: LongDouble, b: LongDouble): boolean {
  if (a.isInfinite || b.isInfinite) return (a.isInfinite ? a.digits : 0n) < (b.isInfinite ? b.digits : 0n);
  const exponent = Math.min(a.exponent, b.exponent);
  return a.digits << BigInt(a.exponent - exponent) < b.digits << BigInt(b.exponent - exponent);
}

/** At most 17 decimals, without zeros at the end. */
export function formatLongDouble({ digits, exponent }: LongDouble): string {
  const magnitude = (digits < 0n ? -digits : digits) * 10n ** DECIMALS;
  const scaled = exponent >= 0 ? magnitude << BigInt(exponent) : divided(magnitude, 1n << BigInt(-exponent));
  const text = String(scaled).padStart(Number(DECIMALS) + 1, "0");
  const fraction = text.slice(-Number(DECIMALS)).replace(/0+$/, "");
  const shown = text.slice(0, -Number(DECIMALS)) + (fraction === "" ? "" : `.${fraction}`);
  return digits < 0n && shown !== "0" ? `-${shown}` : shown;
}

/** The nearest number to a fraction. */
function rounded(numerator: bigint, denominator: bigint): LongDouble {
  if (numerator === 0n) return { digits: 0n, exponent: 0 };
  const magnitude = numerator < 0n ? -numerator : numerator;
  let exponent = Math.max(EXPONENT_MIN, lengthOf(magnitude) - lengthOf(denominator) - DIGITS);
  const quotient = (): bigint =>
    exponent >= 0
      ? divided(magnitude, denominator << BigInt(exponent))
      : divided(magnitude << BigInt(-exponent), denominator);
  let digits = quotient();
  // The estimate may be one digit too long. Rounding again from the fraction avoids rounding twice.
  if (lengthOf(digits) > DIGITS) {
    exponent++;
    digits = quotient();
  }
  if (exponent + lengthOf(digits) - DIGITS > EXPONENT_MAX) return { digits, exponent, isInfinite: true };
  return { digits: numerator < 0n ? -digits : digits, exponent };
}

/** The nearest whole number; of two equally near ones, the even one. */
function divided(a: bigint, b: bigint): bigint {
  const quotient = a / b;
  const rest = 2n * (a % b);
  return rest > b || (rest === b && (quotient & 1n) === 1n) ? quotient + 1n : quotient;
}

/** The number of binary digits. */
function lengthOf(value: bigint): number {
  return value.toString(2).length;
}
