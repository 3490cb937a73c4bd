/**
 * Reads a file of records one by one, through a window of 256 KiB, or of one record if that is longer.
 *
 * Reading ends at the first invalid record. That is either a torn tail or damage:
 *
 * - A torn tail is the end of a write that never became durable. Anything may be behind it, even records from
 *   before the file was reused.
 * - Damage means that a record was durable and is now invalid. Then nothing may be cut, because acknowledged
 *   data would be lost.
 *
 * Unsynced blocks reach the disk in any order, so valid records further on prove nothing by themselves. But a
 * later record may say that the invalid one was already durable when it was written. Such a record is a
 * witness of damage.
 */
import type { FileHandle, FileSystem } from "../../env/env.ts";
import { readU32 } from "../encoding.ts";
import { corrupt, newerFormat } from "../storage-error.ts";
import {
  checkLogHeader,
  faultOfRecord,
  faultOfRecordHeader,
  isWholeLogHeader,
  LOG_HEADER_BYTES,
  payloadLength,
  RECORD_DURABLE,
  RECORD_HEADER_BYTES,
  RECORD_LOG_VERSION,
  RECORD_POSITION,
  type RecordSalt,
  recordSalt,
  recordType,
} from "./record-format.ts";

/** Bytes of the file held in memory, unless a record is longer. */
const WINDOW_BYTES = 256 * 1024;

/** Makes the error for damaged bytes at an offset of a file. */
export type Damaged = (path: string, offset: number, what: string) => Error;

export class RecordReader {
  readonly path: string;
  /** What is wrong with an incomplete file header. The file then has no records. */
  readonly headerFault: string | undefined;
  /** The header's mark; 0 if the header is incomplete. */
  readonly mark: number;

  /** The record found by `next`: its type, its file offset, and its payload `bytes[start, end)`. */
  type = 0;
  offset = 0;
  start = 0;
  end = 0;
  /**
   * File offset where the valid records read so far end; 0 if the header is incomplete. To read on behind
   * damage, set it to the offset of the next record.
   */
  tail: number;
  /** The last record says that everything before this offset was durable when it was written. */
  durableOffset = 0;
  /** Why reading ended; `undefined` at the end of the file. */
  fault: string | undefined;

  readonly #handle: FileHandle;
  readonly #salt: RecordSalt;
  readonly #damaged: Damaged;
  #size: number;
  #window: Uint8Array;
  /** The file offset of the window's first byte, and the number of valid bytes in the window. */
  #base = 0;
  #filled = 0;

  /**
   * Opens the file with this number. Throws `FileError`, `NEWER`, and the error of `damaged` for a complete
   * header that does not belong to this file: that can't be a torn tail.
   */
  constructor(
    fs: Pick<FileSystem, "open">,
    path: string,
    magic: string,
    number: number,
    damaged: Damaged = corrupt,
  ) {
    this.path = path;
    this.#damaged = damaged;
    this.#salt = recordSalt(number);
    this.#handle = fs.open(path, "read");
    try {
      this.#size = this.#handle.size();
      this.#window = new Uint8Array(Math.min(WINDOW_BYTES, this.#size));
      const at = this.#load(0, Math.min(LOG_HEADER_BYTES, this.#size));
      const header = this.#window.subarray(at, at + LOG_HEADER_BYTES);
      if (isWholeLogHeader(header)) {
        const checked = checkLogHeader(header, magic, number);
        if (typeof checked !== "number") {
          const { offset, fault, newerVersion } = checked;
          if (newerVersion !== undefined) throw newerFormat(path, newerVersion, RECORD_LOG_VERSION);
          throw damaged(path, offset, fault);
        }
        this.headerFault = undefined;
        this.mark = checked;
        this.tail = LOG_HEADER_BYTES;
      } else {
        this.headerFault =
          this.#size < LOG_HEADER_BYTES
            ? `${this.#size} bytes are too few for a header`
            : "the header's checksum is wrong";
        this.mark = 0;
        this.tail = 0;
      }
    } catch (error) {
      this.#handle.close();
      throw error;
    }
  }

  /** Length of the file, or of the part that counts, in bytes. */
  get size(): number {
    return this.#size;
  }

  /** The window; `start` and `end` are places in it. Changes with `next`. */
  get bytes(): Uint8Array {
    return this.#window;
  }

  /** The file offset of `bytes[0]`. */
  get base(): number {
    return this.#base;
  }

  /** Ignores the file behind `size`. Throws if the file is shorter. */
  limit(size: number): void {
    if (size > this.#size) {
      throw this.#damaged(this.path, this.#size, `the file ends there, expected ${size} bytes`);
    }
    this.#size = size;
  }

  /**
   * Moves to the next record. Returns false if there is no valid one; `fault` says why, unless the file ends
   * there.
   */
  next(): boolean {
    if (this.headerFault !== undefined && this.tail === 0) {
      this.fault = this.headerFault;
      return false;
    }
    if (this.tail === this.#size) {
      this.fault = undefined;
      return false;
    }
    this.fault = this.#faultAt(this.tail);
    if (this.fault !== undefined) return false;
    const at = this.tail - this.#base;
    this.type = recordType(this.#window, at);
    this.durableOffset = readU32(this.#window, at + RECORD_DURABLE);
    this.offset = this.tail;
    this.start = at + RECORD_HEADER_BYTES;
    this.end = this.start + payloadLength(this.#window, at);
    this.tail += this.end - at;
    return true;
  }

  /** After the last record: throws unless the rest can be a torn tail, which it is without a witness. */
  refuseUnlessTorn(): void {
    if (this.fault === undefined) return;
    const witness = this.findWitness(this.tail, this.tail);
    if (witness === undefined) return;
    throw this.#damaged(
      this.path,
      this.tail,
      `${this.fault}; the record at ${witness} shows that this was durable, so it is damage and not a torn tail`,
    );
  }

  /**
   * After the last record: throws the error for a file that should continue there. `why` says how that is
   * known.
   */
  refuse(why: string): never {
    throw this.#damaged(this.path, this.tail, `${this.fault ?? "the file ends there"}; ${why}`);
  }

  /**
   * The offset of the first valid record behind `from` that says that more than `above` bytes were durable.
   */
  findWitness(from: number, above: number): number | undefined {
    let next = from + 1;
    while (next + RECORD_HEADER_BYTES <= this.#size) {
      this.#load(next, RECORD_HEADER_BYTES);
      const window = this.#window;
      const base = this.#base;
      const last = base + this.#filled - RECORD_HEADER_BYTES;
      // Compare the position first: it rules out nearly all other places cheaply.
      while (next <= last && readU32(window, next - base + RECORD_POSITION) !== next) next++;
      if (next > last) continue;
      const durable = readU32(window, next - base + RECORD_DURABLE);
      if (durable > above && this.#faultAt(next) === undefined) return next;
      next++;
    }
    return undefined;
  }

  close(): void {
    this.#handle.close();
  }

  /** What is wrong with the record at `position`. If nothing is, the whole record is in the window. */
  #faultAt(position: number): string | undefined {
    const rest = this.#size - position;
    if (rest < RECORD_HEADER_BYTES) return `${rest} bytes are too few for a record's header`;
    const header = this.#load(position, RECORD_HEADER_BYTES);
    const fault = faultOfRecordHeader(this.#window, header, position, this.#salt);
    if (fault !== undefined) return fault;
    const length = payloadLength(this.#window, header);
    if (length > rest - RECORD_HEADER_BYTES) return `a record of ${length} bytes does not fit into the file`;
    const start = this.#load(position, RECORD_HEADER_BYTES + length);
    return faultOfRecord(this.#window, start, start + RECORD_HEADER_BYTES + length, this.#salt);
  }

  /** Loads the file's bytes from `position` on into the window, and returns their place there. */
  #load(position: number, length: number): number {
    if (position >= this.#base && position + length <= this.#base + this.#filled)
      return position - this.#base;
    if (length > this.#window.length) this.#window = new Uint8Array(length);
    this.#base = position;
    this.#filled = this.#handle.read(
      this.#window,
      0,
      Math.min(this.#window.length, this.#size - position),
      position,
    );
    if (this.#filled < length)
      throw this.#damaged(this.path, position + this.#filled, "the file became shorter while it was read");
    return 0;
  }
}
