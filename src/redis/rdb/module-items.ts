/** The tagged items of which a module's value consists in RDB. */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { viewOf } from "./byte-source.ts";
import { type RdbInput, writeUint64 } from "./primitives.ts";
import { MODULE_TAG, RdbError } from "./value.ts";

export function readUnsigned(input: RdbInput): number {
  return input.tagged(MODULE_TAG.unsigned).count();
}

export function readDouble(input: RdbInput): number {
  return viewOf(input.tagged(MODULE_TAG.double).source.bytes(8)).getFloat64(0, true);
}

export function writeUnsigned(writer: ByteWriter, ...values: readonly (number | bigint)[]): void {
  for (const value of values) {
    writer.u8(MODULE_TAG.unsigned);
    writeUint64(writer, BigInt(value));
  }
}

export function writeDouble(writer: ByteWriter, value: number): void {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(value);
  writer.u8(MODULE_TAG.double);
  writer.append(bytes);
}

/** The caller appends the bytes. */
export function beginString(writer: ByteWriter, bytes: number): void {
  writer.u8(MODULE_TAG.string);
  writeUint64(writer, BigInt(bytes));
}

/** Throws unless `encoding` lies between `first` and `last`. */
export function expectEncoding(noun: string, encoding: number, first: number, last: number): void {
  if (encoding < first || encoding > last)
    throw new RdbError("unsupported", `the ${noun} has the encoding ${encoding}, which is not supported`);
}

/** Redis has higher limits, so such a value is no sign of a damaged file. */
export function unsupportedParameters(noun: string): never {
  throw new RdbError("unsupported", `the parameters of the ${noun} are invalid, or exceed the limits`);
}
