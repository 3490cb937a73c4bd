import type { Random } from "../../../src/lib/prng.ts";
import type { NodeOptions } from "../../../src/node/node-options.ts";
import { DEFAULT_SNAPSHOT_SIZES, type SnapshotSizes } from "../../../src/replica/snapshot/snapshot-format.ts";
import type { OutageMode } from "../../../src/server/redis/connection/outage-errors.ts";
import type { PipelineOrder } from "../../../src/server/redis/context.ts";
import { DEFAULT_TIMING_OPTIONS } from "../../../src/settings/timings.ts";
import { FAULT_KINDS, type FaultKind } from "../faults/fault-kinds.ts";
import type { Scenario } from "../scenarios/scenarios.ts";
import type { LinkShape } from "../world/slow-link.ts";
import type { ColdProfile } from "./cold-profile.ts";
import type { SimulationOptions } from "./options.ts";
import { drawQueues, type QueuesProfile } from "./queues-profile.ts";
import { drawSplits } from "./splits-profile.ts";
import { drawTransactions } from "./transactions-profile.ts";
import { drawBackup, drawWatch, FEW_WATCHERS, type WatchProfile } from "./watch-profile.ts";

/** The properties of a run, except for the single faults. */
export interface Profile {
  readonly scenario: Scenario;
  readonly nodes: number;
  /** Nodes that may join, in runs that change members. */
  readonly joiners: number;
  /** The number of replicas of each shard. */
  readonly replicas: number;
  readonly shards: number;
  /**
   * The number of initial groups, which split on request. `auto`: the cluster decides. `undefined`: one group
   * per shard.
   */
  readonly groups?: number | "auto" | undefined;
  /**
   * Whether clients use keys of several shards atomically, which needs the coordinator among several groups.
   */
  readonly spansShards?: boolean;
  /** The wall clock of each node is off by up to this much from the start. */
  readonly skewMsMax?: number;
  readonly clients: number;
  readonly keys: number;
  readonly rows: number;
  /** Longest value, in bytes. */
  readonly valueBytesMax: number;
  readonly faultsMs: number;
  /** The mean time between two planned faults, if it is not drawn. */
  readonly faultPauseMs?: number;
  /** See `NetworkClientOptions.timeoutMsMax`. */
  readonly timeoutMsMax?: number;
  /** Whether no faults are aimed at splits. */
  readonly sparesSplits?: boolean;
  /** Longest delays of disks and network without faults. Longer delays put more requests in flight. */
  readonly normal: { readonly syncMs: number; readonly latencyMs: number };
  /** The kinds of faults that happen. */
  readonly kinds: readonly FaultKind[];
  /**
   * The clock drift that the nodes are configured for: 0 without leases, otherwise at least the real drift.
   */
  readonly leaseDriftPercent: number;
  /**
   * Nodes that are down for longer are replaced. Most runs have the default, which is longer than the run.
   */
  readonly lostAfterMs: number;
  /** Whether there are leaderless keyspaces too. */
  readonly isLeaderless: boolean;
  /** About the most bytes in the collections of a client. */
  readonly collectionBytes: number;
  /** Without watchers, nodes keep no history. */
  readonly watch?: WatchProfile;
  /** With it, the clients of job queues replace all others. */
  readonly queues?: QueuesProfile;
  readonly pipelineOrder?: PipelineOrder;
  readonly redisOutage?: OutageMode;
  /** Without it, no request waits for a read from the disk. */
  readonly cold?: ColdProfile;
  /** The links between the nodes. Without it, they have no rate. */
  readonly links?: LinkShape;
  /** The label `leader-priority` of each node, the founders first. */
  readonly priorities?: readonly number[];
  /** Work takes this many times the estimates that the nodes charge. Without it, work takes no time. */
  readonly costFactor?: number;
  /** The number of rounds of lasting faults, which follow the planned ones. */
  readonly lastingRounds?: number;
  readonly sizes: Pick<
    NodeOptions,
    | "engine"
    | "log"
    | "replication"
    | "snapshots"
    | "feed"
    | "waiting"
    | "server"
    | "pageCacheBytes"
    | "chunkBytes"
  > & {
    readonly logBytesMax: number;
  };
}

/**
 * Draws a profile. Options override what is drawn. Scenarios have their own `scenarioRandom`, so that a new
 * one does not change the runs without a scenario.
 */
export function drawProfile(random: Random, scenarioRandom: Random, options: SimulationOptions): Profile {
  // Few keys, so that operations conflict, or so many that the data fill several levels of the engine.
  const isWide = random.below(4) === 0;
  const drawn = {
    nodes: 3 + Math.max(0, random.below(5) - 2),
    joiners: 1 + random.below(2),
    replicas: 3,
    shards: 1 << random.below(3),
    clients: 3 + random.below(8),
    keys: isWide ? 60 + random.below(100) : 4 + random.below(12),
    rows: 1 + random.below(3),
    valueBytesMax: isWide ? 600 : 200,
    faultsMs: 3000 + random.below(6000),
    normal: { syncMs: 4 << random.below(5), latencyMs: 2 << random.below(4) },
    kinds: FAULT_KINDS.filter(() => random.below(2) === 0),
    leaseDriftPercent: random.below(2) === 0 ? 0 : 10 + random.below(10),
    sizes: {
      engine: {
        memtableBytes: 1024 << random.below(4),
        blockBytes: 256,
        tableBytes: 512 << random.below(3),
        level0Tables: 2,
        // Small enough for a few kilobytes of data to fill several levels.
        level1Bytes: 512 << random.below(isWide ? 2 : 5),
        levelSizeRatio: 2 + random.below(3),
        manifestBytes: 2048,
      },
      log: { segmentBytes: 2048 << random.below(4), cacheBytes: 1024 },
      // In two of three runs, a node that was down needs a snapshot.
      logBytesMax: random.below(3) === 0 ? 1 << 30 : 4096 << random.below(3),
      // Small appends, so that a follower catches up in several steps, and some appends arrive late.
      replication: {
        appendBytesMax: 64 << random.below(8),
        inflightAppendsMax: 1 + random.below(16),
        inflightBytesMax: 1 << 20,
      },
      snapshots: drawSnapshotSizes(random),
      // Enough for the clients, but not for the fault `overload`.
      waiting: { requestsMax: 16 << random.below(6), forwardedBytesMax: 16_384 << random.below(4) },
    },
    lostAfterMs: random.below(2) === 0 ? DEFAULT_TIMING_OPTIONS.lostAfterMs : 2000 + random.below(2000),
    isLeaderless: random.below(2) === 0,
    collectionBytes: 4096 << random.below(4),
  };
  // A long read is returned in parts of a quarter of this size.
  const replyBytesPause = random.below(3) === 0 ? undefined : 4096 << random.below(2);
  // A few connections fill this account, so the node is nearly always short of memory.
  const account = replyBytesPause === 8192 ? { accountBytes: 96 * 1024 } : {};
  const server = replyBytesPause === undefined ? {} : { replyBytesPause, ...account };
  const drawnScenario = drawScenario(scenarioRandom, options.faults ?? drawn.kinds, options.nodes);
  const scenario = options.scenario ?? drawnScenario;
  const needed = FAULTS_NEEDED[scenario].filter((kind) => !drawn.kinds.includes(kind));
  const kinds = options.faults ?? [...drawn.kinds, ...needed];
  const changed = {
    ...drawn,
    scenario,
    kinds,
    ...PROFILE_CHANGES[scenario](scenarioRandom, { ...drawn, scenario, kinds }),
  };
  // From one page in each cache to all pages.
  const pageCacheBytes = 4096 << (2 * random.below(5));
  // Most strings and documents are then stored in chunks.
  const chunkBytes = pageCacheBytes === 4096 ? 32 : 8;
  // A small memtable is sealed with nearly every write of a page, so that few edits happen in place.
  const isRoomy = scenario === "any" && random.below(4) === 0;
  // A snapshot's shards are often large enough for an import, and often not.
  const largeSectionBytes = drawn.sizes.engine.memtableBytes / 2;
  const engine = { largeSectionBytes, ...changed.sizes.engine, ...(isRoomy && { memtableBytes: 1 << 16 }) };
  const profile = {
    ...changed,
    ...(options.scenario === undefined && drawGroups(scenarioRandom, changed)),
    ...(WITH_FEW_WATCHERS.includes(scenario) && scenarioRandom.below(3) === 0 && { watch: FEW_WATCHERS }),
    sizes: { ...changed.sizes, engine, server, pageCacheBytes, chunkBytes },
    // A snapshot must not take much longer than its scenario allows.
    collectionBytes: Math.min(
      changed.collectionBytes,
      SNAPSHOT_WINDOWS_MAX * changed.sizes.snapshots!.windowBytes,
    ),
    nodes: options.nodes || changed.nodes,
    clients: options.clients || (WITH_FEW_CLIENTS.includes(scenario) ? changed : drawn).clients,
    faultsMs: options.minutes * 60_000 || changed.faultsMs,
    kinds: options.faults ?? changed.kinds,
    // Automatic splits need a cluster that grows from three nodes and loses none.
    ...(changed.groups === "auto" && (options.faults !== undefined || options.nodes > 0) && { groups: 1 }),
    isLeaderless: options.isLeaderless ?? changed.isLeaderless,
  };
  if (scenarioRandom.below(4) !== 0) return profile;
  // Many ordinary steps then count as large, and make their nodes pause.
  const largeBytes = 512 << scenarioRandom.below(4);
  return { ...profile, sizes: { ...profile.sizes, server: { ...server, largeBytes } } };
}

/** Lets the groups split in two thirds of the runs whose scenario does not depend on one group per shard. */
function drawGroups(random: Random, { scenario, shards }: Profile): Partial<Profile> {
  if (!["any", "churn", "snapshots"].includes(scenario)) return {};
  if (random.below(3) === 0) return { spansShards: random.below(2) === 0 };
  return { shards: Math.max(2, shards), groups: 1, spansShards: random.below(3) === 0 };
}

function drawScenario(random: Random, kinds: readonly FaultKind[], nodes: number): Scenario {
  const drawn = random.below(4);
  // With as many nodes as replicas, every node holds every shard.
  const isSparse = nodes === 0 || nodes >= SPARSE_NODES;
  if (drawn < 2 && isSparse && kinds.includes("members")) return drawn === 0 ? "churn" : "rejoin";
  if (random.below(4) === 0 && kinds.includes("diskloss")) return "bootstrap";
  if (random.below(9) === 0) return "figure-8";
  if (random.below(5) === 0) return "snapshots";
  if (random.below(12) === 0) return "leader-loss";
  if (random.below(4) === 0) return random.below(2) === 0 ? "splits" : "transactions";
  if (random.below(4) > 0) return "any";
  return random.below(3) === 0 ? "backup" : "watch";
}

/** A third of the runs of these scenarios have watchers. */
const WITH_FEW_WATCHERS: readonly Scenario[] = ["any", "churn"];
const WITH_FEW_CLIENTS: readonly Scenario[] = [
  "splits",
  "transactions",
  "watch",
  "backup",
  "writes",
  "queues",
];

/** The fault kinds that a scenario needs. */
const FAULTS_NEEDED: Readonly<Record<Scenario, readonly FaultKind[]>> = {
  any: [],
  churn: ["members"],
  rejoin: ["members"],
  bootstrap: ["diskloss"],
  snapshots: [],
  "figure-8": [],
  "leader-loss": [],
  availability: [],
  "wrong-clock": ["jump", "restart"],
  hints: ["partition"],
  "late-return": [],
  splits: [],
  transactions: [],
  watch: [],
  backup: [],
  writes: [],
  queues: [],
  "lost-majority": [],
  gates: [],
};

/** The collections of a client fit into this many round trips of a snapshot stream. */
const SNAPSHOT_WINDOWS_MAX = 16;

/** The least number of nodes with which some node lacks some shard. */
const SPARSE_NODES = 4;

/** How a scenario changes the drawn profile. */
const PROFILE_CHANGES: Readonly<Record<Scenario, (random: Random, drawn: Profile) => Partial<Profile>>> = {
  any: () => ({}),
  // These two have simulations of their own.
  gates: () => ({}),
  "lost-majority": () => ({}),
  splits: drawSplits,
  transactions: drawTransactions,
  watch: drawWatch,
  backup: drawBackup,
  queues: drawQueues,
  writes: (random, { sizes }) => ({
    nodes: 3,
    joiners: 0,
    replicas: 3,
    shards: 1,
    clients: 4,
    keys: 6 + random.below(6),
    valueBytesMax: 200,
    faultsMs: 5000,
    // Commits are slow enough for several entries to be pending.
    normal: { syncMs: 24, latencyMs: 4 },
    kinds: [],
    leaseDriftPercent: 0,
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
    isLeaderless: false,
    collectionBytes: 16_384,
    sizes: {
      ...sizes,
      engine: { ...sizes.engine, memtableBytes: 8192, tableBytes: 8192, level1Bytes: 32_768 },
      log: { segmentBytes: 8192, cacheBytes: 4096 },
      logBytesMax: 4096,
      replication: { appendBytesMax: 8192, inflightAppendsMax: 16, inflightBytesMax: 1 << 20 },
      // A leader keeps its log for a silent receiver of an earlier snapshot until it gives up.
      snapshots: { partBytes: 4096, windowBytes: 32_768, giveUpMs: 1500 },
    },
  }),
  churn: (random, { sizes }) => ({
    nodes: SPARSE_NODES + random.below(2),
    joiners: 1,
    replicas: [1, 2, 3, 3][random.below(4)]!,
    shards: 2 << random.below(2),
    faultsMs: 8000 + random.below(5000),
    // The data of a new replica are flushed long before it votes, or not at all.
    sizes:
      random.below(2) === 0
        ? sizes
        : { ...sizes, engine: { ...sizes.engine, memtableBytes: 1024 << random.below(10) } },
  }),
  rejoin: (random, { sizes, kinds }) => ({
    nodes: SPARSE_NODES,
    replicas: 3,
    shards: 2,
    keys: 4 + random.below(12),
    valueBytesMax: 200,
    faultsMs: 13_000,
    normal: { syncMs: 4 << random.below(2), latencyMs: 2 << random.below(2) },
    // One node is down already, and the others must make progress.
    kinds: kinds.filter((kind) => GENTLE.includes(kind)),
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
    // Nothing is compacted, so a returning replica gets the log from the start, in small steps.
    sizes: {
      ...sizes,
      engine: { ...sizes.engine, memtableBytes: 1 << 20 },
      log: { segmentBytes: 1 << 15, cacheBytes: 1024 },
      logBytesMax: 1 << 30,
      replication: {
        appendBytesMax: 64 << random.below(3),
        inflightAppendsMax: 1 + random.below(4),
        inflightBytesMax: 1 << 20,
      },
    },
  }),
  bootstrap: (random, { kinds }) => {
    const isGentle = random.below(2) === 0;
    return {
      faultsMs: 6000 + random.below(3000),
      normal: { syncMs: 4 << random.below(3), latencyMs: 2 << random.below(3) },
      // One disk is lost and a minority is down already. Before the cluster is founded no node can join it.
      kinds: kinds.filter((kind) => !UNFOUNDED.includes(kind) && (!isGentle || GENTLE.includes(kind))),
    };
  },
  snapshots: (random, { sizes, kinds }) => {
    const partBytes = 32 << random.below(3);
    return {
      nodes: 3,
      replicas: 3,
      shards: 1 << random.below(2),
      clients: 6 + random.below(5),
      keys: 20 + random.below(40),
      valueBytesMax: 200,
      faultsMs: 6000 + random.below(4000),
      normal: { syncMs: 4 << random.below(2), latencyMs: 4 << random.below(3) },
      // Streams need a leader that stays up. The scenario itself interrupts them.
      kinds: random.below(8) === 0 ? kinds : kinds.filter((kind) => GENTLE.includes(kind)),
      lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
      sizes: {
        ...sizes,
        // Short logs, so that a node needs a snapshot after a short outage, and streams of dozens of parts.
        engine: { ...sizes.engine, memtableBytes: 1024 << random.below(2) },
        log: { segmentBytes: 2048, cacheBytes: 1024 },
        logBytesMax: 4096,
        snapshots: {
          partBytes,
          windowBytes: partBytes * (2 + random.below(7)),
          giveUpMs: random.below(3) > 0 ? 1050 + random.below(700) : DEFAULT_SNAPSHOT_SIZES.giveUpMs,
        },
      },
    };
  },
  "leader-loss": (random, { kinds, leaseDriftPercent }) => ({
    nodes: 3,
    replicas: 3,
    shards: 1,
    clients: 3,
    faultsMs: 7000 + random.below(3000),
    normal: { syncMs: 4, latencyMs: 2 << random.below(3) },
    // The longest possible leases.
    leaseDriftPercent: leaseDriftPercent === 0 && random.below(2) === 0 ? 0 : 10,
    kinds: kinds.filter((kind) => UNTIMED.includes(kind)),
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
  }),
  availability: (random, { kinds, sizes }) => ({
    ...(random.below(3) === 0 ? { nodes: 5, replicas: 5 } : { nodes: 3, replicas: 3 }),
    shards: 1,
    clients: 2,
    faultsMs: 12_000 + random.below(8000),
    normal: { syncMs: 4, latencyMs: 2 },
    kinds: kinds.filter((kind) => UNTIMED.includes(kind)),
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
    // A node that returns is healthy soon, without a snapshot.
    sizes: { ...sizes, logBytesMax: 1 << 30, waiting: { requestsMax: 1024, forwardedBytesMax: 1 << 20 } },
  }),
  hints: (random, { kinds }) => ({
    nodes: 3,
    replicas: 3,
    shards: 1,
    faultsMs: 6000 + random.below(4000),
    // A node that ends forgets which of its last writes the others still lack.
    kinds: kinds.filter((kind) => CUTTING.includes(kind)),
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
    isLeaderless: true,
  }),
  "late-return": (random, { kinds }) => ({
    nodes: SPARSE_NODES,
    replicas: 3,
    shards: 4,
    faultsMs: 17_000 + random.below(3000),
    normal: { syncMs: 4, latencyMs: 2 << random.below(2) },
    kinds: kinds.filter((kind) => UNTIMED.includes(kind)),
    lostAfterMs: 2000,
    isLeaderless: true,
  }),
  "wrong-clock": (random, { kinds }) => ({
    nodes: 3,
    replicas: 3,
    faultsMs: 8000 + random.below(6000),
    normal: { syncMs: 4, latencyMs: 2 << random.below(4) },
    kinds: kinds.filter((kind) => WITH_WRONG_CLOCKS.includes(kind)),
    lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
  }),
  "figure-8": (random, { sizes, kinds, leaseDriftPercent }) => {
    const hasMembers = random.below(3) > 0;
    const gentle = kinds.filter((kind) => GENTLE.includes(kind) && kind !== "members");
    return {
      nodes: hasMembers ? SPARSE_NODES : 3,
      replicas: 3,
      shards: 1,
      faultsMs: 6000 + random.below(3000),
      normal: { syncMs: 4 << random.below(2), latencyMs: 2 << random.below(2) },
      // Leases delay elections.
      leaseDriftPercent: random.below(4) === 0 ? leaseDriftPercent : 0,
      kinds: hasMembers ? [...gentle, "members"] : gentle,
      lostAfterMs: DEFAULT_TIMING_OPTIONS.lostAfterMs,
      // Small appends, so that an entry of an earlier term arrives before the first one of the leader's own
      // term.
      sizes: {
        ...sizes,
        replication: {
          appendBytesMax: 64 << random.below(2),
          inflightAppendsMax: 1 + random.below(4),
          inflightBytesMax: 1 << 20,
        },
      },
    };
  },
};

/** Faults that would prevent the loss of a founder's disk from having its effect. */
const UNFOUNDED: readonly FaultKind[] = ["diskloss", "outage", "members"];

/** Faults that end no process and cause no election. */
const UNTIMED: readonly FaultKind[] = ["duplicate", "reorder"];

/** Faults that delay messages or writes, and end no process. */
const CUTTING: readonly FaultKind[] = ["partition", "swizzle", "disconnect", "delay", "slowdisk", ...UNTIMED];

/** Faults after which another node, or the same one with new clocks, gives the log its time. */
const WITH_WRONG_CLOCKS: readonly FaultKind[] = ["jump", "restart", "transfer", ...UNTIMED];

/** Faults that cause delays, but no outages. */
const GENTLE: readonly FaultKind[] = ["loss", "duplicate", "reorder", "delay", "slowdisk", "jump", "members"];

/** Between one part and dozens of parts, for the few kilobytes of data in a run. */
function drawSnapshotSizes(random: Random): SnapshotSizes {
  const partBytes = 64 << random.below(7);
  return { ...DEFAULT_SNAPSHOT_SIZES, partBytes, windowBytes: partBytes * (1 << random.below(4)) };
}
