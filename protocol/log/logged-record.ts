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
  /** For a part of a transaction across groups: the log time of its commit, which all parts share. */
  readonly commitMs?: number | undefined;
}

/** A record with this revision holds the commit time of the next one, and has no mutations. */
const COMMIT_TIME = 0;

export function encodeLoggedRecord(writer: ByteWriter, record: LoggedRecord): void {
  const { index, commitMs } = record;
  if (commitMs !== undefined)
    encodeLoggedRecord(writer, { index, timeMs: commitMs, revision: COMMIT_TIME, mutations: [] });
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
  let commitMs: number | undefined;
  while (reader.remaining > 0) {
    if (reader.arrayHeader() !== -1) reader.refuse("a record in an array of definite length");
    const mutations: Mutation[] = [];
    const record = { index: reader.uint(), timeMs: reader.uint(), revision: reader.uint(), mutations };
    while (!reader.atBreak()) mutations.push(decodeMutation(reader));
    if (record.revision !== COMMIT_TIME)
      records.push(commitMs === undefined ? record : { ...record, commitMs });
    commitMs = record.revision === COMMIT_TIME ? record.timeMs : undefined;
  }
  return records;
}
