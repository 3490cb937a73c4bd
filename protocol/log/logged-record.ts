/** The records of a log as the change feed sends them to a backup. */
import { type ByteWriter, CborReader } from "../cbor.ts";
import { decodeMutation, encodeMutation, type Mutation } from "./mutations.ts";

/** The mutations of one transaction. */
export interface LoggedRecord {
  readonly index: number;
  /** The time in the entry. It counts as that of the previous entry if it is earlier. */
  readonly timeMs: number;
  readonly revision: number;
  readonly mutations: readonly Mutation[];
}

export function encodeLoggedRecord(writer: ByteWriter, record: LoggedRecord): void {
  writer.beginArray();
  writer.uint(record.index);
  writer.uint(record.timeMs);
  writer.uint(record.revision);
  for (const mutation of record.mutations) encodeMutation(writer, mutation);
  writer.endArray();
}

/** Byte strings may be views of `body`. Throws `ProtocolError`. */
export function decodeLoggedRecords(body: Uint8Array): LoggedRecord[] {
  const reader = new CborReader(body);
  const records: LoggedRecord[] = [];
  while (reader.remaining > 0) {
    if (reader.arrayHeader() !== -1) reader.refuse("a record in an array of definite length");
    const mutations: Mutation[] = [];
    records.push({ index: reader.uint(), timeMs: reader.uint(), revision: reader.uint(), mutations });
    while (!reader.atBreak()) mutations.push(decodeMutation(reader));
  }
  return records;
}
