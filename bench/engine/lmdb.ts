/**
 * LMDB through `lmdb`. Each benchmark uses the fastest calls for it. Unsynced writes use an environment that
 * never syncs (`noSync`), synced ones the default, whose `flushed` resolves after the sync.
 *
 * - Reads: `getBinaryFast`, which reuses one buffer for all values; `getBinary` copies each.
 *
 * - Scans and seeks: `getRange`, the only call that has them.
 */
import { open } from "lmdb";
import { BATCH_ENTRIES, type Contender } from "./contender.ts";
import { newKey } from "./data.ts";
import { loopsOf } from "./single-calls.ts";

const WRITES_IN_FLIGHT = 1000;
/**
 * Room for ten million keys, and for the pages that a transaction replaces. It is address space, not memory.
 */
const MAP_BYTES = 16 * 1024 * 1024 * 1024;

/** `synced`: the benchmarks wait for syncs. */
export async function openLmdb(directory: string, synced: boolean): Promise<Contender> {
  const database = open<Uint8Array, Uint8Array>({
    path: `${directory}/data.mdb`,
    encoding: "binary",
    keyEncoding: "binary",
    mapSize: MAP_BYTES,
    noSync: !synced,
  });
  return {
    api: {
      put: `put, ${WRITES_IN_FLIGHT} in flight`,
      putAwaited: "await put",
      putBatches: `batch of ${BATCH_ENTRIES}`,
      putSynced: "put, flushed",
      get: "getBinaryFast",
      scan: "getRange",
      seek: "getRange, limit 1",
      getWhileWriting: "getBinaryFast, put",
    },
    ...loopsOf({
      writesInFlight: WRITES_IN_FLIGHT,
      isOrdered: true,
      put: (key, value) => database.put(key, value),
      putSynced: (key, value) => database.put(key, value).then(() => database.flushed),
      get: (key) => database.getBinaryFast(key),
    }),
    async putBatches(keys, values, count) {
      const key = newKey();
      for (let written = 0; written < count; written += BATCH_ENTRIES) {
        await database.batch(() => {
          for (let i = written; i < Math.min(count, written + BATCH_ENTRIES); i++) {
            keys.nextInto(key);
            database.put(key, values.next());
          }
        });
      }
    },
    async scan(limit, reverse) {
      let found = 0;
      for (const { key, value } of database.getRange({ limit, reverse }))
        if (key.length > 0 && value.length > 0) found++;
      return found;
    },
    async seek(keys, count) {
      const start = newKey();
      let found = 0;
      for (let i = 0; i < count; i++) {
        keys.nextInto(start);
        for (const { key, value } of database.getRange({ start, limit: 1 }))
          if (key.length > 0 && value.length > 0) found++;
      }
      return found;
    },
    close: () => database.close(),
  };
}
