/**
 * The write-ahead log: makes batches durable before they are in a table (`docs/internals/formats/wal.md` is
 * the reference).
 *
 * **Group commit.** Batches that arrive in one turn of the event loop, or during a sync, share one write and
 * one fdatasync. A group is one record, so it is atomic. Its batches are applied in order once the record is
 * written, and also synced if one of its writers asked for that.
 *
 * **Unsynced groups** are written at the end of the current microtasks, so that a writer that awaits each
 * write does not wait for a turn of the event loop every time. After some groups one turn passes, so that
 * other work is not starved. Unlogged batches are in groups of their own, and are applied in call order.
 *
 * **Recovery.** Records are numbered without gaps. The manifest says up to which number they are in tables;
 * the rest is replayed when the store opens. A new file begins only when the old one is durable, so only the
 * last file can have a torn tail.
 */
import type { Env } from "../../env/env.ts";
import { GrowingBytes } from "../encoding.ts";
import { BATCH_HEADER_BYTES, type EncodedBatch, writeBatchHeader } from "../write-batch.ts";
import { RECORD_HEADER_BYTES } from "./record-format.ts";
import { newRecord, type RecordLogWriter } from "./record-log.ts";
import { WalFiles, type WalOptions } from "./wal-files.ts";
import { RECORD_BATCH, RECORD_END, type RecoveredWal } from "./wal-recovery.ts";

/** What the log needs of the engine. */
export interface WalHost {
  newFileNumber(): number;
  /** Applies the encoded operations `bytes[start, end)` to the memtable. */
  apply(bytes: Uint8Array, start: number, end: number, count: number): void;
  /** A group has been applied, and `lastRecord` includes it. */
  applied(): void;
  /** Settles when the next group may be written; `undefined`: now. */
  ready(): Promise<void> | undefined;
  /**
   * Called when a write failed; returns the error for its writers. After a permanent fault the log is not
   * written again.
   */
  failed(error: unknown): Error;
}

/** A group that has reached this length takes no more batches, in bytes. */
export const GROUP_BYTES_MAX = 16 * 1024 * 1024;
/** A group's buffer that has grown beyond this is not reused. */
const KEPT_BUFFER_BYTES_MAX = 1024 * 1024;
/** Limits for the groups, and bytes, written without a turn of the event loop. */
const GROUPS_PER_TURN = 64;
const BYTES_PER_TURN = 64 * 1024;
/** Where the operations begin in a group's buffer. */
const OPERATIONS = RECORD_HEADER_BYTES + BATCH_HEADER_BYTES;

/** Batches that are written together as one record, and the promise that their writers share. */
class Group {
  /** The record: space for its header and the batch's, then the operations. */
  readonly record: GrowingBytes;
  /** Number of operations. */
  count = 0;
  sync = false;
  /** False: the group is only applied to the memtable. */
  readonly logged: boolean;
  readonly done: Promise<void>;
  resolve!: () => void;
  reject!: (error: Error) => void;

  constructor(record: GrowingBytes, logged: boolean) {
    this.record = record;
    this.logged = logged;
    record.length = OPERATIONS;
    this.done = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

export class Wal {
  readonly #clock: Env["clock"];
  readonly #host: WalHost;
  readonly #files: WalFiles;
  #lastRecord: number;
  /** Groups that wait to be written, oldest first. The last one takes more batches. */
  readonly #waiting: Group[] = [];
  /** The group that is being written, or the last one that was. */
  #writing: Group | undefined;
  /** A buffer for the next group. */
  #buffer: GrowingBytes | undefined;
  /** A run is scheduled; a run is in progress. */
  #scheduled = false;
  #busy = false;
  /** The current run, if it had to wait for something. */
  #running: Promise<void> | undefined;
  #groupsThisTurn = 0;
  #bytesThisTurn = 0;

  /** `recovered`: what `replayWal` has applied. The first write creates a file. */
  constructor(
    env: Pick<Env, "fs" | "clock" | "background">,
    directory: string,
    options: WalOptions,
    recovered: RecoveredWal,
    host: WalHost,
  ) {
    this.#clock = env.clock;
    this.#host = host;
    this.#lastRecord = recovered.lastRecord;
    this.#files = new WalFiles(
      env,
      directory,
      options,
      recovered.files,
      () => host.newFileNumber(),
      (error) => host.failed(error),
    );
  }

  /** The number of the last record whose batch is in the memtable or in tables. */
  get lastRecord(): number {
    return this.#lastRecord;
  }

  /** Settles with the last write that was begun; `undefined`: none is pending. */
  get lastBegun(): Promise<void> | undefined {
    return (this.#waiting.at(-1) ?? this.#writing)?.done;
  }

  /** Bytes of all log files, up to their last records. */
  get bytes(): number {
    return this.#files.bytes;
  }

  /** Bytes of the spare files. */
  get spareBytes(): number {
    return this.#files.spareBytes;
  }

  /**
   * Logs a batch and applies it. Resolves when it is visible and, with `sync`, durable. Copies the batch
   * before it returns. Rejects with the error of `WalHost.failed`. A batch that was refused on a full disk
   * leaves nothing behind. Without `logged`, the batch is only applied, after all earlier ones.
   */
  write(batch: EncodedBatch, sync: boolean, logged = true): Promise<void> {
    if (batch.count === 0) return Promise.resolve();
    const group = this.#groupFor(batch.byteLength, logged);
    group.record.append(batch.bytes, BATCH_HEADER_BYTES, batch.byteLength);
    group.count += batch.count;
    if (sync && logged) group.sync = true;
    if (!this.#scheduled && !this.#busy) this.#schedule(group.sync);
    return group.done;
  }

  /** Releases the files whose records are all in tables. Never throws. */
  removeFlushed(flushedRecord: number): void {
    this.#files.removeFlushed(flushedRecord);
  }

  /** Removes the spare files to free space. Never throws. */
  dropSpares(): void {
    this.#files.dropSpares();
  }

  /** Waits for pending writes, and makes the whole log durable. Throws `FAILED`. */
  async close(): Promise<void> {
    await this.#settled();
    await this.#files.close(async (log) => {
      await log.sync();
      await writeEnd(log);
    });
  }

  /** Closes the files as they are once nothing is running: after a failure, nothing more can be saved. */
  async abandon(): Promise<void> {
    await this.#settled();
    await this.#files.abandon();
  }

  /** Settles when no write is pending. */
  async #settled(): Promise<void> {
    while (this.#scheduled || this.#busy) {
      await (this.#running ?? new Promise<void>((resolve) => this.#clock.endOfTurn(resolve)));
    }
  }

  #groupFor(bytes: number, logged: boolean): Group {
    const last = this.#waiting.at(-1);
    if (last?.logged === logged && last.record.length + bytes <= GROUP_BYTES_MAX) return last;
    const group = new Group(this.#buffer ?? new GrowingBytes(16 * 1024), logged);
    this.#buffer = undefined;
    this.#waiting.push(group);
    return group;
  }

  #schedule(sync: boolean): void {
    this.#scheduled = true;
    if (!sync && this.#groupsThisTurn < GROUPS_PER_TURN && this.#bytesThisTurn < BYTES_PER_TURN) {
      queueMicrotask(this.#start);
    } else {
      this.#groupsThisTurn = 0;
      this.#bytesThisTurn = 0;
      this.#clock.endOfTurn(this.#start);
    }
  }

  readonly #start = (): void => {
    this.#scheduled = false;
    this.#busy = true;
    const running = this.#commitWaiting();
    // A run that never had to wait has ended by now.
    if (this.#busy) this.#running = running;
  };

  /** Writes groups until none waits. */
  async #commitWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      const group = this.#waiting[0]!;
      try {
        // Until the log may be written, more batches join the group.
        const ready = this.#host.ready();
        if (ready !== undefined) await ready;
        this.#waiting.shift();
        this.#writing = group;
        if (group.logged) {
          const log =
            this.#files.withRoomFor(group.record.length) ?? (await this.#files.begin(this.#lastRecord));
          this.#write(group, log);
          if (group.sync) await log.sync();
        }
        this.#apply(group);
        if (group.logged) this.#files.lookAhead(group.sync);
        group.resolve();
      } catch (error) {
        if (this.#waiting[0] === group) this.#waiting.shift();
        group.reject(this.#host.failed(error));
      }
      if (group.record.bytes.length <= KEPT_BUFFER_BYTES_MAX) this.#buffer = group.record;
    }
    this.#busy = false;
    this.#running = undefined;
    this.#writing = undefined;
  }

  #write({ record, count }: Group, log: RecordLogWriter): void {
    const { bytes, length } = record;
    writeBatchHeader(bytes, RECORD_HEADER_BYTES, this.#lastRecord + 1, count);
    log.seal(bytes, 0, length, RECORD_BATCH);
    log.write(bytes, length);
  }

  #apply({ record, count, logged }: Group): void {
    this.#groupsThisTurn++;
    this.#bytesThisTurn += record.length;
    this.#host.apply(record.bytes, OPERATIONS, record.length, count);
    if (logged) this.#lastRecord++;
    this.#host.applied();
  }
}

/** Ends a durable log with a record that proves it complete, and frees the space allocated behind it. */
async function writeEnd(log: RecordLogWriter): Promise<void> {
  try {
    const end = newRecord();
    log.seal(end.bytes, 0, end.length, RECORD_END);
    log.write(end.bytes, end.length);
    await log.sync();
    log.trim();
  } catch {
    // A full disk, or worse. But everything before this record is already synced.
  }
}
