/**
 * What DUMP returns and RESTORE takes: the type of a value, the value in RDB, the RDB version in two bytes,
 * and a checksum in eight.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import type { Work } from "../../data/work-meter.ts";
import { CommandError } from "../errors.ts";
import { ArraySource, viewOf } from "./byte-source.ts";
import { CHECKSUM_BYTES, crc64 } from "./crc64.ts";
import { OPCODE } from "./file-header.ts";
import { RdbInput, writeLittleEndian } from "./primitives.ts";
import { malformed, RdbError, type RdbValue } from "./value.ts";
import { readValue } from "./value-reader.ts";
import { type RdbVersion, versionFor, writeValue } from "./value-writer.ts";

export const BAD_FOOTER = "ERR DUMP payload version or checksum are wrong";

/**
 * Redis 8.8 has 14, and Valkey 9 has 80. Later versions are accepted, because each new encoding gets a type
 * of its own.
 */
const VERSION_MAX = 99;
const FIRST_VALKEY_VERSION = 80;
export const FOOTER_BYTES = 10;
const CHECKSUM_SLICE_BYTES = 2048;

/** The result of the generator is the payload. It has a later version if the value needs one. */
export function* encodePayload(value: RdbValue, version: RdbVersion = 10): Generator<void, Uint8Array> {
  const writer = new ByteWriter(64);
  yield* writeValue(writer, value, version);
  return yield* finishPayload(writer, versionFor(writer.view()[0]!, version));
}

/**
 * Passes the value of a payload to `take`, which must read all of it, and returns the result. Throws
 * `CommandError`, also for an `RdbError` of `take`.
 */
export function decodePayload<Result>(
  payload: Uint8Array,
  take: (value: RdbValue) => Result,
  work?: Work,
  valueBytesMax = 0,
): Result {
  const source = bodyOf(payload);
  if (source === undefined) throw new CommandError(BAD_FOOTER);
  try {
    const input = new RdbInput(source, Math.max(CALL_BYTES_MAX, valueBytesMax), work);
    const value = readValue(input, source.byte(), isOfValkey(payload));
    const result = take(withExactLength(value));
    // KeyDB appends a property with the time of the key's last change.
    while (source.remaining > 0) {
      if (source.byte() !== OPCODE.property) malformed("bytes follow the value");
      for (let i = 0; i < 2; i++) input.skipString();
    }
    return result;
  } catch (error) {
    if (!(error instanceof RdbError)) throw error;
    throw new CommandError(error.kind === "malformed" ? "ERR Bad data format" : `ERR ${error.message}`);
  }
}

/** Only an import corrects the length of a stream, because it can warn. */
function withExactLength(value: RdbValue): RdbValue {
  if (value.type !== "stream") return value;
  return {
    ...value,
    state: () => {
      const state = value.state();
      return state.wrongLength === undefined ? state : malformed("the stream declares a wrong length");
    },
  };
}

/** Makes a payload in one step. */
export function withFooter(writeBody: (writer: ByteWriter) => void, version = 10): Uint8Array {
  const writer = new ByteWriter(64);
  writeBody(writer);
  return resultOf(finishPayload(writer, version));
}

export function resultOf<Result>(resumable: Generator<void, Result>): Result {
  let next = resumable.next();
  while (!next.done) next = resumable.next();
  return next.value;
}

function* finishPayload(writer: ByteWriter, version: number): Generator<void, Uint8Array> {
  writeLittleEndian(writer, version, 2);
  let checksum = 0n;
  for (let at = 0; at < writer.length; at += CHECKSUM_SLICE_BYTES) {
    checksum = crc64(writer.view(at, Math.min(writer.length, at + CHECKSUM_SLICE_BYTES)), checksum);
    yield;
  }
  writeLittleEndian(writer, checksum, CHECKSUM_BYTES);
  const payload = writer.copy();
  writer.reset();
  return payload;
}

/** `payload` must end with a footer. */
export function isOfValkey(payload: Uint8Array): boolean {
  return viewOf(payload.subarray(-FOOTER_BYTES)).getUint16(0, true) >= FIRST_VALKEY_VERSION;
}

/** A payload without its footer; `undefined`: the version or the checksum is wrong. */
export function bodyOf(payload: Uint8Array): ArraySource | undefined {
  if (payload.length < FOOTER_BYTES) return undefined;
  const footer = viewOf(payload.subarray(-FOOTER_BYTES));
  if (footer.getUint16(0, true) > VERSION_MAX) return undefined;
  if (footer.getBigUint64(2, true) !== crc64(payload.subarray(0, -CHECKSUM_BYTES))) return undefined;
  return new ArraySource(payload.subarray(0, -FOOTER_BYTES));
}
