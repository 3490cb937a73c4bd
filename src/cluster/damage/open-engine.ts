/**
 * Opens the engine of the Raft groups. If damage prevents that, a member sets the engine's files aside, and
 * starts with an empty one, so that it can still vote and log.
 */
import { type GroupId, groupOfShard, type NodeId, SYSTEM_GROUP, shardId } from "../../../protocol/ids.ts";
import type { Env } from "../../env/env.ts";
import { votersOf } from "../../raft/configuration.ts";
import { type GroupMeta, readMeta } from "../../replica/group-meta.ts";
import type { LogStore } from "../../replica/log/log-store.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import { CURRENT } from "../../storage/files/file-names.ts";
import { corrupt, damageOf } from "../../storage/storage-error.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { KeptFiles } from "./kept-files.ts";

export interface OpenEngineDependencies {
  readonly env: Pick<Env, "fs" | "log">;
  readonly self: NodeId;
  readonly directory: string;
  readonly shards: number;
  readonly openLog: () => LogStore;
  readonly record: DamageRecord;
  readonly kept: KeptFiles;
  readonly open: () => Promise<DurableEngine>;
}

export interface OpenedEngine {
  readonly engine: DurableEngine;
  /** Whether the engine has lost the state of all replicas, which must then be built from their logs. */
  readonly isEmptied: boolean;
}

export async function openEngine(deps: OpenEngineDependencies): Promise<OpenedEngine> {
  const { env, directory, record, kept } = deps;
  let engine: DurableEngine;
  try {
    engine = await openReadable(deps);
  } catch (error) {
    const damage = damageOf(error);
    if (damage === undefined) throw error;
    record.found("engine", damage);
    // The record tells a later start why the engine is empty.
    if (!canStartWithoutData(deps) || !record.setRebuilding("engine", true)) throw error;
    env.log.warn("sets the damaged tables aside, to copy the data from other nodes", {
      directory: kept.path,
    });
    if (env.fs.exists(directory)) kept.take(directory);
    engine = await deps.open();
    record.resolve("engine");
  }
  // Every flush stores the state of the system group.
  const isEmptied = record.isRebuilding("engine") && readMeta(engine, SYSTEM_GROUP) === undefined;
  return { engine, isEmptied: isEmptied && canStartWithoutData(deps) };
}

async function openReadable(deps: OpenEngineDependencies): Promise<DurableEngine> {
  const { env, directory, shards, record, open } = deps;
  // A new engine would take the place of the lost one unnoticed.
  if (
    !env.fs.exists(`${directory}/${CURRENT}`) &&
    canStartWithoutData(deps) &&
    !record.isRebuilding("engine")
  )
    throw corrupt(`${directory}/${CURRENT}`, 0, "the file is missing");
  const engine = await open();
  try {
    const groups = [
      SYSTEM_GROUP,
      ...Array.from({ length: shards }, (_, shard) => groupOfShard(shardId(shard))),
    ];
    const metas = groups.map((group) => readMeta(engine, group));
    if (canStartWithoutData(deps) && !(metas[0] === undefined && record.isRebuilding("engine"))) {
      // Damage at the end of the manifest looks like an unfinished write, and brings back older tables.
      const outdated = groups.find((group, at) => isBehindLog(group, metas[at], deps.openLog()));
      if (outdated !== undefined)
        throw corrupt(directory, 0, `the data of group ${outdated} is older than its log`);
    }
    return engine;
  } catch (error) {
    await engine.close();
    throw error;
  }
}

/** A log that begins at a split, or at the origin of its group, is no sign of lost data. */
function isBehindLog(group: GroupId, meta: GroupMeta | undefined, logStore: LogStore): boolean {
  const applied = meta?.applied ?? (group === SYSTEM_GROUP ? 0 : Number.POSITIVE_INFINITY);
  return applied < logStore.group(group).compacted.index;
}

/** Whether the log knows the members of each group, and each group has a voter on another node. */
function canStartWithoutData({ openLog, self }: OpenEngineDependencies): boolean {
  const logStore = openLog();
  const groups = logStore.known.filter((group) => !logStore.group(group).mustClear);
  return (
    groups.includes(SYSTEM_GROUP) &&
    groups.every((group) => {
      const members = logStore.group(group).base?.membership.configuration;
      return members !== undefined && votersOf(members).join() !== self;
    })
  );
}
