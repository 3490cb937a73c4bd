/** The ids of stream entries. */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { nameOfBytes, nameOfSlice, writeName } from "../../lib/bytes.ts";
import { SAFE_DIGITS } from "../integer.ts";
import type { ByteSink } from "../tree/fields.ts";

/**
 * Milliseconds and a sequence number as two big-endian u64, so ids sort as their bytes do. Never modified.
 */
export type StreamId = Uint8Array;

export const ID_BYTES = 16;
const HALF = 8;
export const MIN_ID: StreamId = new Uint8Array(ID_BYTES);
export const MAX_ID: StreamId = new Uint8Array(ID_BYTES).fill(0xff);

const ID_TEXT = /^\s*\+?(\d+)(?:-\s*\+?(\d+))?$/;
const ID_TEXT_BYTES_MAX = 127;
/** Room for two numbers of 20 digits, and the dash between them. */
const TEXT = new Uint8Array(41);
const DASH = 0x2d;
const ZERO = 0x30;

/** Parses `ms-sequence`, or `ms` with the sequence number of `fallback`. `undefined`: the text is invalid. */
export function parseId(text: Uint8Array, fallback = MIN_ID): StreamId | undefined {
  const match = text.length > ID_TEXT_BYTES_MAX ? null : ID_TEXT.exec(nameOfBytes(text));
  if (match === null) return undefined;
  const id = fallback.slice();
  const [, ms, sequence] = match;
  return writeHalf(id, 0, ms!) && (sequence === undefined || writeHalf(id, HALF, sequence)) ? id : undefined;
}

export function formatId(id: StreamId): string {
  return nameOfSlice(TEXT, printId(id), TEXT.length);
}

/** Like `formatId`, without the cost of a string. */
export function writeId(sink: ByteSink, id: StreamId): void {
  sink.bulk(TEXT, printId(id), TEXT.length);
}

/** Faster than `compareBytes` for so few bytes. */
export function compareIds(a: StreamId, b: StreamId): number {
  for (let i = 0; i < ID_BYTES; i++) if (a[i] !== b[i]) return a[i]! - b[i]!;
  return 0;
}

export function haveSameTime(a: StreamId, b: StreamId): boolean {
  for (let i = 0; i < HALF; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The first id of a millisecond. */
export function idAt(timeMs: number): StreamId {
  const id = new Uint8Array(ID_BYTES);
  writeUint(id, 0, HALF, timeMs);
  return id;
}

/** The next or the previous id; `undefined`: there is none. */
export function adjacentId(id: StreamId, step: 1 | -1): StreamId | undefined {
  const result = new Uint8Array(id);
  for (let i = ID_BYTES - 1; i >= 0; i--) {
    const byte = result[i]! + step;
    result[i] = byte;
    if (result[i] === byte) return result;
  }
  return undefined;
}

/** Puts the text of an id at the end of `TEXT`, and returns the offset at which it begins. */
function printId(id: StreamId): number {
  const dash = printHalf(id, HALF, TEXT.length) - 1;
  TEXT[dash] = DASH;
  return printHalf(id, 0, dash);
}

function printHalf(id: StreamId, at: number, end: number): number {
  let rest = readUint(id, at, HALF);
  if (!Number.isSafeInteger(rest)) {
    const digits = String(new DataView(id.buffer, id.byteOffset).getBigUint64(at));
    return writeName(TEXT, end - digits.length, digits) - digits.length;
  }
  let start = end;
  do {
    const tens = Math.floor(rest / 10);
    TEXT[--start] = ZERO + (rest - 10 * tens);
    rest = tens;
  } while (rest > 0);
  return start;
}

function writeHalf(id: StreamId, at: number, digits: string): boolean {
  if (digits.length <= SAFE_DIGITS) writeUint(id, at, HALF, Number(digits));
  else if (BigInt(digits) < 2n ** 64n) new DataView(id.buffer).setBigUint64(at, BigInt(digits));
  else return false;
  return true;
}
