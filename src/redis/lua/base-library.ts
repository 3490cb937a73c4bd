/** The global functions that differ from those of Lua 5.1 on 32 bits. */
import { toInt } from "./c-integers.ts";
import type { Overrides } from "./library.ts";
import { LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";

export const READ_ONLY_TABLE = "Attempt to modify a readonly table";

const UNSIGNED_LONG_MAX = 2n ** 64n - 1n;
/** Lua's limit for the results of a C function. */
const RESULTS_MAX = 8000;
const BYTECODE_MARK = 27;
/** The interpreter's C library reads this as 0, unlike that of Redis. */
const BARE_HEX_PREFIX = /^\s*[+-]?0x\.?\s*$/i;

export const BASE_OVERRIDES: Overrides = {
  // As in Redis, the caller gets the error of a command as a string.
  pcall: (stack, original) => {
    const count = original();
    const hasErrorTable = !stack.boolean(1) && stack.type(-1) === LUA_TYPE.table;
    if (hasErrorTable && stack.pushField("err", LUA_TYPE.string)) stack.replace(-2);
    return count;
  },
  // Bytecode is not verified, and could write anywhere in the interpreter's memory.
  loadstring: (stack, original) => {
    if (stack.bytes(1)[0] !== BYTECODE_MARK) return original();
    stack.pushNil();
    stack.pushText("attempt to load chunk with wrong mode");
    return 2;
  },
  setmetatable: (stack, original) => (stack.isReadOnly(1) ? stack.raise(READ_ONLY_TABLE, 0) : original()),
  tonumber: (stack, original) => {
    const base = stack.isAbsent(2) ? 10 : toInt(stack.number(2));
    const count = original();
    if (stack.type(-1) !== LUA_TYPE.number) return count;
    if (stack.number(-1) === 0 && BARE_HEX_PREFIX.test(stack.latin1(1))) stack.pushNil();
    else if (base !== 10) stack.pushNumber(parseUnsignedLong(stack.latin1(1), base));
    return count;
  },
  // Lua's own test of the range overflows.
  unpack: (stack, original) => {
    if (stack.type(1) === LUA_TYPE.table && stack.isNumber(2)) {
      const last = stack.isAbsent(3)
        ? stack.module.lua_objlen(stack.state, 1)
        : toInt(stack.checkNumber(3, "unpack"));
      if (last - toInt(stack.number(2)) >= RESULTS_MAX) throw new LuaError("too many results to unpack");
    }
    return original();
  },
};

/** C's `strtoul` on 64 bits, for a text that is known to be a valid number. */
function parseUnsignedLong(text: string, base: number): number {
  const syntax = base === 16 ? /^\s*([+-]?)(?:0x)?0*(\w*)/i : /^\s*([+-]?)0*(\w*)/;
  const [, sign, digits] = syntax.exec(text)!;
  let value = 0n;
  for (const digit of digits!) {
    value = value * BigInt(base) + BigInt(Number.parseInt(digit, base));
    if (value > UNSIGNED_LONG_MAX) return Number(UNSIGNED_LONG_MAX);
  }
  return Number(sign === "-" ? BigInt.asUintN(64, -value) : value);
}

const COLLECTOR_DEFAULT = 200;

/**
 * `collectgarbage`. The memory limit depends on the collector, so a script's settings are only reported back
 * to it.
 */
export class CollectorSettings {
  readonly #values = { setpause: COLLECTOR_DEFAULT, setstepmul: COLLECTOR_DEFAULT };

  readonly overrides: Overrides = {
    collectgarbage: (stack, original) => {
      // Lua reads the option up to its first zero byte.
      const option = stack.type(1) === LUA_TYPE.string ? stack.latin1(1).split("\0", 1)[0] : undefined;
      if (option === "stop" || option === "restart") stack.pushNumber(0);
      else if (option === "setpause" || option === "setstepmul") {
        const value = stack.isAbsent(2) ? 0 : toInt(stack.checkNumber(2, "collectgarbage"));
        stack.pushNumber(this.#values[option]);
        this.#values[option] = value;
      } else return original();
      return 1;
    },
  };

  reset(): void {
    this.#values.setpause = COLLECTOR_DEFAULT;
    this.#values.setstepmul = COLLECTOR_DEFAULT;
  }
}
