/**
 * Reads the batches of a damaged or incomplete log. By default it stops at the first damage, so the store is
 * as it was at one moment. Optionally it continues behind the damage; then the lost batches are missing, but
 * later ones are applied.
 */
import type { FileSystem } from "../../env/env.ts";
import { readU32, readU64 } from "../encoding.ts";
import { filePath } from "../files/file-names.ts";
import { lostWalFile } from "../log/wal-anchor.ts";
import { WAL_MAGIC } from "../log/wal-files.ts";
import { RECORD_BATCH, RECORD_END } from "../log/wal-recovery.ts";
import { assertBatch, BATCH_HEADER_BYTES } from "../write-batch.ts";
import { surveyLog } from "./log-survey.ts";
import { attempt } from "./table-survey.ts";

export interface LogSalvage {
  /**
   * Number of batches applied, and the number of the last one (without any: of the last record in tables).
   */
  readonly applied: number;
  readonly lastApplied: number;
  /** Missing records as `[first, last]`. `last` is undefined if the log ends in damage. */
  readonly gaps: readonly (readonly [first: number, last: number | undefined])[];
  /** Number of readable batches behind the first gap that were not applied. */
  readonly passedOver: number;
  /** The highest record number found. */
  readonly highest: number;
}

/** The encoded operations of a batch, borrowed until the next one. */
export interface SalvagedBatch {
  readonly operations: Uint8Array;
  readonly count: number;
}

/**
 * The batches above `flushedRecord` of the logs `numbers` (ascending), in order. Returns a summary. Throws
 * `FileError` and `NEWER`.
 */
export function* salvageLog(
  fs: FileSystem,
  directory: string,
  numbers: readonly number[],
  flushedRecord: number,
  afterDamage: boolean,
): Generator<SalvagedBatch, LogSalvage, void> {
  const gaps: [number, number | undefined][] = [];
  let applied = 0;
  let lastApplied = flushedRecord;
  let passedOver = 0;
  let highest = flushedRecord;
  let openDamage = false;
  for (const number of numbers) {
    for (const part of surveyLog(fs, filePath(directory, number, "wal"), WAL_MAGIC, number)) {
      if (part.kind === "header") {
        if (part.mark === 0) break;
        continue;
      }
      if (part.kind === "damage") {
        openDamage ||= !part.isTail;
        if (part.isTail) break;
        continue;
      }
      if (part.type === RECORD_END) break;
      const { payload } = part;
      const whole = attempt(() => {
        assertBatch(payload, 0, payload.length);
        return readU64(payload, 0);
      });
      if (!whole.ok || part.type !== RECORD_BATCH) {
        openDamage = true;
        continue;
      }
      const record = whole.value;
      openDamage = false;
      if (record <= highest) continue;
      if (record > highest + 1) gaps.push([highest + 1, record - 1]);
      highest = record;
      if (gaps.length > 0 && !afterDamage) {
        passedOver++;
        continue;
      }
      yield { operations: payload.subarray(BATCH_HEADER_BYTES), count: readU32(payload, 8) };
      applied++;
      lastApplied = record;
    }
  }
  if (openDamage || lostWalFile(fs, directory) !== undefined) gaps.push([highest + 1, undefined]);
  return { applied, lastApplied, gaps, passedOver, highest };
}
