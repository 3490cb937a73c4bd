/**
 * LMDB through `lmdb`. Each benchmark uses the fastest calls for it. Unsynced writes use an environment that
 * never syncs (`noSync`), synced ones the default, whose `flushed` resolves after the sync.
 *
 * - Reads: `getBinaryFast`, which reuses one buffer for all values; `getBinary` copies each.
 *
 * - Scans and seeks: `getRange`, the only call that has them.
 */
import { type Database, open } from "lmdb";
import {
  BATCH_ENTRIES,
  type Contender,
  READS_PER_TURN,
  READS_PER_WRITE,
  turn,
  WRITES_BESIDE_READS,
} from "./contender.ts";
import { type KeySequence, newKey, type Values } from "./data.ts";

const WRITES_IN_FLIGHT = 1000;
/**
 * Room for ten million keys, and for the pages that a transaction replaces. It is address space, not memory.
 */
const MAP_BYTES = 16 * 1024 * 1024 * 1024;

type Binary = Database<Uint8Array, Uint8Array>;

/** `synced`: the benchmarks wait for syncs. */
export async function openLmdb(directory: string, synced: boolean): Promise<Contender> {
  const database = open<Uint8Array, Uint8Array>({
    path: `${directory}/data.mdb`,
    encoding: "binary",
    keyEncoding: "binary",
    mapSize: MAP_BYTES,
    noSync: !synced,
  });
  return new Lmdb(database);
}

class Lmdb implements Contender {
  readonly api = {
    put: `put, ${WRITES_IN_FLIGHT} in flight`,
    putAwaited: "await put",
    putBatches: `batch of ${BATCH_ENTRIES}`,
    putSynced: "put, flushed",
    get: "getBinaryFast",
    scan: "getRange",
    seek: "getRange, limit 1",
    getWhileWriting: "getBinaryFast, put",
  };
  readonly #database: Binary;

  constructor(database: Binary) {
    this.#database = database;
  }

  async put(keys: KeySequence, values: Values, count: number): Promise<void> {
    const key = newKey();
    let last: Promise<boolean> | undefined;
    for (let i = 0; i < count; i++) {
      keys.nextInto(key);
      last = this.#database.put(key, values.next());
      // Writes are committed in order, so the last promise covers all.
      if (i % WRITES_IN_FLIGHT === WRITES_IN_FLIGHT - 1) await last;
    }
    await last;
  }

  async putAwaited(keys: KeySequence, values: Values, count: number): Promise<void> {
    const key = newKey();
    for (let i = 0; i < count; i++) {
      keys.nextInto(key);
      await this.#database.put(key, values.next());
    }
  }

  async putBatches(keys: KeySequence, values: Values, count: number): Promise<void> {
    const key = newKey();
    for (let written = 0; written < count; written += BATCH_ENTRIES) {
      await this.#database.batch(() => {
        for (let i = written; i < Math.min(count, written + BATCH_ENTRIES); i++) {
          keys.nextInto(key);
          this.#database.put(key, values.next());
        }
      });
    }
  }

  async putSynced(keys: KeySequence, values: Values, count: number, writers: number): Promise<void> {
    let left = count;
    const writer = async (): Promise<void> => {
      const key = newKey();
      while (left-- > 0) {
        keys.nextInto(key);
        await this.#database.put(key, values.next());
        await this.#database.flushed;
      }
    };
    await Promise.all(Array.from({ length: writers }, writer));
  }

  async get(keys: KeySequence, key: Uint8Array, count: number): Promise<number> {
    let found = 0;
    for (let i = 0; i < count; i++) {
      keys.nextInto(key);
      if (this.#database.getBinaryFast(key) !== undefined) found++;
    }
    return found;
  }

  async scan(limit: number, reverse: boolean): Promise<number> {
    let found = 0;
    for (const { key, value } of this.#database.getRange({ limit, reverse }))
      if (key.length > 0 && value.length > 0) found++;
    return found;
  }

  async seek(keys: KeySequence, count: number): Promise<number> {
    const start = newKey();
    let found = 0;
    for (let i = 0; i < count; i++) {
      keys.nextInto(start);
      for (const { key, value } of this.#database.getRange({ start, limit: 1 }))
        if (key.length > 0 && value.length > 0) found++;
    }
    return found;
  }

  async getWhileWriting(
    keys: KeySequence,
    written: KeySequence,
    values: Values,
    count: number,
  ): Promise<number> {
    const key = newKey();
    let found = 0;
    let last: Promise<boolean> | undefined;
    let writes = 0;
    for (let i = 0; i < count; i++) {
      keys.nextInto(key);
      if (this.#database.getBinaryFast(key) !== undefined) found++;
      if (i % READS_PER_WRITE === 0) {
        written.nextInto(key);
        last = this.#database.put(key, values.next());
        if (++writes % WRITES_BESIDE_READS === 0) await last;
      }
      if (i % READS_PER_TURN === READS_PER_TURN - 1) await turn();
    }
    await last;
    return found;
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}
