import { DamageRecord } from "../cluster/damage/damage-record.ts";
import { KeptFiles } from "../cluster/damage/kept-files.ts";
import { openEngine } from "../cluster/damage/open-engine.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { DEFAULT_LOG_STORE_OPTIONS, LogStore } from "../replica/log/log-store.ts";
import { SealTracker } from "../replica/seal-tracker.ts";
import { ApplyBuffer } from "../replica/state/apply-buffer.ts";
import { DATA_PREFIX_BYTES, ENGINE_LIMITS } from "../replica/state/engine-keys.ts";
import { openLsm } from "../storage/lsm.ts";
import type { Damage } from "../storage/storage-error.ts";
import { DiskReads } from "../storage/table/disk-reads.ts";
import type { Parts } from "./components.ts";
import type { Services } from "./services.ts";

/** Opens the engine of the Raft groups and the Raft log. */
export async function openStorage(
  services: Services,
  identity: Identity,
): Promise<
  Pick<
    Parts,
    "disk" | "seals" | "engineOptions" | "damage" | "kept" | "engine" | "isEmptied" | "logStore" | "buffer"
  >
> {
  const { env } = services;
  const { id, dataDirectory } = services.config;
  const { onFatal } = services.options;
  const disk = new DiskReads(env.clock, env.log);
  const seals = new SealTracker();
  const { compression } = services.settings;
  const engineOptions = {
    ...ENGINE_LIMITS,
    sectionPrefixBytes: DATA_PREFIX_BYTES,
    compression,
    ...services.options.engine,
    onFatal,
  };
  const damage = new DamageRecord(env, dataDirectory);
  const onDamage = (found: Damage): void => damage.found("engine", found);
  const kept = new KeptFiles(env, dataDirectory, "damaged");
  const { log = DEFAULT_LOG_STORE_OPTIONS } = services.options;
  const logOptions = { ...log, beforeRead: services.time.pauses.expect };
  let openedLog: LogStore | undefined;
  // If it can, the engine opens first. It removes leftover files, whose space a full disk may need for the
  // log.
  const openLog = (): LogStore => (openedLog ??= LogStore.open(env, `${dataDirectory}/raft-log`, logOptions));
  const directory = `${dataDirectory}/engine`;
  const { engine, isEmptied } = await openEngine({
    env,
    self: id,
    directory,
    shards: identity.metadata.initialVoters.length,
    openLog,
    record: damage,
    kept,
    open: () => openLsm({ ...env, disk }, directory, { ...engineOptions, onDamage }, seals),
  });
  const logStore = openLog();
  const buffer = new ApplyBuffer(engine, services.options.pageCacheBytes, services.options.chunkBytes);
  return { disk, seals, engineOptions, damage, kept, engine, isEmptied, logStore, buffer };
}
