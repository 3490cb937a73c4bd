/** Sends the files of a backup to the target. */

import { ByteWriter } from "../../../protocol/cbor.ts";
import type { SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { ownerOf } from "../../../protocol/log/receipt-keyspaces.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { shardsIn } from "../../../protocol/shard-range.ts";
import { deadlineOnWall } from "../../data/deadlines.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import type { Backup } from "../format/backups.ts";
import type { GroupHead, SavedRecords } from "../format/manifest.ts";
import { leaderlessRecords, type OnBytes, snapshotRows } from "../format/reader.ts";
import { type ChangesEnd, writesUntil } from "./moment.ts";
import type { MutationSender } from "./mutation-sender.ts";
import type { SavedReceipts } from "./saved-receipts.ts";
import { SendWindow } from "./send-window.ts";
import type { RestoreTarget } from "./target.ts";

export interface Transfer {
  readonly backup: Backup;
  /** The keyspaces that exist at the restored time, with `undefined` for the default one. */
  readonly live: ReadonlySet<KeyspaceId | undefined>;
  readonly receipts: SavedReceipts;
  readonly onBytes: OnBytes;
}

/** Each record is a write of its own between the replicas. */
const RECORDS_PER_REQUEST = 500;
const RECORD_REQUEST_BYTES = 256 * 1024;
const RECORD_REQUESTS_MAX = 4;

/** Returns the number of keys. */
export async function sendSnapshots(
  { backup, live, receipts, onBytes }: Transfer,
  sender: MutationSender,
): Promise<number> {
  let keys = 0;
  for (const group of backup.manifest.groups) {
    for await (const rows of snapshotRows(backup, group, onBytes)) {
      for (const row of rows) {
        const mutation = mutationOf(row);
        receipts.observe(mutation);
        if (!live.has(row.keyspace)) continue;
        if (row.kind === "value") keys++;
        sender.add(onWallClock(mutation, group));
      }
      await sender.room();
    }
  }
  return keys;
}

/** Sends the archived writes, and returns their number. */
export async function sendChanges(
  { backup, live, receipts, onBytes }: Transfer,
  sender: MutationSender,
  end: ChangesEnd,
): Promise<number> {
  let writes = 0;
  const groups = backup.manifest.groups.flatMap((group) => shardsIn(group.shards).map(() => group));
  sender.beginReplay();
  for await (const changes of writesUntil(backup, end, onBytes)) {
    for (const change of changes) {
      writes++;
      for (const mutation of change.mutations) {
        receipts.observe(mutation);
        if (mutation.kind === "notify" || !live.has(mutation.keyspace)) continue;
        if (sender.spansGroups(mutation)) await sender.copyBetweenGroups(mutation);
        else if (!isKeyMutation(mutation)) sender.add(mutation);
        else sender.add(onWallClock({ ...mutation, event: NO_EVENT }, groups[mutation.shard]!));
      }
    }
    await sender.room();
  }
  return writes;
}

/** Sends the receipts that are open after the snapshots and the archived writes. */
export async function sendReceipts({ live, receipts }: Transfer, sender: MutationSender): Promise<void> {
  for (const put of receipts.open) {
    if (live.has(ownerOf(put.keyspace))) sender.add(put);
    await sender.room();
  }
}

/** Sends the records of a leaderless keyspace, which is `keyspace` in the target. Returns their number. */
export async function sendRecords(
  { backup, onBytes }: Transfer,
  target: RestoreTarget,
  saved: SavedRecords,
  keyspace: Pick<Keyspace, "id" | "name">,
): Promise<number> {
  const window = new SendWindow(RECORD_REQUESTS_MAX - 1);
  let count = 0;
  for await (const { shard, records } of leaderlessRecords(backup, saved, onBytes)) {
    count += records.length;
    for (let at = 0; at < records.length; await window.room()) {
      const writer = new ByteWriter();
      const end = Math.min(records.length, at + RECORDS_PER_REQUEST);
      for (; at < end && writer.length < RECORD_REQUEST_BYTES; at++) {
        writer.bytes(records[at]!.key);
        writer.bytes(records[at]!.value);
      }
      window.add(1, target.merge(shard, keyspace, writer.view()));
    }
  }
  await window.drain();
  return count;
}

/** Deadlines are in the time of the original's log, which is ahead after its clock was set back. */
function onWallClock(mutation: Mutation, { clockMs, wallMs }: GroupHead): Mutation {
  if (!("deadline" in mutation) || clockMs <= wallMs) return mutation;
  return { ...mutation, deadline: deadlineOnWall(mutation.deadline, clockMs, wallMs) };
}

export function mutationOf(row: SnapshotRow): Mutation {
  if (row.kind === "page") return { ...row, kind: "putPage" };
  const { shard, keyspace, key, value, deadline, isCollection } = row;
  return {
    kind: "put",
    shard,
    keyspace,
    key,
    event: NO_EVENT,
    value,
    deadline,
    isCollection,
    indexedDeadline: 0,
  };
}
