/**
 * Deletes the keys that a backup lacks. Each deletion is a transaction that compares the key's revision with
 * the one at the listing. So a key that a client has written since stays, even if it has the same value
 * again.
 */
import { decodeChanges } from "../../../protocol/client/feed-codec.ts";
import type { ChangePage } from "../../../protocol/client/feed-messages.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import { CHANGES } from "../../client/answers.ts";
import type { KeyRunner } from "../../client/keyspace-runner.ts";
import { compareAndRun } from "../../client/transactions/compare-and-run.ts";
import type { Job } from "../../migration/job.ts";
import { retrying, settled } from "../../migration/retries.ts";
import type { KeyTable } from "./key-table.ts";

/** Throws the error again unless it concerns only this key. */
type OnFailure = (key: Uint8Array, error: unknown) => void;

/** The response with a revision also holds the value of a string. */
const READS_IN_FLIGHT = 16;
const DELETIONS_IN_FLIGHT = 512;

/** Adds those of `extra` that still exist to `listed`, with their revisions. */
export function listRevisions(
  job: Job,
  runner: KeyRunner,
  extra: KeyTable,
  listed: KeyTable,
  onFailure: OnFailure,
): Promise<void> {
  job.progress.begin("listing", "keys", extra.size);
  return forEachKey(job, extra, READS_IN_FLIGHT, onFailure, async (key) => {
    const revision = await revisionOf(runner, key);
    if (revision !== undefined) listed.set(key, `${revision}`);
  });
}

/** Returns the number of deleted keys. */
export async function deleteUnchanged(
  job: Job,
  runner: KeyRunner,
  listed: KeyTable,
  onFailure: OnFailure,
): Promise<number> {
  let deleted = 0;
  job.progress.begin("deleting", "keys", listed.size);
  await forEachKey(job, listed, DELETIONS_IN_FLIGHT, onFailure, async (key) => {
    // A missing key has the revision 0. An attempt whose reply was lost may have deleted it.
    const compare = [{ kind: "revision", key, revisions: [Number(listed.get(key)), 0] }] as const;
    const lists = { compare, success: [{ kind: "delete", key }] as const, failure: [] };
    if ((await compareAndRun(runner, lists, "restore")).succeeded) deleted++;
  });
  return deleted;
}

/** Only the initial listing of a watch has the revision of a collection. `undefined`: the key is missing. */
async function revisionOf(runner: KeyRunner, key: Uint8Array): Promise<number | undefined> {
  const slot = runner.slotOf(key);
  const shard = shardOfSlot(slot, runner.shards);
  for (let cursor: Uint8Array | undefined = new Uint8Array(); cursor !== undefined; ) {
    const page: ChangePage = await runner.run(
      { kind: "watchStart", shard, key, isPrefix: false, cursor },
      CHANGES,
      { slot },
    );
    const [listed] = decodeChanges(page.body);
    if (listed !== undefined) return listed.revision;
    cursor = page.cursor;
  }
  return undefined;
}

async function forEachKey(
  job: Job,
  table: KeyTable,
  inFlight: number,
  onFailure: OnFailure,
  attempt: (key: Uint8Array) => Promise<void>,
): Promise<void> {
  const keys = table.keys();
  // The workers share the iterator, so the failure of one ends them all.
  const work = async (): Promise<void> => {
    for (const key of keys) {
      job.signal.throwIfAborted();
      await retrying(job, () => attempt(key)).catch((error: unknown) => onFailure(key, error));
      job.progress.advance(1);
    }
  };
  await settled(Array.from({ length: inFlight }, work));
}
