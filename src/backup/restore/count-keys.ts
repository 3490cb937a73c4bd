import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { scanPages } from "../../migration/export/scan-pages.ts";
import type { Job } from "../../migration/job.ts";

/**
 * The number of keys in all keyspaces. Archived writes do not tell it, because they may create, replace or
 * delete keys. `undefined`: the job was interrupted, or the restored users do not allow this client to count;
 * the restore is complete nevertheless.
 */
export async function countKeys(job: Job, client: Client): Promise<number | undefined> {
  const prefix = new Uint8Array();
  let total = 0;
  job.progress.begin("counting", "keys");
  try {
    for (const settings of [undefined, ...(await client.listKeyspaces())]) {
      const keys = {
        job,
        client: settings ? await client.keyspace(settings.name) : client,
        settings,
        prefix,
      };
      for await (const { length } of scanPages(keys, SCAN_ENTRIES_MAX, true)) {
        job.signal.throwIfAborted();
        job.progress.advance(length);
        total += length;
      }
    }
    return total;
  } catch (error) {
    if (error instanceof FlotillaError || job.signal.aborted) return undefined;
    throw error;
  }
}
