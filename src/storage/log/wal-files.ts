/**
 * The files of the write-ahead log: the current one, the next one, and old ones with records that are not in
 * tables yet. An old file becomes a spare once all its records are in tables.
 *
 * The next file is prepared while the current one fills. It already has its durable name, and mark 0 says
 * that it has not begun. The current file is synced piece by piece as it grows, so that little is left to
 * sync at its end. When it is full and durable, the next file's mark is set to the next record's number. A
 * begun file therefore proves that the one before is complete, and says where the log continues.
 */
import type { Env } from "../../env/env.ts";
import { assert } from "../../lib/assert.ts";
import { filePath } from "../files/file-names.ts";
import { isOutOfDescriptors, isShortage } from "../storage-error.ts";
import { LOG_FILE_BYTES_MAX, LOG_HEADER_BYTES } from "./record-format.ts";
import { RecordLogWriter, removeQuietly, syncOrFail } from "./record-log.ts";
import { SpareFiles } from "./spare-files.ts";
import { moveAnchor } from "./wal-anchor.ts";

export const WAL_MAGIC = "FLOTWAL1";

/** A log file that is no longer written to. */
export interface WalFile {
  readonly number: number;
  /** The number of its last record. Without records: one less than the number of its first would be. */
  readonly lastRecord: number;
  /** Where its records end, and the length of the file. */
  readonly bytes: number;
  readonly fileBytes: number;
}

export interface WalOptions {
  /** A file ends before the record that would make it longer, in bytes. */
  readonly fileBytes: number;
  /** How many files are kept for reuse. */
  readonly spareFiles: number;
  /** Whether the newest file has an anchor (`wal-anchor.ts`). */
  readonly isAnchored?: boolean;
}

/** Once this part of a file is synced, the log is in regular use, and a spare file is worth allocating. */
const SPARE_FROM = 1 / 32;
/** Once this part of a file is written, the next one is prepared. */
const NEXT_FROM = 1 / 2;
/**
 * Once this part of a file is unsynced, a background sync starts. Otherwise a file of unsynced writes would
 * be synced all at once at its end, and every writer would wait.
 */
const SYNC_AHEAD_FROM = 1 / 8;

export class WalFiles {
  readonly #env: Pick<Env, "fs" | "background">;
  readonly #directory: string;
  readonly #options: WalOptions;
  readonly #newFileNumber: () => number;
  readonly #failed: (error: unknown) => void;
  readonly #spares: SpareFiles;
  #old: WalFile[];
  #current: RecordLogWriter | undefined;
  #next: RecordLogWriter | undefined;
  #preparing: Promise<void> | undefined;

  /** `old`: the files that recovery found. `failed` gets permanent disk faults of background work. */
  constructor(
    env: Pick<Env, "fs" | "background">,
    directory: string,
    options: WalOptions,
    old: readonly WalFile[],
    newFileNumber: () => number,
    failed: (error: unknown) => void,
  ) {
    this.#env = env;
    this.#directory = directory;
    this.#options = options;
    this.#old = [...old];
    this.#newFileNumber = newFileNumber;
    this.#failed = failed;
    this.#spares = new SpareFiles(env, directory, { fileBytes: options.fileBytes, max: options.spareFiles });
  }

  /** Bytes of all log files, up to their last records. */
  get bytes(): number {
    let bytes = this.#current?.size ?? 0;
    for (const file of this.#old) bytes += file.bytes;
    return bytes;
  }

  /** Bytes of the spare files. */
  get spareBytes(): number {
    return this.#spares.bytes;
  }

  /** The current file, if `more` bytes should be written to it. */
  withRoomFor(more: number): RecordLogWriter | undefined {
    const log = this.#current;
    if (log === undefined) return undefined;
    if (log.size === LOG_HEADER_BYTES) return log;
    if (log.size + more > this.#options.fileBytes) return undefined;
    // A file that is synced often is left for an allocated one as soon as there is one.
    return log.allocatedBytes === 0 && log.isDurable && this.#spares.isReady ? undefined : log;
  }

  /**
   * Syncs the current file and begins the next one, with the record after `lastRecord`. Returns the current
   * one if no more files can be opened. Throws as `RecordLogWriter.create` does.
   */
  async begin(lastRecord: number): Promise<RecordLogWriter> {
    const old = this.#current;
    if (old !== undefined && !old.isDurable) await old.sync();
    await this.#preparing;
    let log = this.#next;
    if (log !== undefined) {
      await log.setMark(lastRecord + 1);
    } else {
      try {
        log = await this.#create(lastRecord + 1);
      } catch (error) {
        // A file may be longer than it should. Writers must not wait until the process can open files again.
        if (!isOutOfDescriptors(error) || old === undefined || old.size > LOG_FILE_BYTES_MAX / 2) throw error;
        return old;
      }
    }
    if (this.#options.isAnchored) {
      // A failure is final, because the old file must not continue. `abandon` then closes the new one.
      this.#next = log;
      await syncOrFail(
        moveAnchor(this.#env.fs, this.#directory, this.#anchored?.number, log.number),
        log.path,
      );
    }
    this.#next = undefined;
    this.#current = log;
    if (old !== undefined) {
      old.close();
      const { number, size, fileBytes } = old;
      this.#old.push({ number, lastRecord, bytes: size, fileBytes });
    }
    return log;
  }

  /** Prepares what will be needed soon. Called after each write. */
  lookAhead(synced: boolean): void {
    const log = this.#current;
    assert(log !== undefined, "the log looks ahead from a file");
    const { fileBytes, spareFiles } = this.#options;
    if (synced && log.size > fileBytes * SPARE_FROM) this.#spares.want(log.number);
    if (log.size - log.durable > fileBytes * SYNC_AHEAD_FROM) this.#syncAhead(log);
    if (
      spareFiles > 0 &&
      log.size > fileBytes * NEXT_FROM &&
      this.#next === undefined &&
      this.#preparing === undefined
    ) {
      this.#preparing = this.#prepare();
    }
  }

  /** Releases the files whose records are all in tables. Never throws. */
  removeFlushed(flushedRecord: number): void {
    const kept: WalFile[] = [];
    for (const file of this.#old) {
      if (file.lastRecord > flushedRecord || file === this.#anchored) kept.push(file);
      else this.#spares.offer(filePath(this.#directory, file.number, "wal"), file.fileBytes);
    }
    this.#old = kept;
  }

  /** Removes the spare files, because their space is needed. Never throws. */
  dropSpares(): void {
    this.#spares.drop();
  }

  /**
   * Closes the files, after `last` has written the end of the log. Removes the prepared file and the spares.
   */
  async close(last: (log: RecordLogWriter) => Promise<void>): Promise<void> {
    await this.#preparing;
    const log = this.#current;
    if (log !== undefined) await last(log);
    const next = this.#next;
    await this.abandon();
    if (next !== undefined) removeQuietly(this.#env.fs, next.path);
  }

  /** Closes the files as they are, and removes the spares. Nothing else may be running. */
  async abandon(): Promise<void> {
    await this.#preparing;
    await this.#current?.settled();
    this.#current?.close();
    this.#current = undefined;
    this.#next?.close();
    this.#next = undefined;
    await this.#spares.close();
  }

  get #anchored(): { readonly number: number } | undefined {
    return this.#options.isAnchored ? (this.#current ?? this.#old.at(-1)) : undefined;
  }

  #syncAhead(log: RecordLogWriter): void {
    log.syncAhead()?.catch((error: unknown) => this.#failed(error));
  }

  async #prepare(): Promise<void> {
    try {
      this.#next = await this.#create(0);
    } catch (error) {
      // A full disk may have space again when the file is needed. If not, the writer that needs it gets the
      // error.
      if (!isShortage(error)) this.#failed(error);
    } finally {
      this.#preparing = undefined;
    }
  }

  #create(mark: number): Promise<RecordLogWriter> {
    const number = this.#newFileNumber();
    const path = filePath(this.#directory, number, "wal");
    return RecordLogWriter.create(this.#env.fs, {
      directory: this.#directory,
      path,
      magic: WAL_MAGIC,
      number,
      mark,
      spare: this.#spares.take(),
    });
  }
}
