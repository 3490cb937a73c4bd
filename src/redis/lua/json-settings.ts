/** The settings of a `cjson` instance, and the functions that read and change them. */
import { toInt } from "./c-integers.ts";
import { badArgument } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

export interface JsonSettings {
  /** An excessively sparse array becomes an object instead of an error. */
  convertsSparse: boolean;
  /**
   * An array is excessively sparse if its length exceeds both `sparseSafe` and `sparseRatio` times its items.
   */
  sparseRatio: number;
  sparseSafe: number;
  encodeDepthMax: number;
  decodeDepthMax: number;
  /** Significant digits of a number. */
  precision: number;
  /** Has no effect. */
  keepsBuffer: boolean;
  encodesInvalidNumbers: boolean | "null";
  decodesInvalidNumbers: boolean;
}

export const DEFAULT_JSON_SETTINGS: Readonly<JsonSettings> = {
  convertsSparse: false,
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  precision: 14,
  keepsBuffer: true,
  encodesInvalidNumbers: false,
  decodesInvalidNumbers: true,
};

/** Reads an argument of the function `name`. */
type Parser<Value> = (stack: LuaStack, index: number, name: string) => Value;
type Parameters = { readonly [Setting in keyof JsonSettings]?: Parser<JsonSettings[Setting]> };

/** The settings that each function takes as arguments and returns, in order. */
export const SETTING_FUNCTIONS: Readonly<Record<string, Parameters>> = {
  encode_sparse_array: { convertsSparse: onOrOff, sparseRatio: integer(0), sparseSafe: integer(0) },
  encode_max_depth: { encodeDepthMax: integer(1) },
  decode_max_depth: { decodeDepthMax: integer(1) },
  encode_number_precision: { precision: integer(1, 14) },
  encode_keep_buffer: { keepsBuffer: onOrOff },
  encode_invalid_numbers: {
    encodesInvalidNumbers: (stack, index, name) =>
      stack.latin1(index) === "null" ? "null" : onOrOff(stack, index, name),
  },
  decode_invalid_numbers: { decodesInvalidNumbers: onOrOff },
};

/** Runs one of the `SETTING_FUNCTIONS`. An argument that is nil leaves its setting unchanged. */
export function configure(stack: LuaStack, name: string, settings: JsonSettings): number {
  const parameters = Object.entries(SETTING_FUNCTIONS[name]!);
  if (stack.top > parameters.length)
    throw badArgument(parameters.length + 1, name, "found too many arguments");
  stack.module.lua_settop(stack.state, parameters.length);
  for (const [i, [setting, parse]] of parameters.entries()) {
    if (!stack.isAbsent(i + 1)) Object.assign(settings, { [setting]: parse(stack, i + 1, name) });
    const value = settings[setting as keyof JsonSettings];
    if (typeof value === "number") stack.pushNumber(value);
    else if (typeof value === "boolean") stack.pushBoolean(value);
    else stack.pushText(value);
  }
  return parameters.length;
}

function onOrOff(stack: LuaStack, index: number, name: string): boolean {
  if (stack.type(index) === LUA_TYPE.boolean) return stack.boolean(index);
  const option = Buffer.from(stack.checkBytes(index, name)).toString();
  if (option !== "on" && option !== "off") throw badArgument(index, name, `invalid option '${option}'`);
  return option === "on";
}

function integer(min: number, max = 2 ** 31 - 1): Parser<number> {
  return (stack, index, name) => {
    const value = toInt(stack.checkNumber(index, name));
    // Redis names the first argument, whichever is wrong.
    if (value < min || value > max) throw badArgument(1, name, `expected integer between ${min} and ${max}`);
    return value;
  };
}
