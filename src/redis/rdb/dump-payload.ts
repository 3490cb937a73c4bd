/** What DUMP returns and RESTORE takes: the type of a value, the value in RDB, the RDB version in two bytes, and a checksum in eight. */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { CommandError } from "../errors.ts";
import { ArraySource, viewOf } from "./byte-source.ts";
import { crc64 } from "./crc64.ts";
import { RdbInput, writeLittleEndian } from "./primitives.ts";
import { malformed, RdbError, type RdbValue } from "./value.ts";
import { readValue } from "./value-reader.ts";
import { type RdbVersion, writeValue } from "./value-writer.ts";

export const BAD_FOOTER = "ERR DUMP payload version or checksum are wrong";

/** Redis 8.8 has 14, and Valkey 9 has 80. Later versions are accepted, because each new encoding gets a type of its own. */
const VERSION_MAX = 99;
const FOOTER_BYTES = 10;
const CHECKSUM_BYTES = 8;

export function encodePayload(value: RdbValue, version: RdbVersion = 10): Uint8Array {
  return withFooter((writer) => writeValue(writer, value, version), version);
}

/**
 * Passes the value of a payload to `take`, which must read all of it, and returns the result. Throws `CommandError`, also for an `RdbError`
 * of `take`.
 */
export function decodePayload<Result>(payload: Uint8Array, take: (value: RdbValue) => Result): Result {
  const source = bodyOf(payload);
  if (source === undefined) throw new CommandError(BAD_FOOTER);
  try {
    const result = take(readValue(new RdbInput(source, CALL_BYTES_MAX), source.byte()));
    return source.remaining === 0 ? result : malformed("bytes follow the value");
  } catch (error) {
    if (!(error instanceof RdbError)) throw error;
    throw new CommandError(error.kind === "malformed" ? "ERR Bad data format" : `ERR ${error.message}`);
  }
}

export function withFooter(writeBody: (writer: ByteWriter) => void, version = 10): Uint8Array {
  const writer = new ByteWriter(64);
  writeBody(writer);
  writeLittleEndian(writer, version, 2);
  writeLittleEndian(writer, crc64(writer.view()), CHECKSUM_BYTES);
  const payload = writer.copy();
  writer.reset();
  return payload;
}

/** A payload without its footer; `undefined`: the version or the checksum is wrong. */
export function bodyOf(payload: Uint8Array): ArraySource | undefined {
  if (payload.length < FOOTER_BYTES) return undefined;
  const footer = viewOf(payload.subarray(-FOOTER_BYTES));
  if (footer.getUint16(0, true) > VERSION_MAX) return undefined;
  if (footer.getBigUint64(2, true) !== crc64(payload.subarray(0, -CHECKSUM_BYTES))) return undefined;
  return new ArraySource(payload.subarray(0, -FOOTER_BYTES));
}
