/**
 * LevelDB through `classic-level`. Each benchmark uses the fastest calls for it. Microseconds per operation
 * with 200,000 keys, all measured together (Bun 1.4.4, two cores):
 *
 * - Single writes: `put` awaited one by one 14; 16 in flight 5.6; 64 in flight 5.2; 1000 in flight 4.4. Used:
 *   1000 in
 * flight.
 *
 * - Batches: `batch([...])` of 1000 1.9; `batch().put(...)` of 100 1.6, of 1000 1.1, of 10,000 1.3. Used:
 *   chained
 * batches of 1000.
 *
 * - Synced writes, 64 at a time: 140 to 200 with any call. LevelDB shares a sync among threads that wait at
 *   the same
 * time, and the thread pool has few. Used: `put`.
 *
 * - Reads: `getSync` 2.4, `getMany` of 100 2.8, of 1000 2.3, awaited `get` 15. Used: `getSync`.
 *
 * - Scans: `nextv(1000)` with 1 MiB 0.5, with the default 16 KiB 0.6, `next` 0.75, `for await` 0.8. Used:
 *   `nextv` with
 * 1 MiB.
 *
 * - Seeks: `seek` and `nextv(1)` on one iterator 16, a new iterator for each 23; on 8 iterators at a time 11,
 *   on 64 9.
 * Used: 64 at a time, although a single caller would wait longer.
 */
import { ClassicLevel } from "classic-level";
import { BATCH_ENTRIES, type Contender, type ContenderOptions } from "./contender.ts";
import { newKey } from "./data.ts";
import { loopsOf } from "./single-calls.ts";

const WRITES_IN_FLIGHT = 1000;
const ITERATORS = 64;
const ENTRIES_PER_CALL = 1000;
const BYTES_PER_CALL = 1024 * 1024;

export async function openClassicLevel(directory: string, options: ContenderOptions): Promise<Contender> {
  const { blockCacheBytes, memtableBytes } = options;
  const level = new ClassicLevel<Uint8Array, Uint8Array>(directory, {
    keyEncoding: "view",
    valueEncoding: "view",
    compression: false,
    cacheSize: blockCacheBytes,
    ...(memtableBytes === undefined ? {} : { writeBufferSize: memtableBytes }),
  });
  await level.open();
  return {
    api: {
      put: `put, ${WRITES_IN_FLIGHT} in flight`,
      putAwaited: "await put",
      putBatches: `chained batch of ${BATCH_ENTRIES}`,
      putSynced: "put",
      get: "getSync",
      scan: `nextv(${ENTRIES_PER_CALL})`,
      seek: `seek, nextv(1), ${ITERATORS} iterators at a time`,
      getWhileWriting: "getSync, put",
    },
    ...loopsOf({
      writesInFlight: WRITES_IN_FLIGHT,
      isOrdered: false,
      put: (key, value) => level.put(key, value),
      putSynced: (key, value) => level.put(key, value, SYNCED),
      get: (key) => level.getSync(key),
    }),
    async putBatches(keys, values, count) {
      const key = newKey();
      let batch = level.batch();
      for (let i = 0; i < count; i++) {
        keys.nextInto(key);
        batch.put(key, values.next());
        if (batch.length < BATCH_ENTRIES) continue;
        await batch.write();
        batch = level.batch();
      }
      await batch.write();
    },
    async scan(limit, reverse) {
      const iterator = level.iterator({ limit, reverse, highWaterMarkBytes: BYTES_PER_CALL });
      let found = 0;
      for (;;) {
        const entries = await iterator.nextv(ENTRIES_PER_CALL);
        if (entries.length === 0) break;
        for (const [key, value] of entries) if (key.length > 0 && value.length > 0) found++;
      }
      await iterator.close();
      return found;
    },
    async seek(keys, count) {
      let left = count;
      let found = 0;
      const seeker = async (): Promise<void> => {
        const target = newKey();
        const iterator = level.iterator();
        while (left-- > 0) {
          keys.nextInto(target);
          iterator.seek(target);
          for (const [key, value] of await iterator.nextv(1)) if (key.length > 0 && value.length > 0) found++;
        }
        await iterator.close();
      };
      await Promise.all(Array.from({ length: ITERATORS }, seeker));
      return found;
    },
    close: () => level.close(),
  };
}

const SYNCED = { sync: true };
