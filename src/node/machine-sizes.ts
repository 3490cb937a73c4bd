/**
 * Sizes a node to the machine, so that its connections, open tables and caches fit into what the process may
 * use.
 *
 * Bun ends the process when it needs a file descriptor for itself and there is none. So the node never uses
 * them all.
 */
import { stepLimitsOf, stepMibFor } from "../../protocol/step-limits.ts";
import type { MachineLimits } from "../env/env.ts";
import {
  BLOCK_CACHE_SHARE_MAX,
  type EngineSizes,
  type IndexMemory,
  indexMemory,
  MEMORY_BYTES_MIN,
  type MemoryShares,
  memoryShares,
} from "../memory/memory-shares.ts";
import { DEFAULT_SERVER_LIMITS, type ServerLimits } from "../net/limits.ts";
import { DEFAULT_LOG_STORE_OPTIONS, type LogStoreOptions } from "../replica/log/log-store.ts";
import { DEFAULT_LIMITS, type WaitingLimits } from "../settings/config.ts";
import type { GivenSettings } from "../settings/plain-settings.ts";
import { LSM_DEFAULTS, type LsmOptions, OPEN_TABLE_BYTES, sizesFor } from "../storage/lsm-options.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** With fewer open files a node could hardly serve clients. */
export const OPEN_FILES_MIN = 160;
/**
 * Kept free of clients and cached tables: 16 for Bun and its threads, 24 for logs and manifests, 32 for the
 * tables that a flush and a compaction use, 8 for short uses.
 */
const RESERVED_FILES = 80;
/** A node accepts one client for this much of its memory, so that idle ones cannot fill the account. */
const MEMORY_PER_CLIENT = 64 * KIB;
/** A write in flight has about this many copies: in the log, in messages to followers, and in the engine. */
const WRITE_COPIES = 4;

type Engine = Pick<LsmOptions, "openTables" | "blockCacheBytes" | "memtableBytes">;

export interface MachineSizes {
  readonly shares: MemoryShares;
  readonly indexMemory: IndexMemory;
  readonly stepMib: number;
  readonly engine: Engine;
  readonly leaderlessEngine: Engine;
  readonly server: Pick<
    ServerLimits,
    | "connectionsMax"
    | "handshakesMax"
    | "refusalsMax"
    | "accountBytes"
    | "writeBytesMax"
    | "heldBytesMax"
    | "gatherBytesMax"
    | "replyBytesMax"
    | "writeFrameBytesMax"
  >;
  readonly pageCacheBytes: number;
  readonly log: LogStoreOptions;
  readonly waiting: WaitingLimits;
}

/** The limits of the process, with the memory that `--memory-mib` allows. */
export function ownLimits(machine: MachineLimits, { memoryMib }: GivenSettings): MachineLimits {
  return {
    ...machine,
    memoryBytes: Math.min(machine.memoryBytes, (memoryMib ?? Number.POSITIVE_INFINITY) * MIB),
  };
}

export function machineSizes(machine: MachineLimits, settings: GivenSettings = {}): MachineSizes {
  const { openFilesMax, memoryBytes } = machine;
  const { blockCacheMib, stepMib = stepMibFor(memoryBytes) } = settings;
  const { stepBytesMax, commandBytesMax } = stepLimitsOf(stepMib);
  const cache = blockCacheMib === undefined ? {} : { blockCacheBytes: blockCacheMib * MIB };
  const engine = { ...sizesFor(machine), ...cache };
  const second = sizesFor({ openFilesMax, memoryBytes: memoryBytes / 2 });
  // Few nodes have leaderless keyspaces, so a second large cache must not shrink the account of the others.
  const shares = memoryShares(memoryBytes, engineSizes(engine), engineSizes(second));
  const { connectionsMax, handshakesMax, refusalsMax, writeBytesMax, gatherBytesMax, replyBytesMax } =
    DEFAULT_SERVER_LIMITS;
  const handshakes = Math.min(handshakesMax, Math.floor(openFilesMax / 8));
  const refusals = Math.min(refusalsMax, Math.floor(openFilesMax / 32));
  // The connections that this node opens to its peers. Those that peers open count as handshakes.
  const toPeers = Math.min(handshakesMax, Math.floor(openFilesMax / 32));
  const forClients = openFilesMax - RESERVED_FILES - engine.openTables - handshakes - refusals - toPeers;
  return {
    shares,
    indexMemory: indexMemory(memoryBytes, shares),
    stepMib,
    engine,
    leaderlessEngine: { ...second, ...cache },
    server: {
      connectionsMax: Math.min(connectionsMax, forClients, Math.floor(memoryBytes / MEMORY_PER_CLIENT)),
      handshakesMax: handshakes,
      refusalsMax: refusals,
      accountBytes: shares.account,
      writeBytesMax: Math.min(writeBytesMax, shares.replication / WRITE_COPIES),
      heldBytesMax: shares.largestRequest,
      gatherBytesMax: Math.max(gatherBytesMax, stepBytesMax),
      replyBytesMax: Math.max(replyBytesMax, 2 * commandBytesMax),
      writeFrameBytesMax: commandBytesMax,
    },
    pageCacheBytes: Math.floor(shares.pageCaches / 3),
    log: { ...DEFAULT_LOG_STORE_OPTIONS, cacheBytes: shares.logCache },
    // The account pays for the requests of connected clients. This limit is for those of the others.
    waiting: { ...DEFAULT_LIMITS.waiting, forwardedBytesMax: shares.account + shares.largestRequest },
  };
}

function engineSizes({ blockCacheBytes, memtableBytes, openTables }: Engine): EngineSizes {
  const memtables = LSM_DEFAULTS.sealedMemtablesStop + 1;
  return { blockCacheBytes, otherBytes: memtables * memtableBytes + openTables * OPEN_TABLE_BYTES };
}

/** The sizes for the log, as `machineSizes` has chosen them. */
export function describeSizes(
  { openFilesMax, memoryBytes }: MachineLimits,
  { engine, server, pageCacheBytes, stepMib }: MachineSizes,
): Readonly<Record<string, unknown>> {
  return {
    openFilesMax,
    memoryMiB: Math.floor(memoryBytes / MIB),
    stepMib,
    clientsMax: server.connectionsMax,
    clientMemoryMiB: Math.floor(server.accountBytes / MIB),
    openTables: engine.openTables,
    blockCacheMiB: Math.floor(engine.blockCacheBytes / MIB),
    pageCacheMiB: Math.floor(pageCacheBytes / MIB),
    memtableMiB: Math.floor(engine.memtableBytes / MIB),
  };
}

/** Why a setting is too large for this machine, or `undefined` if all of them fit. */
export function faultOfSettings(
  { memoryBytes }: MachineLimits,
  { blockCacheMib }: GivenSettings,
): string | undefined {
  const cacheMibMax = Math.floor((BLOCK_CACHE_SHARE_MAX * memoryBytes) / MIB);
  if (blockCacheMib === undefined || blockCacheMib <= cacheMibMax) return undefined;
  return `--block-cache-mib must be a number from 1 to ${cacheMibMax} here, found ${blockCacheMib}: the cache may take a quarter of the ${Math.floor(memoryBytes / MIB)} MiB of memory that this node may use (see --memory-mib)`;
}

/** What the operator should know about the node's memory, if anything. */
export function memoryWarning(
  { memoryBytes }: MachineLimits,
  { memoryMib }: GivenSettings,
): string | undefined {
  const mib = Math.floor(memoryBytes / MIB);
  if (memoryBytes < MEMORY_BYTES_MIN)
    return `this node has ${mib} MiB of memory, and may exceed that under load; give it at least ${MEMORY_BYTES_MIN / MIB} MiB`;
  if (memoryMib === undefined || memoryMib <= mib) return undefined;
  return `--memory-mib is ${memoryMib}, but this process may use only ${mib} MiB; the node keeps to that`;
}

/** Why a node can't run within these limits, and what to do. `undefined`: it can. */
export function faultOfMachine({ openFilesMax }: MachineLimits): string | undefined {
  if (openFilesMax >= OPEN_FILES_MIN) return undefined;
  return `this process may open only ${openFilesMax} files and connections, and a node needs at least ${OPEN_FILES_MIN}; raise the limit with \`ulimit -n\`, or with LimitNOFILE= in a systemd unit`;
}
