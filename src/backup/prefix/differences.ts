/**
 * Compares the live keys with those of a backup. Either side may be larger than memory, and they come in
 * different orders. So the fingerprints of the live keys wait in the temporary file for the saved keys.
 */
import { fingerprintOf } from "../../migration/difference.ts";
import { Vanished } from "../../migration/export/read-collection.ts";
import { readKeys } from "../../migration/export/read-keys.ts";
import type { ScannedKeys } from "../../migration/export/scan-pages.ts";
import { checkpoints, type Job } from "../../migration/job.ts";
import { Omissions } from "../../migration/omissions.ts";
import { KeyTable } from "./key-table.ts";
import type { SavedKeys } from "./saved-keys.ts";
import type { ScratchFile } from "./scratch-file.ts";

export interface Differences {
  readonly equal: number;
  /** The saved keys that are left out because their deadline has passed. */
  readonly expired: number;
  /** The other saved keys. They are missing, differ, or cannot be read. */
  readonly differing: KeyTable;
  /** The live keys that the backup lacks, or whose saved value has expired. */
  readonly extra: KeyTable;
  /** Why some or all live keys could not be read. */
  readonly failure: string | undefined;
}

/** `live`: `undefined` if the cluster lacks the keyspace. */
export async function findDifferences(
  job: Job,
  live: ScannedKeys | undefined,
  saved: SavedKeys,
  file: ScratchFile,
): Promise<Differences> {
  const [extra, differing] = [new KeyTable(file), new KeyTable(file)];
  job.progress.begin("reading existing keys", "keys");
  const failure = live && (await readFingerprints(live, extra));
  job.progress.begin("comparing", "keys");
  const checkpoint = checkpoints(job);
  let [equal, expired] = [0, 0];
  for await (const itemPage of saved.pages()) {
    for (const item of itemPage) {
      await checkpoint();
      job.progress.advance(1);
      // Keys and fields expire meanwhile, so both fingerprints must be those of the same time.
      const [found, readMs = job.env.clock.wallMs()] = extra.get(item.key)?.split(" ") ?? [];
      const wanted = await fingerprintOf(item, Number(readMs), checkpoint);
      if (wanted === undefined) {
        expired++;
        continue;
      }
      if (wanted === found) equal++;
      else differing.set(item.key);
      if (found !== undefined) extra.delete(item.key);
    }
  }
  return { equal, expired, differing, extra, failure };
}

/** Stores each key's fingerprint and its time. Returns the first reason why a key cannot be read. */
async function readFingerprints(live: ScannedKeys, table: KeyTable): Promise<string | undefined> {
  // A key that cannot be read is still restored, so it must not be reported as skipped.
  const job = { ...live.job, omissions: new Omissions(() => {}) };
  const checkpoint = checkpoints(job);
  try {
    for await (const page of readKeys({ ...live, job, keyspace: "" })) {
      for (const item of page) {
        await checkpoint();
        const nowMs = job.env.clock.wallMs();
        const fingerprint = await fingerprintOf(item, nowMs, checkpoint).catch((error: unknown) => {
          if (!(error instanceof Vanished)) job.omissions.addError({ key: item.key }, error);
        });
        if (fingerprint !== undefined) table.set(item.key, `${fingerprint} ${nowMs}`);
      }
    }
  } catch (error) {
    job.omissions.addError({}, error);
  }
  return job.omissions.json().problems[0]?.reason;
}
