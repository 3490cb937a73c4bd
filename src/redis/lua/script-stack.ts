import type { Work } from "../../data/work-meter.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

/**
 * The operations that the codecs and the conversions of replies need. The interpreter's `LuaStack` has them,
 * and so does the `ValueStack` of compiled scripts.
 */
export interface ScriptStack
  extends Pick<
    LuaStack,
    | "boolean"
    | "byteAt"
    | "bytes"
    | "checkBytes"
    | "checkNumber"
    | "checkSize"
    | "checkText"
    | "eachField"
    | "eachItem"
    | "isAbsent"
    | "number"
    | "pop"
    | "pushBoolean"
    | "pushBytes"
    | "pushCopy"
    | "pushField"
    | "pushItem"
    | "pushNil"
    | "pushNull"
    | "pushNumber"
    | "pushSlice"
    | "pushTable"
    | "pushText"
    | "replace"
    | "reserve"
    | "setField"
    | "setItem"
    | "setPushed"
    | "stringField"
    | "textLength"
    | "top"
    | "type"
    | "typeName"
    | "writeText"
  > {
  readonly work: Pick<Work, "chargeBytes">;
}

/**
 * The number of fields of the table at `index`, and its largest key if all keys are positive 32-bit integers.
 */
export function measureTable(
  stack: ScriptStack,
  index: number,
): { readonly count: number; readonly length: number | undefined } {
  let count = 0;
  let length = 0;
  stack.eachField(index, (key) => {
    count++;
    const position = stack.type(key) === LUA_TYPE.number ? stack.number(key) : 0;
    length = position > 0 && position === (position | 0) ? Math.max(length, position) : Number.NaN;
  });
  return { count, length: Number.isNaN(length) ? undefined : length };
}
