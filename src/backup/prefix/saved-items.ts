/** Turns the keys of a backup into items for the importer. */

import { shardsIn } from "../../../protocol/shard-range.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { deadlineInLog, deadlineOnWall, hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { decodeRecord } from "../../leaderless/core/record-format.ts";
import { liveValueOf } from "../../leaderless/read-results.ts";
import { nameOfBytes, startsWith } from "../../lib/bytes.ts";
import { valueOfStored } from "../../migration/export/stored-value.ts";
import { isStagingName } from "../../migration/import/staging-key.ts";
import type { KeyItem } from "../../migration/items.ts";
import type { Job } from "../../migration/job.ts";
import type { Backup } from "../format/backups.ts";
import { leaderlessRecords } from "../format/reader.ts";
import type { ReplayedKeys, Selection } from "./replayed-keys.ts";
import { withReturned } from "./returned-elements.ts";

/**
 * The keys that existed at the log time `atMs`, with the elements of their open receipts. The importer leaves
 * out those that have expired since.
 */
export function* replayedItems(
  { env: { clock } }: Job,
  { manifest }: Backup,
  keys: ReplayedKeys,
  keyspace: string,
  atMs: number,
): Generator<KeyItem, void> {
  for (const group of manifest.groups) {
    const wallMs = clock.wallMs();
    // The original's log is ahead of the wall clock after its clock was set back.
    const nowMs = deadlineInLog(wallMs, group.clockMs, group.wallMs);
    const expiryOf = (deadline: number): number | undefined =>
      deadline === 0 ? undefined : deadlineOnWall(deadline, nowMs, wallMs);
    for (const shard of shardsIn(group.shards)) {
      const receipts = Map.groupBy(keys.receipts(shard), ({ key }) => nameOfBytes(key));
      for (const [key, entry] of keys.entries(shard)) {
        // A staging key holds a part of a collection that an import or an earlier restore was writing.
        if (hasExpired(endOf(entry), atMs) || (entry.isCollection && isStagingName(key))) continue;
        const page = (id: number, number: number): Uint8Array => keys.page(shard, id, number);
        const stored = valueOfStored({ shard, key, entry, page }, { nowMs, wallMs, expiredMs: atMs });
        const value = withReturned(stored, receipts.get(nameOfBytes(key)) ?? []);
        receipts.delete(nameOfBytes(key));
        const storedBytes = key.length + storedBytesOf(entry);
        yield { kind: "key", keyspace, key, value, expiresAtMs: expiryOf(entry.expiresAt), storedBytes };
      }
      // The last pop of each of these keys has emptied it.
      for (const popped of receipts.values()) {
        const { key, deadline, source } = popped.at(-1)!;
        const value = withReturned({ type: source === "zset" ? "zset" : "list", elements: [] }, popped);
        yield { kind: "key", keyspace, key, value, expiresAtMs: expiryOf(deadline) };
      }
    }
  }
}

/** The keys of a leaderless keyspace, as the snapshot has them. */
export async function* leaderlessItems(
  { env: { clock } }: Job,
  { backup, keyspace: id, prefix }: Selection,
  keyspace: string,
): AsyncGenerator<KeyItem[], void> {
  const saved = backup.manifest.leaderless.find((records) => records.keyspace === id);
  if (saved === undefined) return;
  for await (const { records } of leaderlessRecords(backup, saved)) {
    const nowMs = clock.wallMs();
    yield records.flatMap(({ key, value }): KeyItem | [] => {
      if (!startsWith(key, prefix)) return [];
      const record = decodeRecord(value);
      // An expired key is passed on, so that the importer counts it.
      const newest = liveValueOf(record, nowMs) ?? liveValueOf(record, 0);
      if (newest === undefined) return [];
      const others = (record.kind === "siblings" ? record.values : []).filter(
        (sibling) => sibling !== newest && !hasExpired(sibling.expiresAt, nowMs),
      );
      return {
        kind: "key",
        keyspace,
        key,
        value: { type: "string", bytes: newest.value },
        expiresAtMs: newest.expiresAt || undefined,
        siblings: others.length === 0 ? undefined : others.map((sibling) => sibling.value),
      };
    });
  }
}
