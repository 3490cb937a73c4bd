/**
 * Reads a file of records, and continues behind damage: for the tools that verify, dump and repair. The
 * engine's own reader stops there.
 */
import type { FileSystem } from "../../env/env.ts";
import { RecordReader } from "../log/record-reader.ts";
import { StorageError } from "../storage-error.ts";

export type LogPart =
  | {
      readonly kind: "header";
      /** The header's mark. Its meaning depends on the kind of log. */
      readonly mark: number;
    }
  | {
      readonly kind: "record";
      readonly type: number;
      readonly offset: number;
      /** Borrowed until the next part. */
      readonly payload: Uint8Array;
      readonly durable: number;
    }
  | LogDamage;

/** A stretch that is not a valid record. */
export interface LogDamage {
  readonly kind: "damage";
  readonly offset: number;
  /** Where the next record begins, or the file ends. */
  readonly end: number;
  readonly what: string;
  /**
   * No later record shows that this was durable: it is the end of an unfinished write, or comes from before
   * the file was reused.
   */
  readonly isTail: boolean;
}

/** Reads the log `number` at `path`. Throws `FileError`, and `NEWER` for a newer format version. */
export function* surveyLog(
  fs: FileSystem,
  path: string,
  magic: string,
  number: number,
): Generator<LogPart, void, void> {
  let reader: RecordReader;
  try {
    reader = new RecordReader(fs, path, magic, number);
  } catch (error) {
    if (!(error instanceof StorageError) || error.damage === undefined) throw error;
    yield {
      kind: "damage",
      offset: error.damage.offset,
      end: error.damage.offset,
      what: error.damage.what,
      isTail: false,
    };
    return;
  }
  try {
    if (reader.headerFault === undefined) yield { kind: "header", mark: reader.mark };
    for (;;) {
      while (reader.next()) {
        const payload = reader.bytes.subarray(reader.start, reader.end);
        yield {
          kind: "record",
          type: reader.type,
          offset: reader.offset,
          payload,
          durable: reader.durableOffset,
        };
      }
      const { fault } = reader;
      if (fault === undefined) return;
      const offset = reader.tail;
      const isTail = reader.findWitness(offset, offset) === undefined;
      const next = reader.findWitness(offset, -1);
      yield { kind: "damage", offset, end: next ?? reader.size, what: fault, isTail };
      if (next === undefined) return;
      reader.tail = next;
    }
  } finally {
    reader.close();
  }
}
