/**
 * A number as Redis 7.2 prints it: with the fewest digits that identify it, and integers up to 2^62 in full.
 */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value) || !Number.isFinite(value)) return formatNumber(value);
  if (Number.isInteger(value) && Math.abs(value) <= 2 ** 62) return String(BigInt(value));
  const scientific = value.toExponential();
  const [mantissa, exponent] = scientific.split("e") as [string, string];
  const digits = mantissa.replace(/[-.]/g, "");
  const power = Number(exponent);
  const zeros = power + 1 - digits.length;
  if (zeros >= 0) return zeros < 8 ? `${value < 0 ? "-" : ""}${digits}${"0".repeat(zeros)}` : scientific;
  return zeros > -7 || Math.abs(power) < 4 ? String(value) : scientific;
}

/** A number as C prints it with `%.17g`, or fewer digits. */
export function formatNumber(value: number, digits = 17): string {
  if (Number.isSafeInteger(value) && Math.abs(value) < 10 ** digits) {
    return Object.is(value, -0) ? "-0" : String(value);
  }
  if (!Number.isFinite(value)) return Number.isNaN(value) ? "nan" : value > 0 ? "inf" : "-inf";
  const [mantissa, exponent] = rounded(value, digits).split("e") as [string, string];
  const power = Number(exponent);
  if (power < -4 || power >= digits) {
    const sign = power < 0 ? "-" : "+";
    return `${trimmed(mantissa)}e${sign}${String(Math.abs(power)).padStart(2, "0")}`;
  }
  const sign = value < 0 ? "-" : "";
  const all = mantissa.replace(/[-.]/g, "").padStart(digits - Math.min(0, power), "0");
  const point = Math.max(0, power) + 1;
  return trimmed(`${sign}${all.slice(0, point)}.${all.slice(point)}`);
}

/** Like `toExponential`, but of two equally near numbers it takes the even one. */
function rounded(value: number, digits: number): string {
  const exact = value.toExponential(2 * digits + 20);
  const point = exact.indexOf(".") + digits;
  const isEven = "02468".includes(exact[digits === 1 ? point - 2 : point - 1]!);
  const isHalf = /^50*e/.test(exact.slice(point));
  return isHalf && isEven
    ? exact.slice(0, point) + exact.slice(exact.indexOf("e"))
    : value.toExponential(digits - 1);
}

const trimmed = (digits: string): string => (digits.includes(".") ? digits.replace(/\.?0*$/, "") : digits);
