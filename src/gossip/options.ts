import { assert } from "../lib/assert.ts";

/** The timing and limits of gossip. All times are in milliseconds. */
export interface GossipOptions {
  /** How often `tick` is called. A much later call means that the process was stopped. */
  readonly tickMs: number;
  /**
   * A node sends a probe this often (SWIM's protocol period); half as often among 3 to `fewNodes` nodes,
   * where rounds are short.
   */
  readonly probeIntervalMs: number;
  readonly fewNodes: number;
  /** How long the target has to answer before other nodes are asked to probe it. */
  readonly probeTimeoutMs: number;
  /** From the first ping until a target that answered no node is suspected. */
  readonly probeMs: number;
  /** How many other nodes are asked for an indirect probe. */
  readonly indirectProbes: number;
  /**
   * The shortest time from a suspicion to a declared death, once enough nodes share the suspicion. The
   * suspect has to refute it within this time.
   */
  readonly suspicionMs: number;
  /**
   * The same per decimal logarithm of the number of nodes, where that is longer: the refutation has to reach
   * all of them.
   */
  readonly suspicionMsPerLog: number;
  /** How many times longer a suspicion lasts that no other node shares. */
  readonly suspicionFactor: number;
  /** How many more nodes have to suspect a node before its timeout is the shortest. */
  readonly confirmations: number;
  /** The highest local health score. With a score of n, probe timeouts are n + 1 times as long. */
  readonly healthScoreMax: number;
  /** How often one random dead node is pinged. */
  readonly deadPingMs: number;
  /**
   * Each node sends a fact about a member or leader this many times the binary logarithm of the number of
   * nodes.
   */
  readonly transmissions: number;
  /** How often each node sends a load. A node that misses one gets a later one. */
  readonly loadTransmissions: number;
  /** The maximum number of bytes of facts on a ping or an ack. */
  readonly piggybackBytesMax: number;
  /**
   * The shortest time between two loads that a node announces: the longer of `loadMs`, and `loadMsPerNode`
   * for each member.
   */
  readonly loadMs: number;
  readonly loadMsPerNode: number;
  /** The maximum number of bytes of facts in a part of a full sync. */
  readonly syncBytesMax: number;
  /**
   * The average time between the full syncs that a node starts: the longer of `syncMs`, and `syncMsPerFact`
   * for each fact.
   */
  readonly syncMs: number;
  readonly syncMsPerFact: number;
  /** The shortest time between two full syncs that a node starts. */
  readonly syncPauseMs: number;
  /** The maximum number of full syncs that a node sends at a time. Further requests are ignored. */
  readonly syncsMax: number;
}

export const DEFAULT_GOSSIP: GossipOptions = {
  tickMs: 50,
  probeIntervalMs: 100,
  fewNodes: 5,
  probeTimeoutMs: 200,
  probeMs: 500,
  indirectProbes: 3,
  suspicionMs: 1_000,
  suspicionMsPerLog: 450,
  suspicionFactor: 4,
  confirmations: 3,
  healthScoreMax: 8,
  deadPingMs: 1_000,
  transmissions: 3,
  loadTransmissions: 6,
  piggybackBytesMax: 1024,
  loadMs: 3_000,
  loadMsPerNode: 250,
  syncBytesMax: 16 * 1024,
  syncMs: 30_000,
  syncMsPerFact: 50,
  syncPauseMs: 1_000,
  syncsMax: 4,
};

/** Asserts the relations that the algorithm relies on. */
export function assertGossipOptions(options: GossipOptions): void {
  const { tickMs, probeIntervalMs, probeTimeoutMs, probeMs } = options;
  assert(tickMs >= 1 && tickMs <= probeIntervalMs, "gossip: tickMs must be from 1 to probeIntervalMs");
  assert(
    probeMs >= 2 * probeTimeoutMs + 2 * tickMs,
    "gossip: probeMs must leave time for indirect probes: 2 * probeTimeoutMs + 2 * tickMs",
  );
  assert(
    options.suspicionMs >= 4 * probeTimeoutMs,
    "gossip: suspicionMs must leave time to refute a suspicion: 4 * probeTimeoutMs",
  );
  assert(options.suspicionFactor >= 1, "gossip: suspicionFactor must be at least 1");
  assert(
    options.transmissions >= 1 && options.loadTransmissions >= 1,
    "gossip: each fact must be sent at least once",
  );
  assert(
    options.indirectProbes >= 0 && options.confirmations >= 0 && options.healthScoreMax >= 0,
    "gossip: indirectProbes, confirmations and healthScoreMax must not be negative",
  );
  assert(options.piggybackBytesMax >= 512, "gossip: the longest fact must fit on a ping (512 bytes)");
  assert(
    options.syncBytesMax >= options.piggybackBytesMax,
    "gossip: syncBytesMax must be at least piggybackBytesMax",
  );
  assert(options.syncPauseMs <= options.syncMs, "gossip: syncPauseMs must not exceed syncMs");
  assert(options.syncsMax >= 1, "gossip: syncsMax must be at least 1");
}
assertGossipOptions(DEFAULT_GOSSIP);

/** How long a suspicion lasts that enough nodes share, in a cluster of `nodes`. */
export function suspicionMs(options: GossipOptions, nodes: number): number {
  return Math.max(options.suspicionMs, options.suspicionMsPerLog * Math.log10(nodes));
}

/**
 * How often a node sends a probe in a cluster of `nodes`. Two nodes can't ask a third one, so they probe as
 * often as many do.
 */
export function probeIntervalMs(options: GossipOptions, nodes: number): number {
  return nodes > 2 && nodes <= options.fewNodes ? 2 * options.probeIntervalMs : options.probeIntervalMs;
}

/** How often each node sends a fact about a member or leader in a cluster of `nodes`. */
export function transmissionsOf(options: GossipOptions, nodes: number): number {
  return Math.ceil(options.transmissions * Math.log2(nodes + 1));
}

/**
 * The same options with all probe and suspicion times multiplied by `factor`, for slow networks and machines.
 */
export function scaledOptions(options: GossipOptions, factor: number): GossipOptions {
  return {
    ...options,
    tickMs: options.tickMs * factor,
    probeIntervalMs: options.probeIntervalMs * factor,
    probeTimeoutMs: options.probeTimeoutMs * factor,
    probeMs: options.probeMs * factor,
    suspicionMs: options.suspicionMs * factor,
    suspicionMsPerLog: options.suspicionMsPerLog * factor,
    deadPingMs: options.deadPingMs * factor,
  };
}
