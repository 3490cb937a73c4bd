import type { Random } from "../../../src/lib/prng.ts";
import { DAMAGING } from "../faults/fault-kinds.ts";
import { SPLITS_FROM_MS } from "../scenarios/scenarios.ts";
import type { Profile } from "./profile.ts";

/** Automatic splits begin this long after a node has joined. */
const GROWTH_MS = 3000;

/**
 * How the scenario `splits` changes a drawn profile. Its runs are short and have few clients, so that
 * thousands are affordable.
 */
export function drawSplits(random: Random, { sizes, kinds, collectionBytes }: Profile): Partial<Profile> {
  const isAutomatic = random.below(12) === 0;
  const [nodes, joiners, replicas] = isAutomatic ? [3, 1, 3] : CLUSTERS[random.below(CLUSTERS.length)]!;
  const shards = random.below(4) === 0 ? 2 : 4;
  const groups = isAutomatic ? "auto" : shards > 2 && random.below(6) === 0 ? 2 : 1;
  const hasMoves = nodes + joiners > replicas;
  // A cluster that gains one node and loses another has not grown.
  const excluded = ["members", ...(isAutomatic ? DAMAGING : [])];
  const planned = kinds.filter((kind) => !excluded.includes(kind) && random.below(3) === 0);
  // A large memtable keeps a split unflushed, so that a restart replays it. A small one lets the log be
  // compacted, so that a member skips it.
  const memtableBytes = random.below(3) === 0 ? 1 << 17 : 2048 << random.below(2);
  return {
    nodes,
    joiners,
    replicas,
    shards,
    groups,
    spansShards: groups === 1 && random.below(3) === 0,
    clients: 3,
    keys: 6 + random.below(10),
    valueBytesMax: 200,
    collectionBytes: Math.min(collectionBytes, 8192),
    faultsMs: SPLITS_FROM_MS + (isAutomatic ? GROWTH_MS : 0) + (hasMoves ? 1600 : 1200) + random.below(800),
    normal: { syncMs: 4 << random.below(2), latencyMs: 2 << random.below(3) },
    kinds: hasMoves ? [...planned, "members"] : planned,
    isLeaderless: random.below(3) === 0,
    sizes: {
      ...sizes,
      engine: { ...sizes.engine, memtableBytes, tableBytes: 8192, level0Tables: 4, level1Bytes: 32_768 },
      log: { segmentBytes: 8192, cacheBytes: 4096 },
      logBytesMax: 1024,
      snapshots: { ...sizes.snapshots!, partBytes: 512 << random.below(4), windowBytes: 8192 },
    },
  };
}

const CLUSTERS: readonly (readonly [nodes: number, joiners: number, replicas: number])[] = [
  [3, 0, 3],
  [3, 0, 3],
  [3, 0, 3],
  [3, 1, 3],
  [4, 0, 3],
  [4, 0, 3],
  [3, 0, 2],
  [2, 0, 1],
];
