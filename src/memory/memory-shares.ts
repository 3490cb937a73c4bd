/**
 * The table that divides a node's memory (`docs/internals/decisions/time-and-memory.md#the-memory-account`).
 * Each cache and buffer has a share, and the account of the clients gets what is left.
 */

const MIB = 1024 * 1024;

/** With less memory the shares do not fit, and the node warns. */
export const MEMORY_BYTES_MIN = 512 * MIB;
/** A cache that the operator has enlarged may take this share of the memory. */
export const BLOCK_CACHE_SHARE_MAX = 1 / 4;
/** The account must hold a few values of the largest size, even on a machine that is too small. */
const ACCOUNT_BYTES_MIN = 32 * MIB;
/** The JavaScript objects that the account pays for leave garbage in proportion. */
const ACCOUNT_SHARE_MAX = 1 / 3;
const INDEX_SHARE_OF_ACCOUNT = 1 / 3;

export interface EngineSizes {
  readonly blockCacheBytes: number;
  /** All memtables and open tables. */
  readonly otherBytes: number;
}

/** In bytes. */
export interface MemoryShares {
  /** The program, its compiled code and its threads. */
  readonly runtime: number;
  readonly blockCache: number;
  readonly memtables: number;
  /** The second engine, which only a node with leaderless keyspaces opens. */
  readonly leaderlessEngine: number;
  /** Three caches of equal size: pages of collections, edited strings, and a leader's drafts of those. */
  readonly pageCaches: number;
  readonly logCache: number;
  readonly spareBuffers: number;
  /** The copies of the writes in flight: in the log, in messages to followers, and while they are applied. */
  readonly replication: number;
  /** One command that is running, or one request that exceeds the account. Garbage uses the same room. */
  readonly largestRequest: number;
  readonly account: number;
}

export function memoryShares(
  memoryBytes: number,
  engine: EngineSizes,
  leaderless: EngineSizes,
): MemoryShares {
  const share = (divisor: number, mibMax: number): number =>
    Math.min(mibMax * MIB, Math.floor(memoryBytes / divisor));
  const fixed = {
    runtime: 80 * MIB,
    blockCache: engine.blockCacheBytes,
    memtables: engine.otherBytes,
    leaderlessEngine: leaderless.blockCacheBytes + leaderless.otherBytes,
    pageCaches: 3 * share(64, 32),
    logCache: share(64, 16),
    spareBuffers: share(32, 32),
    replication: share(16, 128),
    largestRequest: share(4, 256),
  };
  const left = Object.values(fixed).reduce((rest, bytes) => rest - bytes, memoryBytes);
  const account = Math.max(ACCOUNT_BYTES_MIN, Math.min(left, Math.floor(ACCOUNT_SHARE_MAX * memoryBytes)));
  return { ...fixed, account };
}

export interface IndexMemory {
  /** The memory that the shares leave unassigned. Beyond it, search indexes draw on the account. */
  readonly ownBytes: number;
  readonly bytesMax: number;
}

export function indexMemory(memoryBytes: number, shares: MemoryShares): IndexMemory {
  const left = Object.values(shares).reduce((rest, bytes) => rest - bytes, memoryBytes);
  const ownBytes = Math.max(0, left);
  return { ownBytes, bytesMax: ownBytes + Math.floor(INDEX_SHARE_OF_ACCOUNT * shares.account) };
}

/** The bounds on the writes that pile up behind a slow disk, a lock or the coordinator. */
export interface BacklogLimits {
  /** Of a queue that refuses further requests, and of the data that the coordinator fetches for a batch. */
  readonly queuedBytesMax: number;
  /** Of a group's unapplied writes, and of the node's unsynced log. Further writes wait. */
  readonly pendingBytesMax: number;
}

/** Programs rely on queues of this size. More pending writes would only lengthen the syncs. */
export const DEFAULT_BACKLOG: BacklogLimits = { queuedBytesMax: 64 * MIB, pendingBytesMax: 64 * MIB };

export function backlogLimits({ largestRequest, replication }: MemoryShares): BacklogLimits {
  return {
    queuedBytesMax: Math.max(DEFAULT_BACKLOG.queuedBytesMax, Math.floor(largestRequest / 2)),
    pendingBytesMax: Math.min(DEFAULT_BACKLOG.pendingBytesMax, replication),
  };
}
