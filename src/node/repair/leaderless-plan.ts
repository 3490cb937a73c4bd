/** The leaderless engine in a repair. Its records do not depend on each other, so it needs no corrections. */
import { decodeObject } from "../../../protocol/cbor-object.ts";
import { expectsLeaderlessEngine } from "../../cluster/damage/leaderless-files.ts";
import type { FileSystem } from "../../env/env.ts";
import { endOfRecords, KEYSPACES_KEY, recordKey } from "../../leaderless/keys.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { type KeyspaceMetadata, keyspaceMetadataSchema } from "../../replica/state/keyspaces.ts";
import { operationsOf } from "../../storage/tools/dump.ts";
import type { RepairPlan } from "../../storage/tools/repair-plan.ts";
import { salvageLog } from "../../storage/tools/salvage-log.ts";
import { inventoryOf, isStore } from "../../storage/tools/verify.ts";
import type { Places, SpanOf } from "./places.ts";
import { RANGE_LOSS } from "./raft-plan.ts";
import { tablesOf } from "./stored-tables.ts";

export const UNFINISHED_REFILL =
  "the node has not finished its rebuild, so any key of a leaderless database may be missing or have an older value";

/** Whether the node has a leaderless engine, or has lost one. */
export function hasLeaderlessEngine(fs: FileSystem, directory: string): boolean {
  return isStore(inventoryOf(fs, `${directory}/quorum`)) || expectsLeaderlessEngine(fs, directory);
}

/** The leaderless engine's copy of the cluster's keyspaces, if it is readable. */
export function notedKeyspaces(plan: RepairPlan): KeyspaceMetadata | undefined {
  let notes: Uint8Array | undefined;
  for (const { entry } of tablesOf(plan).rows())
    if (equalBytes(entry.key, KEYSPACES_KEY)) notes = entry.value;
  const { pages, directory, inventory, flushedBefore } = plan;
  for (const { operations, count } of salvageLog(pages.fs, directory, inventory.logs, flushedBefore, true)) {
    for (const { key, value } of operationsOf(operations, 0, count))
      if (equalBytes(key, KEYSPACES_KEY)) notes = value.slice();
  }
  return notes && keyspaceMetadataSchema(decodeObject(notes), "keyspaces");
}

export function leaderlessLosses({ lostRanges }: RepairPlan, places: Places): string[] {
  const spanOf: SpanOf = ({ shard, keyspace }) => [
    recordKey({ shard, keyspace: keyspace!, key: new Uint8Array(0) }),
    endOfRecords(shard, keyspace!),
  ];
  return lostRanges
    .flatMap((range) => places.ofInterval(range, "quorum", spanOf))
    .map((keys) => `${keys} ${RANGE_LOSS}`);
}
