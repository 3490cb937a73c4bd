/**
 * A record log: an append-only file of checksummed records. The write-ahead log, the manifest and the Raft
 * log use it. This file writes them, `record-reader.ts` reads them, and `record-format.ts` has the format.
 *
 * **Writing.** The caller fills a buffer with one or more records, calls `seal` for each, and `write` once
 * for all. `sync` makes everything written so far durable. A write that fails is cut off again, so that no
 * part of it can reappear later.
 *
 * **Faults.** After a failed sync the kernel takes the data for written, so a second sync would succeed
 * without writing it. The first failure is therefore final (`FAILED`).
 *
 * **Not here.** Records have no meaning at this level. There is no compression, and a record is never split
 * over two files: the owner of the log starts a new file when one is full.
 */
import type { FileHandle, FileSystem } from "../../env/env.ts";
import { assert } from "../../lib/assert.ts";
import { GrowingBytes } from "../encoding.ts";
import { StorageError } from "../storage-error.ts";
import {
  encodeLogHeader,
  LOG_FILE_BYTES_MAX,
  LOG_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  type RecordSalt,
  recordSalt,
  sealRecord,
} from "./record-format.ts";

/** Describes a new file. */
export interface NewRecordLog {
  readonly directory: string;
  readonly path: string;
  readonly magic: string;
  readonly number: number;
  readonly mark: number;
  /** A spare file to overwrite and rename; without it, a file is created. */
  readonly spare?: string | undefined;
}

/**
 * Appends records to a new file. One caller at a time: each `write` or `sync` must end before the next
 * begins. A `syncAhead` may run meanwhile.
 */
export class RecordLogWriter {
  readonly #handle: FileHandle;
  readonly #magic: string;
  readonly #salt: RecordSalt;
  /** The file's number, as in its name. */
  readonly number: number;
  /** Length that was allocated before the first record; 0 if the file grows with its records. */
  readonly allocatedBytes: number;
  #size = LOG_HEADER_BYTES;
  #durable = LOG_HEADER_BYTES;
  /** A running or failed `syncAhead`. */
  #syncingAhead: Promise<void> | undefined;

  private constructor(handle: FileHandle, magic: string, number: number, allocatedBytes: number) {
    this.#handle = handle;
    this.#magic = magic;
    this.#salt = recordSalt(number);
    this.number = number;
    this.allocatedBytes = allocatedBytes;
  }

  /**
   * Creates the file, or overwrites the spare one, and makes it durable with its directory entry. Throws
   * `FileError` (then neither the file nor the spare exists) or `FAILED` if a sync failed.
   */
  static async create(fs: FileSystem, file: NewRecordLog): Promise<RecordLogWriter> {
    const { directory, path, magic, number, spare } = file;
    // The rename that made this file a spare must be durable, so that the new content never appears under the
    // old name.
    if (spare !== undefined) await syncOrFail(fs.syncDirectory(directory), directory);
    let name = spare ?? path;
    const handle = openNew(fs, name, spare !== undefined);
    try {
      const allocatedBytes = handle.size();
      handle.write(encodeLogHeader(magic, number, file.mark), 0, LOG_HEADER_BYTES, 0);
      await syncOrFail(handle.sync(), name);
      if (spare !== undefined) fs.rename(spare, path);
      name = path;
      handle.path = path;
      await syncOrFail(fs.syncDirectory(directory), directory);
      return new RecordLogWriter(handle, magic, number, allocatedBytes);
    } catch (error) {
      handle.close();
      removeQuietly(fs, name);
      throw error;
    }
  }

  get path(): string {
    return this.#handle.path;
  }

  /** Where the records end, as a file offset. */
  get size(): number {
    return this.#size;
  }

  /** Where the unsynced part begins, as a file offset. */
  get durable(): number {
    return this.#durable;
  }

  /** Whether everything written is durable. */
  get isDurable(): boolean {
    return this.#durable === this.#size;
  }

  /** The file's length on disk, as far as this writer knows. */
  get fileBytes(): number {
    return Math.max(this.#size, this.allocatedBytes);
  }

  /** Durably changes the mark of a file without records. Throws `FileError` or `FAILED`. */
  async setMark(mark: number): Promise<void> {
    assert(this.#size === LOG_HEADER_BYTES, `${this.path}: the mark is set before there are records`);
    this.#handle.write(encodeLogHeader(this.#magic, this.number, mark), 0, LOG_HEADER_BYTES, 0);
    await syncOrFail(this.#handle.sync(), this.path);
  }

  /**
   * Writes the sealed records in `bytes[0, end)` with one call. If that fails, the file is cut back to its
   * earlier length, so that no part of a refused write can reappear later.
   */
  write(bytes: Uint8Array, end: number): void {
    assert(this.#size + end <= LOG_FILE_BYTES_MAX, `${this.path}: ${this.#size + end} bytes are too many`);
    try {
      this.#handle.write(bytes, 0, end, this.#size);
    } catch (error) {
      this.#handle.truncate(this.#size);
      throw error;
    }
    this.#size += end;
  }

  /**
   * Fills in the header of the record in `bytes[start, end)`. `write` must write it together with all of
   * `bytes` before it.
   */
  seal(bytes: Uint8Array, start: number, end: number, type: number): void {
    sealRecord(bytes, start, end, type, this.#size + start, this.#durable, this.#salt);
  }

  /** Makes everything written durable. Throws `FAILED`, which is final: it is unknown what is on the disk. */
  async sync(): Promise<void> {
    // If two syncs of a file overlap, only one may report a fault.
    if (this.#syncingAhead !== undefined) await this.#syncingAhead;
    await this.#sync();
  }

  /**
   * Syncs what is written so far while writing continues, so that the next `sync` has less to do. If this
   * fails, the next `sync` fails too. Returns `undefined` if one is already running.
   */
  syncAhead(): Promise<void> | undefined {
    if (this.#syncingAhead !== undefined) return undefined;
    const syncing = this.#sync().then(() => {
      this.#syncingAhead = undefined;
    });
    this.#syncingAhead = syncing;
    return syncing;
  }

  async #sync(): Promise<void> {
    const size = this.#size;
    await syncOrFail(this.#handle.sync(), this.path);
    this.#durable = size;
  }

  /** Settles when no `syncAhead` is running. Its own caller gets the error. */
  async settled(): Promise<void> {
    await this.#syncingAhead?.catch(() => {});
  }

  /** Frees the space allocated behind the last record. */
  trim(): void {
    if (this.allocatedBytes > this.#size) this.#handle.truncate(this.#size);
  }

  close(): void {
    this.#handle.close();
  }
}

/**
 * Creates a file, or opens a spare one. A spare that can't be opened is removed: its user has forgotten it.
 */
export function openNew(fs: FileSystem, name: string, isSpare: boolean): FileHandle {
  if (!isSpare) return fs.open(name, "create");
  try {
    return fs.open(name, "write");
  } catch (error) {
    removeQuietly(fs, name);
    throw error;
  }
}

/**
 * Waits for a sync. After a failed one the kernel marks the pages clean, so a second sync would succeed
 * without writing them. The error is therefore `FAILED`, and there is no second try.
 */
export async function syncOrFail(sync: Promise<void>, path: string): Promise<void> {
  try {
    await sync;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new StorageError("FAILED", `cannot sync ${path}: ${reason}`, { cause: error });
  }
}

/**
 * Removes the leftovers of a failed attempt. An error here is ignored, since the caller reports the first
 * one.
 */
export function removeQuietly(fs: FileSystem, path: string): void {
  try {
    fs.remove(path);
  } catch {
    // The file is removed when the directory is opened the next time.
  }
}

const REWRITE_BYTES = 1024 * 1024;

/**
 * Cuts the file at `end`, and makes the rest durable. Bytes from `durableOffset` on may exist only in the
 * page cache, and after a failed sync the system takes them for written. So they are written again. Throws
 * `FileError`.
 */
export function settleTail(handle: FileHandle, durableOffset: number, end: number): void {
  if (end < handle.size()) handle.truncate(end);
  const bytes = new Uint8Array(Math.min(REWRITE_BYTES, Math.max(0, end - durableOffset)));
  for (let at = durableOffset; at < end; at += bytes.length) {
    const length = handle.read(bytes, 0, Math.min(bytes.length, end - at), at);
    handle.write(bytes, 0, length, at);
  }
  handle.syncNow();
}

/** A buffer for one record: space for the header, then the payload. */
export function newRecord(): GrowingBytes {
  const out = new GrowingBytes(1024);
  out.length = RECORD_HEADER_BYTES;
  return out;
}
