/** The library `bit` of scripts: operations on 32-bit integers, with signed results. */
import type { Library } from "./library.ts";
import type { LuaStack } from "./lua-values.ts";

export const BIT_LIBRARY: Library = {
  tobit: onOne("tobit", (value) => value),
  bnot: onOne("bnot", (value) => ~value),
  bswap: onOne(
    "bswap",
    (value) => ((value & 0xff) << 24) | ((value & 0xff00) << 8) | ((value >> 8) & 0xff00) | (value >>> 24),
  ),
  band: onAll("band", (a, b) => a & b),
  bor: onAll("bor", (a, b) => a | b),
  bxor: onAll("bxor", (a, b) => a ^ b),
  lshift: shift("lshift", (value, count) => value << count),
  rshift: shift("rshift", (value, count) => value >>> count),
  arshift: shift("arshift", (value, count) => value >> count),
  rol: shift("rol", (value, count) => (value << count) | (value >>> (32 - count))),
  ror: shift("ror", (value, count) => (value >>> count) | (value << (32 - count))),
  tohex: (stack) => {
    const value = argument(stack, 1, "tohex");
    const digits = stack.top < 2 ? 8 : argument(stack, 2, "tohex");
    const length = Math.min(8, Math.abs(digits));
    const hex = length === 0 ? "" : (value >>> 0).toString(16).padStart(8, "0").slice(-length);
    stack.pushText(digits < 0 ? hex.toUpperCase() : hex);
    return 1;
  },
};

function onOne(name: string, operation: (value: number) => number): Library[string] {
  return (stack) => result(stack, operation(argument(stack, 1, name)));
}

function onAll(name: string, operation: (a: number, b: number) => number): Library[string] {
  return (stack) => {
    let value = argument(stack, 1, name);
    for (let i = 2; i <= stack.top; i++) value = operation(value, argument(stack, i, name));
    return result(stack, value);
  };
}

function shift(name: string, operation: (value: number, count: number) => number): Library[string] {
  return (stack) => result(stack, operation(argument(stack, 1, name), argument(stack, 2, name) & 31));
}

function result(stack: LuaStack, value: number): number {
  stack.pushNumber(value | 0);
  return 1;
}

const DOUBLE = new DataView(new ArrayBuffer(8));

/**
 * An argument as a signed 32-bit integer. As in Redis, the addition rounds it and moves it to the low bits of
 * a double.
 */
function argument(stack: LuaStack, index: number, name: string): number {
  stack.work.chargeBytes();
  DOUBLE.setFloat64(0, stack.checkNumber(index, name) + (2 ** 52 + 2 ** 51));
  return DOUBLE.getInt32(4);
}
