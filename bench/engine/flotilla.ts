/**
 * Flotilla's storage engine. Each benchmark uses the fastest calls for it. Processor time per entry in
 * microseconds, with a million keys (Bun 1.4.4, two busy cores):
 *
 * - Scans of a store with one level: `iterate`, reading bytes in place 0.08, through the views `key` and
 *   `value` 0.15;
 * `scanSync`, which copies the entries, 0.19. With another table and a full memtable: 0.16, and `scanSync`
 * 0.28. Used: `iterate` in place. LevelDB's `nextv` copies the entries.
 *
 * - Seeks in the same stores: a new iterator for each 4.2 and 8, `seek` on one iterator 2.7 and 7. Used:
 *   `seek`.
 */
import { type EngineIterator, open } from "../../src/storage/open.ts";
import { BATCH_ENTRIES, type Contender, type ContenderOptions } from "./contender.ts";
import { newKey } from "./data.ts";
import { loopsOf } from "./single-calls.ts";

/** The writer awaits the last of this many unsynced writes. They share one write to the log. */
const WRITES_IN_FLIGHT = 256;

export async function openFlotilla(directory: string, options: ContenderOptions): Promise<Contender> {
  const { blockCacheBytes, memtableBytes } = options;
  const sizes = memtableBytes === undefined ? { blockCacheBytes } : { blockCacheBytes, memtableBytes };
  const store = await open(directory, { ...sizes, compression: "none" });
  return {
    api: {
      put: `put, ${WRITES_IN_FLIGHT} in flight`,
      putAwaited: "await put",
      putBatches: `write of ${BATCH_ENTRIES}`,
      putSynced: "put",
      get: "getSync",
      scan: "iterate",
      seek: "iterator.seek",
      getWhileWriting: "getSync, put",
    },
    ...loopsOf({
      writesInFlight: WRITES_IN_FLIGHT,
      isOrdered: true,
      put: (key, value) => store.put(key, value, UNSYNCED),
      putSynced: (key, value) => store.put(key, value),
      get: (key) => store.getSync(key),
    }),
    async putBatches(keys, values, count) {
      const key = newKey();
      const batch = store.batch();
      for (let i = 0; i < count; i++) {
        keys.nextInto(key);
        batch.put(key, values.next());
        if (batch.count < BATCH_ENTRIES && i < count - 1) continue;
        await store.write(batch, UNSYNCED);
        batch.clear();
      }
    },
    async scan(limit, reverse) {
      let found = 0;
      const iterator = store.iterate({ limit, reverse });
      while (iterator.next()) if (hasBytes(iterator)) found++;
      return found;
    },
    async seek(keys, count) {
      const target = newKey();
      let found = 0;
      using iterator = store.iterate();
      for (let i = 0; i < count; i++) {
        keys.nextInto(target);
        iterator.seek(target);
        if (iterator.next() && hasBytes(iterator)) found++;
      }
      return found;
    },
    close: () => store.close(),
  };
}

/** Whether the iterator's entry has a key and a value. */
function hasBytes({ keyStart, keyEnd, valueStart, valueEnd }: EngineIterator): boolean {
  return keyEnd > keyStart && valueEnd > valueStart;
}

const UNSYNCED = { sync: false };
