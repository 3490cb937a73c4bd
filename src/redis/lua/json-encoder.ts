/** `cjson.encode`. Strings stay bytes. */
import { formatNumber } from "../../lib/format-number.ts";
import { CodecOutput } from "./codec-output.ts";
import type { JsonSettings } from "./json-settings.ts";
import { LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import { measureTable, type ScriptStack } from "./script-stack.ts";

/** Pushes the JSON text of the first argument. */
export function pushEncodedJson(stack: ScriptStack, settings: JsonSettings): void {
  const output = new CodecOutput(stack);
  new JsonEncoder(stack, settings, output).value(1, 0);
  output.push();
}

/** The escape sequence of each byte that has one. Unlike JavaScript, cjson also escapes the slash and DEL. */
const ESCAPES = Array.from({ length: 256 }, (_, byte) => {
  if (byte === 0x2f) return "\\/";
  if (byte === 0x7f) return "\\u007f";
  const escaped = JSON.stringify(String.fromCharCode(byte)).slice(1, -1);
  return escaped.length > 1 ? escaped : undefined;
});

/** Stack indexes count from the bottom. */
class JsonEncoder {
  readonly #stack: ScriptStack;
  readonly #settings: JsonSettings;
  readonly #output: CodecOutput;

  constructor(stack: ScriptStack, settings: JsonSettings, output: CodecOutput) {
    this.#stack = stack;
    this.#settings = settings;
    this.#output = output;
  }

  /** `depth`: the number of tables around the value. */
  value(index: number, depth: number): void {
    const stack = this.#stack;
    const type = stack.type(index);
    if (type === LUA_TYPE.string) this.#string(index);
    else if (type === LUA_TYPE.number) this.#output.write(this.#numberText(index));
    else if (type === LUA_TYPE.table) this.#table(index, depth + 1);
    else if (type === LUA_TYPE.boolean) this.#output.write(String(stack.boolean(index)));
    else if (type === LUA_TYPE.nil || type === LUA_TYPE.pointer) this.#output.write("null");
    else throw this.#error(index, "type not supported");
  }

  #string(index: number): void {
    const output = this.#output;
    const bytes = this.#stack.bytes(index);
    output.write('"');
    let written = 0;
    for (let i = 0; i < bytes.length; i++) {
      const escaped = ESCAPES[bytes[i]!];
      if (escaped === undefined) continue;
      if (i > written) output.write(bytes.subarray(written, i));
      output.write(escaped);
      written = i + 1;
    }
    output.write(written === 0 ? bytes : bytes.subarray(written));
    output.write('"');
  }

  #numberText(index: number): string {
    const { encodesInvalidNumbers, precision } = this.#settings;
    const value = this.#stack.number(index);
    if (Number.isFinite(value) || encodesInvalidNumbers === true) return formatNumber(value, precision);
    if (encodesInvalidNumbers === "null") return "null";
    throw this.#error(index, "must not be NaN or Inf");
  }

  #table(index: number, depth: number): void {
    if (depth > this.#settings.encodeDepthMax)
      throw new LuaError(`Cannot serialise, excessive nesting (${depth})`);
    const length = this.#arrayLength(index);
    if (length === 0) {
      this.#object(index, depth);
      return;
    }
    this.#stack.eachItem(index, length, (item, position) => {
      this.#output.write(position === 1 ? "[" : ",");
      this.value(item, depth);
    });
    this.#output.write("]");
  }

  #object(index: number, depth: number): void {
    const stack = this.#stack;
    const output = this.#output;
    output.write("{");
    const start = output.length;
    stack.eachField(index, (key) => {
      if (output.length > start) output.write(",");
      if (stack.type(key) === LUA_TYPE.string) this.#string(key);
      else if (stack.type(key) === LUA_TYPE.number) output.write(`"${this.#numberText(key)}"`);
      else throw this.#error(key, "table key must be a number or string");
      output.write(":");
      this.value(key + 1, depth);
    });
    output.write("}");
  }

  /** 0: the table becomes an object. */
  #arrayLength(index: number): number {
    const { count, length } = measureTable(this.#stack, index);
    if (length === undefined) return 0;
    const { convertsSparse, sparseRatio, sparseSafe } = this.#settings;
    if (sparseRatio === 0 || length <= count * sparseRatio || length <= sparseSafe) return length;
    if (convertsSparse) return 0;
    throw this.#error(index, "excessively sparse array");
  }

  #error(index: number, problem: string): LuaError {
    return new LuaError(`Cannot serialise ${this.#stack.typeName(index)}: ${problem}`);
  }
}
