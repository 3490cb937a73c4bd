/**
 * Flushes sealed memtables to tables of level 0, oldest first, on the background thread. A memtable stays
 * readable until the manifest edit that names its table is durable. Only then are its log files released and
 * the callers of `flushed` notified.
 */
import type { Background } from "../../env/env.ts";
import { FLUSH_JOB } from "../background-jobs.ts";
import type { Catalog } from "../manifest/catalog.ts";
import { metaOf } from "../manifest/manifest.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { isShortage } from "../storage-error.ts";
import type { StoreHealth } from "../store-health.ts";
import type { TableOptions, WrittenTable } from "../table/table-writer.ts";
import type { FlushArgument } from "./flush-job.ts";

/** A memtable that takes no more writes (RocksDB: immutable memtable). */
export interface SealedMemtable {
  readonly seal: number;
  readonly memtable: Memtable;
  /** The sequence number of the memtable's last write, and the number of its last log record. */
  readonly lastSequence: number;
  readonly lastRecord: number;
}

export interface FlusherHost {
  readonly background: Background;
  readonly directory: string;
  readonly catalog: Catalog;
  readonly health: StoreHealth;
  readonly table: TableOptions;
  /** Sequence numbers of the snapshots, ascending. */
  snapshots(): number[];
  /** The store's time. No read uses an earlier time, so values that have expired by then can be dropped. */
  now(): number;
  /** Called when the memtable's table is durable and the memtable is no longer read. */
  flushed(sealed: SealedMemtable): void;
}

interface FlushWaiter {
  readonly seal: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class Flusher {
  readonly #host: FlusherHost;
  /** Oldest first. */
  readonly #sealed: SealedMemtable[] = [];
  #waiters: FlushWaiter[] = [];
  #running: Promise<void> | undefined;
  #flushes = 0;
  #bytesWritten = 0;

  constructor(host: FlusherHost) {
    this.#host = host;
  }

  /** Memtables that wait for their flush, oldest first. */
  get sealed(): readonly SealedMemtable[] {
    return this.#sealed;
  }

  get flushes(): number {
    return this.#flushes;
  }

  get bytesWritten(): number {
    return this.#bytesWritten;
  }

  add(sealed: SealedMemtable): void {
    this.#sealed.push(sealed);
    this.#running ??= this.#run();
  }

  /**
   * Resolves when the memtable with the number `seal` and all earlier ones are durable in tables. Rejects if
   * the store fails or is closed.
   */
  flushed(seal: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ seal, resolve, reject });
    });
  }

  /** Settles when no flush is running. */
  async settled(): Promise<void> {
    await this.#running;
  }

  rejectWaiters(error: Error): void {
    for (const { reject } of this.#waiters) reject(error);
    this.#waiters = [];
  }

  async #run(): Promise<void> {
    const { health } = this.#host;
    try {
      while (this.#sealed.length > 0 && health.failure === undefined) {
        try {
          await this.#flushOldest();
        } catch (error) {
          if (!isShortage(error)) throw error;
          if (health.hasFreedFiles(error)) continue;
          health.reportShortage("flush", error);
          if (health.closing) {
            // `close` waits for work, such as an import, that waits for this flush.
            this.rejectWaiters(health.refusal!);
            break;
          }
          await health.retryDelay();
        }
        health.wake();
      }
    } catch (error) {
      this.rejectWaiters(health.fail(error));
    } finally {
      this.#running = undefined;
    }
  }

  async #flushOldest(): Promise<void> {
    const { background, directory, catalog, health, table } = this.#host;
    const oldest = this.#sealed[0]!;
    if (!oldest.memtable.isEmpty) {
      const argument: FlushArgument = {
        directory,
        fileNumber: catalog.newFileNumber(),
        memtable: oldest.memtable.share(),
        snapshots: this.#host.snapshots(),
        now: this.#host.now(),
        table,
      };
      const written = (await background.run(FLUSH_JOB, argument)) as WrittenTable;
      const { lastSequence, lastRecord } = oldest;
      await catalog.change([metaOf(written, 0)], [], { lastSequence, flushedRecord: lastRecord });
      health.endShortage("flush");
      this.#flushes++;
      this.#bytesWritten += written.bytes;
    }
    // Remove the memtable only after its table is readable, so that no read misses its entries.
    this.#sealed.shift();
    this.#host.flushed(oldest);
    const waiting = this.#waiters;
    this.#waiters = waiting.filter(({ seal }) => seal > oldest.seal);
    for (const { seal, resolve } of waiting) if (seal <= oldest.seal) resolve();
  }
}
