/**
 * The commands of a call as bytes: a CBOR sequence with an array of byte strings for each command, its name
 * first.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";

export function appendCommand(writer: ByteWriter, args: readonly Uint8Array[]): void {
  writer.arrayHeader(args.length);
  for (const argument of args) writer.bytes(argument);
}

/** The next command, whose arguments are views; `undefined` at the end. */
export function nextCommand(reader: CborReader): readonly Uint8Array[] | undefined {
  if (reader.remaining === 0) return undefined;
  const args: Uint8Array[] = [];
  for (let left = reader.arrayHeader(); left > 0; left--) args.push(reader.bytes());
  return args;
}
