/** The functions of the library `string` whose results depend on the size of C's `long`. */
import { toInt, toLong, toUnsignedLong } from "./c-integers.ts";
import type { Override, Overrides } from "./library.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/** Beyond the length of any string, and small enough for 32-bit sums. */
const POSITION_MAX = 2 ** 30;
/** A directive as Lua accepts it. */
const DIRECTIVE = /%([-+ #0]{0,5})(?!0)(\d{0,2})(?:\.(\d{0,2}))?(.)/gs;
const UNSIGNED_DIRECTIVE = /%[-+ #.\d]*[ouxX]/;
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

export const STRING_OVERRIDES: Overrides = {
  sub: withPositions(2, 3),
  byte: withPositions(2, 3),
  find: withPositions(3, 3),
  match: withPositions(3, 3),
  format: (stack, original) => {
    if (stack.type(1) === LUA_TYPE.string && hasLongArgument(stack)) formatIntegers(stack);
    return original();
  },
  // Lua's own function copies byte by byte, and notices the memory limit only when it gets there.
  rep: (stack, original) => {
    if (stack.type(1) !== LUA_TYPE.string || !stack.isNumber(2)) return original();
    const text = stack.bytes(1);
    const length = text.length * Math.max(0, toInt(stack.number(2)));
    stack.checkSize(length);
    stack.pushBytes(length === 0 ? new Uint8Array(0) : Buffer.alloc(length, text));
    return 1;
  },
};

/**
 * The arguments from `first` to `last` are positions in a string. Unlike other integer arguments, they do not
 * wrap at 32 bits.
 */
function withPositions(first: number, last: number): Override {
  return (stack, original) => {
    for (let index = first; index <= last; index++) {
      const position = toLong(stack.number(index));
      if (Math.abs(position) <= POSITION_MAX) continue;
      stack.pushNumber(Math.sign(position) * POSITION_MAX);
      stack.replace(index);
    }
    return original();
  };
}

/** Whether an argument would print differently as a 32-bit integer. */
function hasLongArgument(stack: LuaStack): boolean {
  let hasNegative = false;
  for (let index = stack.top; index > 1; index--) {
    const value = stack.number(index);
    if (!(Math.abs(value) < 2 ** 31)) return true;
    hasNegative ||= value < 0;
  }
  return hasNegative && UNSIGNED_DIRECTIVE.test(stack.latin1(1));
}

/** Replaces each integer directive by `%s`, and its argument by the formatted text. */
function formatIntegers(stack: LuaStack): void {
  const format = stack.latin1(1);
  let rewritten = "";
  let copied = 0;
  let index = 1;
  DIRECTIVE.lastIndex = 0;
  for (let match = DIRECTIVE.exec(format); match !== null; match = DIRECTIVE.exec(format)) {
    stack.work.chargeBytes();
    const [directive, flags = "", width, precision, conversion = ""] = match;
    if (directive === "%%") continue;
    if (++index > stack.top) break;
    if (RADIXES[conversion] === undefined || !stack.isNumber(index)) continue;
    stack.pushLatin1(formatInteger(stack.number(index), conversion, flags, Number(width), precision));
    stack.replace(index);
    rewritten += `${format.slice(copied, match.index)}%s`;
    copied = match.index + directive.length;
  }
  stack.pushLatin1(rewritten + format.slice(copied));
  stack.replace(1);
}

/** C's `printf` for a 64-bit integer. */
function formatInteger(
  number: number,
  conversion: string,
  flags: string,
  width: number,
  precision: string | undefined,
): string {
  const isSigned = conversion === "d" || conversion === "i";
  const value = isSigned ? BigInt(toLong(number)) : toUnsignedLong(number);
  const magnitude = value === 0n ? "" : (value < 0n ? -value : value).toString(RADIXES[conversion]);
  let digits = magnitude.padStart(Number(precision ?? 1), "0");
  let prefix = "";
  if (isSigned) prefix = value < 0n ? "-" : (["+", " "].find((sign) => flags.includes(sign)) ?? "");
  else if (flags.includes("#")) {
    if (conversion === "o") digits = digits.padStart(magnitude.length + 1, "0");
    else if (conversion !== "u" && value !== 0n) prefix = "0x";
  }
  const isLeft = flags.includes("-");
  if (flags.includes("0") && !isLeft && precision === undefined)
    digits = digits.padStart(width - prefix.length, "0");
  const text = conversion === "X" ? (prefix + digits).toUpperCase() : prefix + digits;
  return isLeft ? text.padEnd(width) : text.padStart(width);
}
