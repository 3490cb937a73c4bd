import type { Random } from "../../../src/lib/prng.ts";
import { DEFAULT_FEED_SIZES } from "../../../src/replica/feed/feed-sizes.ts";
import { DEFAULT_TIMING_OPTIONS } from "../../../src/settings/timings.ts";
import { DAMAGING, type FaultKind } from "../faults/fault-kinds.ts";
import type { Profile } from "./profile.ts";

export interface WatchProfile {
  /** The numbers of clients in each keyspace. */
  readonly writers: number;
  readonly watchers: number;
  /** A second keyspace, which is flushed too. */
  readonly keyspace: "sharded" | "colocated" | undefined;
  /** Whether the first node keeps no history, so that it must ask the other replicas while it leads. */
  readonly hasForgetfulNode: boolean;
}

/** The watchers of runs that are about something else. */
export const FEW_WATCHERS: WatchProfile = {
  writers: 1,
  watchers: 2,
  keyspace: undefined,
  hasForgetfulNode: false,
};

const UNLIMITED_LOG_BYTES = 1 << 30;
/** After these, a replica may lack entries that are within the limits of its history. */
const FORGETTING: readonly FaultKind[] = ["members", "diskfull", ...DAMAGING];

/** How the scenario `watch` changes a drawn profile. */
export function drawWatch(random: Random, drawn: Profile): Partial<Profile> {
  const { sizes, kinds, collectionBytes } = drawn;
  const isStable = random.below(2) === 0;
  const isLogShort = !isStable && random.below(2) === 0;
  const pageBytes = 64 << random.below(5);
  const cutBytes = random.below(2) === 0 ? pageBytes * (1 + random.below(3)) : DEFAULT_FEED_SIZES.cutBytes;
  return {
    kinds,
    ...(isStable && {
      nodes: 3,
      joiners: 0,
      kinds: kinds.filter((kind) => !FORGETTING.includes(kind)),
      lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
    }),
    shards: random.below(4) === 0 ? 2 : 4,
    groups: 1,
    spansShards: random.below(3) === 0,
    clients: 1,
    keys: 6,
    valueBytesMax: 200,
    collectionBytes: Math.min(collectionBytes, 8192),
    faultsMs: 3000 + random.below(3000),
    normal: { syncMs: 4 << random.below(3), latencyMs: 2 << random.below(3) },
    isLeaderless: false,
    watch: {
      writers: 2,
      watchers: 3,
      keyspace: random.below(4) === 0 ? "colocated" : "sharded",
      hasForgetfulNode: isStable,
    },
    sizes: {
      ...sizes,
      engine: {
        ...sizes.engine,
        memtableBytes: 4096 << random.below(2),
        tableBytes: 8192,
        level1Bytes: 32_768,
      },
      log: { segmentBytes: 8192, cacheBytes: 4096 },
      logBytesMax: isLogShort ? 16_384 << random.below(3) : UNLIMITED_LOG_BYTES,
      snapshots: { ...sizes.snapshots!, partBytes: 512 << random.below(4), windowBytes: 8192 },
      feed: { pageBytes, cutBytes },
    },
  };
}

/** Like `watch`, with fewer watchers. Wall clocks stay right, so that the times of an archive are known. */
export function drawBackup(random: Random, drawn: Profile): Partial<Profile> {
  const changes = drawWatch(random, { ...drawn, kinds: drawn.kinds.filter((kind) => kind !== "jump") });
  const acrossGroups = random.below(2) === 0 && { groups: 2, spansShards: true, faultPauseMs: 1500 };
  return { ...changes, ...acrossGroups, watch: { ...changes.watch!, watchers: 1 } };
}

/** Whether a majority of each group keeps all entries of the run. */
export function keepsHistory({ nodes, replicas, kinds, lostAfterMs, sizes }: Profile): boolean {
  return (
    nodes === replicas &&
    !kinds.some((kind) => FORGETTING.includes(kind)) &&
    lostAfterMs === DEFAULT_TIMING_OPTIONS.lostAfterMs &&
    sizes.logBytesMax === UNLIMITED_LOG_BYTES
  );
}
