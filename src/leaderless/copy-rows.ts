import type { Engine, WriteBatch } from "../storage/engine.ts";
import { type BackgroundWork, BLOCKED, type Job } from "../time/background-work.ts";
import { deadFromEncoded } from "./core/record-format.ts";
import { ALL_RECORDS, deadKey, placeOfRecord } from "./keys.ts";
import { ReadableRows, type Rows } from "./readable-rows.ts";

const BATCH_BYTES = 1024 * 1024;
/** A low estimate of the time to find, look up and copy a row. */
const ROW_US = 2;
const NOTHING = new Uint8Array(0);

/**
 * Copies all readable records, hints and marks of a damaged engine into an empty one, durably. Resolves to
 * `false` if it has left out a row that the files still hold, or could not search a table whose file exists.
 * Rejects as `Engine.write` does, and with `CLOSED` if the damaged engine is closed meanwhile.
 */
export async function copyRows(
  damaged: Engine,
  copy: Engine,
  background: BackgroundWork,
  hasFile: (table: number) => boolean,
): Promise<boolean> {
  const unsearched = new Set<number>();
  using rows = new ReadableRows(damaged, { onDamagedIndex: (table) => unsearched.add(table) });
  for (let hasMore = true; hasMore; ) {
    const batch = copy.newBatch();
    hasMore = await background.resultOf(fill(batch, rows));
    await copy.write(batch);
  }
  return !rows.hasLeftOut && !unsearched.values().some(hasFile);
}

/** Returns whether rows are left. */
function* fill(batch: WriteBatch, rows: Rows): Job<boolean> {
  while (batch.byteLength < BATCH_BYTES) {
    if (!rows.next()) return false;
    const { key, value } = rows;
    if (value !== undefined) {
      batch.put(key, value);
      // The damage may have hit the index of dead records. A tombstone without an entry is never purged.
      const deadFrom = key[0] === ALL_RECORDS[0] ? deadFromEncoded(value) : undefined;
      if (deadFrom !== undefined) batch.put(deadKey(placeOfRecord(key), deadFrom), NOTHING);
    }
    yield rows.shouldYield ? BLOCKED : ROW_US;
  }
  return true;
}
