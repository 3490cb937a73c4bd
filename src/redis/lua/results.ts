/** The result of a script as a reply, as Redis' documentation says. */

import type { RespWriter } from "../../../protocol/resp/resp.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { toLong } from "./c-integers.ts";
import { LUA_TYPE } from "./lua-module.ts";
import { measureTable, type ScriptStack } from "./script-stack.ts";

/** A table that contains itself must end. Redis goes on for some thousand levels. */
const DEPTH_MAX = 1000;

/**
 * Writes the value on top of the stack, and takes it. `scriptVersion`: the version of the protocol that the
 * script has chosen.
 */
export function writeResult(stack: ScriptStack, writer: RespWriter, scriptVersion: 2 | 3, depth = 0): void {
  switch (stack.type(-1)) {
    case LUA_TYPE.string:
      stack.writeText(-1, writer);
      break;
    case LUA_TYPE.number: {
      const value = toLong(stack.number(-1));
      writer.integer(Number.isSafeInteger(value) ? value : BigInt(value));
      break;
    }
    case LUA_TYPE.boolean:
      if (scriptVersion === 3) writer.boolean(stack.boolean(-1));
      else if (stack.boolean(-1)) writer.integer(1);
      else writer.nullBulk();
      break;
    case LUA_TYPE.table:
      if (depth < DEPTH_MAX) writeTable(stack, writer, scriptVersion, depth);
      else writer.error("ERR reached lua stack limit");
      break;
    default:
      writer.nullBulk();
  }
  stack.pop(1);
  stack.checkSize(writer.length);
}

/** Writes an error reply whose text need not be UTF-8. Like Redis, it drops line breaks at the end. */
export function writeError(writer: RespWriter, text: Uint8Array): void {
  const message = beforeZero(text);
  writeLine(writer, "-", message.subarray(0, message.findLastIndex((byte) => !isLineBreak(byte)) + 1));
}

/** The bytes that Redis sees where it takes a Lua string as a C string. */
export function beforeZero(text: Uint8Array): Uint8Array {
  const end = text.indexOf(0);
  return end < 0 ? text : text.subarray(0, end);
}

function writeLine(writer: RespWriter, type: string, text: Uint8Array): void {
  writer.raw(Buffer.concat([utf8(type), replaceLineBreaks(text), LINE_END]));
}

const LINE_END = utf8("\r\n");
const SPACE = 0x20;
const isLineBreak = (byte: number): boolean => byte === 0x0d || byte === 0x0a;

/** Changes `text`. */
function replaceLineBreaks(text: Uint8Array): Uint8Array {
  for (let i = 0; i < text.length; i++) if (isLineBreak(text[i]!)) text[i] = SPACE;
  return text;
}

function writeTable(stack: ScriptStack, writer: RespWriter, scriptVersion: 2 | 3, depth: number): void {
  stack.reserve(4);
  // A table with one of these fields stands for a type that Lua does not have.
  const error = stack.stringField(-1, "err");
  if (error !== undefined) {
    writeError(writer, error);
    return;
  }
  const status = stack.stringField(-1, "ok");
  if (status !== undefined) {
    writeLine(writer, "+", beforeZero(status));
    return;
  }
  if (stack.pushField("double", LUA_TYPE.number)) {
    writer.double(stack.number(-1));
    stack.pop(1);
    return;
  }
  const writeNext = (): void => writeResult(stack, writer, scriptVersion, depth + 1);
  if (stack.pushField("map", LUA_TYPE.table)) {
    writer.mapHeader(measureTable(stack, stack.top).count);
    stack.eachField(stack.top, (key) => {
      stack.pushCopy(key);
      writeNext();
      stack.pushCopy(key + 1);
      writeNext();
    });
    stack.pop(1);
    return;
  }
  if (stack.pushField("set", LUA_TYPE.table)) {
    writer.setHeader(measureTable(stack, stack.top).count);
    stack.eachField(stack.top, (key) => {
      stack.pushCopy(key);
      writeNext();
    });
    stack.pop(1);
    return;
  }
  const bigNumber = stack.stringField(-1, "big_number");
  if (bigNumber !== undefined) {
    if (writer.protocolVersion === 3) writeLine(writer, "(", bigNumber);
    else writer.bulk(replaceLineBreaks(bigNumber));
    return;
  }
  if (stack.pushField("verbatim_string", LUA_TYPE.table)) {
    const text = stack.stringField(-1, "string");
    const format = stack.stringField(-1, "format");
    stack.pop(1);
    if (text !== undefined && format !== undefined) {
      writer.verbatim(text, fromUtf8(format.subarray(0, 3)));
      return;
    }
  }
  writeList(stack, writer, scriptVersion, depth);
}

/** Writes the table on top of the stack as a list, which ends before its first nil. */
export function writeList(stack: ScriptStack, writer: RespWriter, scriptVersion: 2 | 3, depth = 0): void {
  stack.reserve(4);
  let count = 0;
  while (stack.pushItem(count + 1)) {
    stack.pop(1);
    count++;
  }
  writer.arrayHeader(count);
  for (let i = 1; i <= count; i++) {
    stack.pushItem(i);
    writeResult(stack, writer, scriptVersion, depth + 1);
  }
}
