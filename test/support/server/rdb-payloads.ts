/** DUMP payloads that tests make by hand. */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { withFooter } from "../../../src/redis/rdb/dump-payload.ts";
import { writeCount, writeString } from "../../../src/redis/rdb/primitives.ts";

/** A number is a byte, and text or an array is a string of RDB. Lists are flattened. */
export type PayloadPart = number | string | Uint8Array | readonly PayloadPart[];

export function payloadOf(...parts: readonly PayloadPart[]): Uint8Array {
  const write = (writer: ByteWriter, part: PayloadPart): void => {
    if (typeof part === "number") writer.u8(part);
    else if (typeof part === "string" || part instanceof Uint8Array) writeString(writer, Buffer.from(part));
    else for (const inner of part) write(writer, inner);
  };
  return withFooter((writer) => write(writer, parts));
}

export function countPart(count: number): number[] {
  const writer = new ByteWriter(8);
  writeCount(writer, count);
  return [...writer.view()];
}

/** A valid string of slightly more than `length` equal bytes, compressed as far as LZF allows. */
export function compressedRun(length: number): PayloadPart {
  const references = Math.ceil(length / 264);
  const packed = [0, 0x61, ...Array.from({ length: references }, () => [0xe0, 0xff, 0]).flat()];
  return [0xc3, countPart(packed.length), countPart(1 + references * 264), packed];
}

/** The id of the module type ReJSON-RL, as in a file that Redis has written. */
export function documentId(encoding: number): number[] {
  return [0x81, 0x45, 0xe2, 0x52, 0x38, 0xdf, 0x91, 0x2c, encoding];
}
