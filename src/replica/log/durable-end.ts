/**
 * A note, outside of the Raft log, of how far the log is durable (`docs/internals/formats/raft-log.md`).
 *
 * Each record of the log confirms that the records before it were durable. Nothing confirms the last one. If
 * it is damaged, it looks like an unfinished write, and recovery would cut it off with the writes
 * acknowledged through it. Recovery never cuts what this note covers.
 *
 * The file holds two notes, in different disk blocks, written in turn. A crash can spoil only the one being
 * written, and the other is a little older.
 */
import type { FileHandle, FileSystem } from "../../env/env.ts";
import { xxh64 } from "../../lib/hash.ts";
import { readBigU64, readU64, writeBigU64, writeU64 } from "../../storage/encoding.ts";
import { LogDamageError } from "./log-errors.ts";

const NAME = "end";
const MAGIC = "FLOTREND";
const PLACE_BYTES = 4096;
const NOTE_BYTES = 40;
/** Offsets in a note. The magic is at 0. */
const COUNT = 8;
const NUMBER = 16;
const OFFSET = 24;
const CHECKSUM = 32;

/** The log is durable up to this offset in this segment. Earlier segments are durable as a whole. */
export interface EndOfLog {
  readonly number: number;
  readonly offset: number;
}

export class DurableEnd implements EndOfLog {
  number = 0;
  offset = 0;
  readonly #file: FileHandle;
  /** The number of notes written so far. Its parity is the place of the newest note. */
  #count = 0;
  #isNoting = false;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /**
   * Reads the note in a log's directory, or creates it for a new log. Throws `LogDamageError` if a log has no
   * readable note.
   */
  static open(fs: FileSystem, directory: string, hasSegments: boolean): DurableEnd {
    const path = `${directory}/${NAME}`;
    const isThere = fs.exists(path);
    if (!isThere && hasSegments) throw damaged(path, "the file is missing");
    const noted = new DurableEnd(fs.open(path, isThere ? "write" : "create"));
    const isRead = isThere && noted.#read();
    if (isRead) return noted;
    // A file without a note is left of a crash during its creation: there is no segment yet.
    if (hasSegments) throw damaged(path, "neither of its two notes has the right checksum");
    noted.#file.write(new Uint8Array(2 * PLACE_BYTES), 0, 2 * PLACE_BYTES, 0);
    noted.#write(noted);
    noted.#file.syncNow();
    noted.#wrote(noted);
    fs.syncDirectorySync(directory);
    return noted;
  }

  /** Whether the log is durable beyond the note. */
  isBehind(end: EndOfLog): boolean {
    return end.number > this.number || (end.number === this.number && end.offset > this.offset);
  }

  /**
   * Notes that the log is durable up to `end`. Does nothing while another note is being written. Rejects with
   * `FileError`.
   */
  async note(end: EndOfLog): Promise<void> {
    if (this.#isNoting || !this.isBehind(end)) return;
    this.#isNoting = true;
    try {
      this.#write(end);
      await this.#file.sync();
      this.#wrote(end);
    } finally {
      this.#isNoting = false;
    }
  }

  /** The same, synchronously. Throws `FileError`. */
  noteNow(end: EndOfLog): void {
    if (this.#isNoting || !this.isBehind(end)) return;
    this.#write(end);
    this.#file.syncNow();
    this.#wrote(end);
  }

  close(): void {
    this.#file.close();
  }

  #read(): boolean {
    const bytes = new Uint8Array(2 * PLACE_BYTES);
    const length = this.#file.read(bytes, 0, bytes.length, 0);
    let isFound = false;
    for (const place of [0, 1]) {
      const start = place * PLACE_BYTES;
      if (start + NOTE_BYTES > length || !isWhole(bytes, start, place)) continue;
      const count = readU64(bytes, start + COUNT);
      if (isFound && count < this.#count) continue;
      isFound = true;
      this.#count = count;
      this.number = readU64(bytes, start + NUMBER);
      this.offset = readU64(bytes, start + OFFSET);
    }
    return isFound;
  }

  #write({ number, offset }: EndOfLog): void {
    const count = this.#count + 1;
    const place = count % 2;
    const bytes = new Uint8Array(NOTE_BYTES);
    bytes.set(new TextEncoder().encode(MAGIC));
    writeU64(bytes, COUNT, count);
    writeU64(bytes, NUMBER, number);
    writeU64(bytes, OFFSET, offset);
    writeBigU64(bytes, CHECKSUM, xxh64(bytes.subarray(0, CHECKSUM), BigInt(place)));
    this.#file.write(bytes, 0, NOTE_BYTES, place * PLACE_BYTES);
  }

  /**
   * The last note is durable. If its sync fails instead, the next note goes to the same place, and the other
   * one stays whole.
   */
  #wrote({ number, offset }: EndOfLog): void {
    this.#count++;
    this.number = number;
    this.offset = offset;
  }
}

function isWhole(bytes: Uint8Array, start: number, place: number): boolean {
  const magic = new TextDecoder("latin1").decode(bytes.subarray(start, start + COUNT));
  if (magic !== MAGIC) return false;
  const expected = xxh64(bytes.subarray(start, start + CHECKSUM), BigInt(place));
  return readBigU64(bytes, start + CHECKSUM) === expected;
}

function damaged(path: string, what: string): LogDamageError {
  return new LogDamageError(`cannot read the Raft log: ${path}, offset 0: ${what}`);
}
