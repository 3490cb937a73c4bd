/**
 * Sizes a node to the machine, so that its connections, open tables and caches fit into what the process may
 * use.
 *
 * Bun ends the process when it needs a file descriptor for itself and there is none. So the node never uses
 * them all.
 */
import type { MachineLimits } from "../env/env.ts";
import { DEFAULT_SERVER_LIMITS, type ServerLimits } from "../net/limits.ts";
import { DEFAULT_LOG_STORE_OPTIONS, type LogStoreOptions } from "../replica/log/log-store.ts";
import { DEFAULT_PAGE_CACHE_BYTES } from "../replica/state/apply-buffer.ts";
import { DEFAULT_LIMITS, type WaitingLimits } from "../settings/config.ts";
import type { GivenSettings } from "../settings/plain-settings.ts";
import { type LsmOptions, sizesFor } from "../storage/lsm-options.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** With fewer open files a node could hardly serve clients. */
export const OPEN_FILES_MIN = 160;
/**
 * Kept free of clients and cached tables: 16 for Bun and its threads, 24 for logs and manifests, 32 for the
 * tables that a flush and a compaction use, 8 for short uses.
 */
const RESERVED_FILES = 80;
/** The memory that an idle connection may cost. */
const CONNECTION_BYTES = 64 * KIB;
/** A queue must have room for a few requests of the largest size. */
const QUEUE_BYTES_MIN = 32 * MIB;
/**
 * A node with leaderless keyspaces has two block caches. Together they must stay below the share of the
 * memory at which the node collects garbage early (`env/memory-guard.ts`).
 */
const BLOCK_CACHE_SHARE_MAX = 1 / 4;

export interface MachineSizes {
  readonly engine: Pick<LsmOptions, "openTables" | "blockCacheBytes" | "memtableBytes">;
  readonly server: Pick<
    ServerLimits,
    | "connectionsMax"
    | "handshakesMax"
    | "refusalsMax"
    | "unfinishedBytesMax"
    | "nodeReadAheadBytesMax"
    | "heldBytesMax"
  >;
  readonly pageCacheBytes: number;
  readonly log: LogStoreOptions;
  readonly waiting: WaitingLimits;
}

export function machineSizes(machine: MachineLimits, { blockCacheMib }: GivenSettings = {}): MachineSizes {
  const { openFilesMax, memoryBytes } = machine;
  const engine = sizesFor(machine);
  const { connectionsMax, handshakesMax, refusalsMax, unfinishedBytesMax, nodeReadAheadBytesMax } =
    DEFAULT_SERVER_LIMITS;
  const handshakes = Math.min(handshakesMax, Math.floor(openFilesMax / 8));
  const refusals = Math.min(refusalsMax, Math.floor(openFilesMax / 32));
  // The connections that this node opens to its peers. Those that peers open count as handshakes.
  const toPeers = Math.min(handshakesMax, Math.floor(openFilesMax / 32));
  const forClients = openFilesMax - RESERVED_FILES - engine.openTables - handshakes - refusals - toPeers;
  const queueBytes = Math.max(QUEUE_BYTES_MIN, Math.floor(memoryBytes / 8));
  const { waiting } = DEFAULT_LIMITS;
  return {
    engine: blockCacheMib === undefined ? engine : { ...engine, blockCacheBytes: blockCacheMib * MIB },
    server: {
      connectionsMax: Math.min(connectionsMax, forClients, Math.floor(memoryBytes / CONNECTION_BYTES)),
      handshakesMax: handshakes,
      refusalsMax: refusals,
      unfinishedBytesMax: Math.min(unfinishedBytesMax, queueBytes),
      nodeReadAheadBytesMax: Math.min(nodeReadAheadBytesMax, Math.floor(memoryBytes / 3)),
      heldBytesMax: Math.min(DEFAULT_SERVER_LIMITS.heldBytesMax, Math.floor(memoryBytes / 4)),
    },
    pageCacheBytes: Math.min(DEFAULT_PAGE_CACHE_BYTES, Math.floor(memoryBytes / 64)),
    log: {
      ...DEFAULT_LOG_STORE_OPTIONS,
      cacheBytes: Math.min(DEFAULT_LOG_STORE_OPTIONS.cacheBytes, Math.floor(memoryBytes / 64)),
    },
    waiting: { ...waiting, forwardedBytesMax: Math.min(waiting.forwardedBytesMax, queueBytes) },
  };
}

/** The sizes for the log, as `machineSizes` has chosen them. */
export function describeSizes(
  { openFilesMax, memoryBytes }: MachineLimits,
  { engine, server, pageCacheBytes }: MachineSizes,
): Readonly<Record<string, unknown>> {
  return {
    openFilesMax,
    memoryMiB: Math.floor(memoryBytes / MIB),
    clientsMax: server.connectionsMax,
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
  return `--block-cache-mib must be a number from 1 to ${cacheMibMax} here, found ${blockCacheMib}: the cache may take a quarter of the ${Math.floor(memoryBytes / MIB)} MiB of memory that this process may use`;
}

/** Why a node can't run within these limits, and what to do. `undefined`: it can. */
export function faultOfMachine({ openFilesMax }: MachineLimits): string | undefined {
  if (openFilesMax >= OPEN_FILES_MIN) return undefined;
  return `this process may open only ${openFilesMax} files and connections, and a node needs at least ${OPEN_FILES_MIN}; raise the limit with \`ulimit -n\`, or with LimitNOFILE= in a systemd unit`;
}
