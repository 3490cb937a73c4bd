/** Plans the repair of a node's Raft keyspaces, whose state is in the tables and in the log together. */
import { type GroupId, INDEX_ZERO, type ShardId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import { isKeyMutation } from "../../../protocol/log/mutations.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import type { Identity } from "../../cluster/membership/identity.ts";
import type { FileSystem } from "../../env/env.ts";
import { encodeMeta, type GroupMeta, shardsInMeta } from "../../replica/group-meta.ts";
import { metaKey } from "../../replica/state/engine-keys.ts";
import type { KeyspaceMetadata } from "../../replica/state/keyspaces.ts";
import { decodeDump } from "../../replica/state/machine-dump.ts";
import type { Problem } from "../../storage/tools/problem.ts";
import type { EncodedBatch } from "../../storage/write-batch.ts";
import { hasPeers } from "../has-peers.ts";
import { checkLog } from "./check-log.ts";
import { DataSurvey } from "./data-survey.ts";
import { writesOf } from "./entry-commands.ts";
import { GroupPlans } from "./group-plans.ts";
import type { KeptLog } from "./kept-log.ts";
import { keyName, Places } from "./places.ts";
import { SalvagedLog } from "./salvage-raft-log.ts";
import { metasOf, type StoredMeta, type StoredTables } from "./stored-tables.ts";
import { planSystemGroup } from "./system-plan.ts";
import { storedCommitsOf } from "./unfinished-commits.ts";

export interface RaftInput {
  readonly fs: FileSystem;
  readonly identity: Identity;
  readonly tables: StoredTables;
  readonly logDirectory: string;
  /** See `SystemInput.noted`. */
  readonly noted: KeyspaceMetadata | undefined;
  readonly nowMs: number;
}

export interface RaftPlan {
  /** Those of the log and of the rows. The damage in the files of the tables is not among them. */
  readonly problems: readonly Problem[];
  readonly losses: readonly string[];
  readonly places: Places;
  /** The writes that make the salvaged tables consistent. */
  readonly corrections: EncodedBatch;
  readonly oldLog: SalvagedLog;
  readonly keptLogs: ReadonlyMap<GroupId, KeptLog>;
}

export const RANGE_LOSS = "may be missing or have older values, and deleted ones may reappear";
const TOTAL_LOSS = "all keys of the Raft keyspaces are lost";

/** Reads all rows and the whole log, and changes nothing. */
export function planRaftRepair({ fs, identity, tables, logDirectory, noted, nowMs }: RaftInput): RaftPlan {
  const metas = metasOf(tables);
  const check = checkLog(fs, logDirectory);
  const log = new SalvagedLog(
    fs,
    logDirectory,
    check,
    (group) => metas.get(group)?.meta.applied ?? INDEX_ZERO,
  );
  const shardCount = identity.metadata.settings.shards || identity.settings.shards;
  const data = surveyData(tables, shardCount, metas, log);
  const stored = metas.get(SYSTEM_GROUP)?.meta;
  const system = planSystemGroup({ identity, stored, log, keyspaces: data.areColocated, noted });
  const { metadata } = system;
  const groups = new GroupPlans({ metas, log, data, metadata, hasPeers: hasPeers(identity), nowMs });
  const all = [[SYSTEM_GROUP, system] as const, ...groups.plans];
  for (const [group, { meta }] of all) if (meta) data.corrections.put(metaKey(group), encodeMeta(meta));

  const places = new Places(metadata.keyspaces, shardCount);
  for (const place of data.broken) groups.filter.lost.delete(keyName(place));
  const { lost } = groups.filter;
  const inTables = [
    ...places.ofKeys(data.broken, "the value lacks a valid page or chunk"),
    ...places.ofKeys(lost.values(), "the Raft log edits a version of the key that the tables lack"),
  ];
  const inLog = [...system.faults, ...groups.faults];
  const ranges = tables.lostRanges.flatMap((range) =>
    places.ofInterval(range, "raft", ({ shard, keyspace }) => data.keys.keyspaceSpan(shard, keyspace)),
  );
  const hasNoRows = metas.size + data.shards.size === 0;
  const keepsWrites = (): boolean =>
    groups.plans.values().some(({ kept }) => kept.entries.some((entry) => writesOf(entry).length > 0));
  const ofTables =
    hasNoRows && check.problems.length + inLog.length > 0
      ? [`${TOTAL_LOSS}${keepsWrites() ? ", except for those that the Raft log still has" : ""}`]
      : ranges.map((keys) => `${keys} ${RANGE_LOSS}`);
  return {
    problems: [
      ...check.problems,
      ...inLog.map((what) => ({ path: logDirectory, offset: 0, what })),
      ...inTables.map((what) => ({ path: tables.directory, offset: 0, what })),
    ],
    losses: [
      ...ofTables,
      ...places.ofKeys(data.broken, "deleted, because parts of the value are lost"),
      ...places.ofKeys(
        lost.values(),
        "deleted, because the version that its last writes have edited is lost",
      ),
      ...places.ofKeys(data.outdated, "may have an older value, or may have been deleted"),
      ...system.losses,
      ...groups.losses,
      ...places.ofKeys(groups.leftOut.values(), "loses the writes that follow the gap in the log"),
    ],
    places,
    corrections: data.corrections,
    oldLog: log,
    keptLogs: new Map(all.map(([group, { kept }]) => [group, kept])),
  };
}

function surveyData(
  tables: StoredTables,
  shardCount: number,
  metas: ReadonlyMap<GroupId, StoredMeta>,
  log: SalvagedLog,
): DataSurvey {
  const logged = new Set<string>();
  const interrupted = new Set<string>();
  for (const [group, { entries }] of log.groups) {
    if (group === SYSTEM_GROUP) continue;
    const stored = metas.get(group);
    const next = (stored?.meta.applied ?? 0) + 1;
    for (const entry of entries.values()) {
      for (const name of entry.index < next ? [] : writesOf(entry).map(keyName)) {
        logged.add(name);
        if (stored?.hasLostData && entry.index === next) interrupted.add(name);
      }
    }
  }
  const groups = [...metas].flatMap(([group, { meta }]) =>
    group === SYSTEM_GROUP ? [] : [{ shards: shardsInMeta(group, meta), meta }],
  );
  for (const write of groups.flatMap(({ meta }) => storedCommitsOf(meta)).filter(isKeyMutation))
    logged.add(keyName(write));
  const metaOf = (shard: ShardId): GroupMeta | undefined =>
    groups.find(({ shards }) => hasShard(shards, shard))?.meta;
  const restoring = groups.filter(({ meta }) => decodeDump(meta.dump).activeRestore !== undefined);
  return new DataSurvey({
    tables,
    shardCount,
    logged,
    interrupted,
    bankOf: (shard) => metaOf(shard)?.bank,
    isRestoring: (shard) => restoring.some(({ shards }) => hasShard(shards, shard)),
  });
}
