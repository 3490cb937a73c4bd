/**
 * Hosts of the leaderless mode on one virtual clock, whose messages pass through a network that can lose,
 * delay and cut.
 */

import {
  type KeyspaceId,
  keyspaceId,
  type LogIndex,
  logIndex,
  type NodeId,
  nodeId,
  type ShardId,
  shardId,
} from "../../../protocol/ids.ts";
import { PEER_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type { ClientResponse, QuorumSettings } from "../../../protocol/messages.ts";
import type { Log } from "../../../src/env/env.ts";
import type { KeyspaceRequest } from "../../../src/leaderless/coordinator.ts";
import { QuorumSets } from "../../../src/leaderless/core/replica-sets.ts";
import { type Actor, actor } from "../../../src/leaderless/core/version.ts";
import { recordsOfShard } from "../../../src/leaderless/keys.ts";
import { LeaderlessHost } from "../../../src/leaderless/leaderless-host.ts";
import { DEFAULT_REPAIR, type RepairSettings } from "../../../src/leaderless/repair.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Random } from "../../../src/lib/prng.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../src/net/limits.ts";
import { failureResponse } from "../../../src/net/request-failure.ts";
import { TimeBudget } from "../../../src/time/time-budget.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { VirtualClock } from "../virtual-clock.ts";

export const SHARD: ShardId = shardId(0);
export const KEYSPACE: KeyspaceId = keyspaceId(1);
export const LWW: QuorumSettings = { read: "quorum", write: "quorum", conflicts: "lww" };
const SILENT: Log = { debug() {}, info() {}, warn() {}, error() {} } as unknown as Log;

interface Member {
  host: LeaderlessHost;
  engine: MemoryEngine;
  isUp: boolean;
  /** Added to the clock that stamps writes. */
  skewMs: number;
}

export class LeaderlessCluster {
  readonly clock = new VirtualClock();
  readonly members = new Map<NodeId, Member>();
  readonly nodes: readonly NodeId[];
  /** All of them have the replicas `sets`. */
  shards: ReadonlySet<ShardId> = new Set([SHARD]);
  sets: QuorumSets;
  /** The replicas as single nodes know them, where that differs from `sets`. */
  readonly outdated = new Map<NodeId, QuorumSets>();
  /** The configuration that has added a node, if it is not the first. */
  readonly memberSince = new Map<NodeId, LogIndex>();
  lossPercent = 0;
  /** Each frame takes from 1 to this many milliseconds. With 1, frames keep their order. */
  latencyMsMax = 5;
  /**
   * The bandwidth from one node to another. Frames wait for it in a queue, which drops them when it is full.
   */
  bytesPerMs = Number.POSITIVE_INFINITY;
  /** How many frames the nodes have sent each other. */
  frames = 0;
  /** The size of those frames. */
  sentBytes = 0;
  /** Nodes that hold no replica of the shard, whatever the others believe. */
  readonly withoutReplica = new Set<NodeId>();
  /** Nodes that get no messages, though their connections are open. */
  readonly paused = new Set<NodeId>();
  readonly #cuts = new Set<string>();
  /** By sender and receiver: when their queue will be empty. */
  readonly #busyUntilMs = new Map<string, number>();
  readonly #random: Random;
  readonly #settings: QuorumSettings;
  readonly #repair: RepairSettings;
  /** A node with the same data is the same actor. */
  readonly #actors = new Map<MemoryEngine, number>();

  constructor(random: Random, size = 3, settings = LWW, repair: Partial<RepairSettings> = {}) {
    this.#random = random;
    this.#settings = settings;
    this.#repair = { ...DEFAULT_REPAIR, ...repair };
    this.nodes = Array.from({ length: size }, (_, at) => nodeId(`n${at + 1}`));
    this.sets = new QuorumSets({ voters: this.nodes, outgoing: [], learners: [] }, logIndex(1));
    for (const node of this.nodes) this.start(node, new MemoryEngine());
  }

  /** Starts a node, or starts it again with what it has on its disk. */
  start(node: NodeId, engine = this.members.get(node)!.engine): void {
    const member = { engine, isUp: true, skewMs: this.members.get(node)?.skewMs ?? 0 } as Member;
    const wallMs = () => this.clock.wallMs() + member.skewMs;
    const clock = {
      nowMs: () => this.clock.nowMs(),
      wallMs,
      endOfTurn: (callback: () => void) => this.clock.endOfTurn(() => member.isUp && callback()),
      timer: (ms: number, callback: () => void) => this.clock.timer(ms, () => member.isUp && callback()),
    };
    member.host = new LeaderlessHost({
      self: node,
      actor: this.#actorOf(engine),
      clock,
      time: new TimeBudget(clock, () => {}),
      isTimeSettled: () => true,
      log: SILENT,
      failureResponse: (error) => failureResponse(error, SILENT),
      random: this.#random,
      engine,
      isDamaged: () => false,
      isRebuilding: () => false,
      setsOf: (shard) =>
        this.shards.has(shard) && !this.withoutReplica.has(node) ? this.#setsAt(node) : undefined,
      memberSince: () => this.memberSince.get(node) ?? logIndex(1),
      settingsOf: () => this.#settings,
      ledShards: () => (this.leader === node ? this.shards : []),
      heldShards: () => this.shards,
      isReachable: (other) => this.#isConnected(node, other),
      send: (to, body) => this.#deliver(node, to, body.slice()),
      queuedBytes: (to) => this.#queuedBytes(node, to),
      stats: { read: () => {}, write: () => {} },
      requestTimeoutMs: 1_000,
      repair: this.#repair,
      onFatal: (error) => {
        throw error;
      },
    });
    this.members.set(node, member);
  }

  /** The process ends. What it has written is on its disk. */
  stop(node: NodeId): void {
    this.members.get(node)!.isUp = false;
    for (const [other, { host, isUp }] of this.members) if (isUp && other !== node) host.disconnected(node);
  }

  /** The first node that is up. */
  get leader(): NodeId | undefined {
    return this.nodes.find((node) => this.members.get(node)!.isUp);
  }

  cut(a: NodeId, b: NodeId): void {
    this.#cuts.add(`${a} ${b}`).add(`${b} ${a}`);
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      const member = this.members.get(from)!;
      if (member.isUp) member.host.disconnected(to);
    }
  }

  isolate(node: NodeId): void {
    for (const other of this.nodes) if (other !== node) this.cut(node, other);
  }

  heal(): void {
    this.#cuts.clear();
    this.lossPercent = 0;
  }

  execute(node: NodeId, request: KeyspaceRequest): Promise<ClientResponse> {
    return new Promise((resolve) => {
      this.members.get(node)!.host.execute(SHARD, request, { reply: (_, response) => resolve(response) }, 0);
    });
  }

  /** Lets time pass until the answer has come. */
  async answer(node: NodeId, request: KeyspaceRequest): Promise<ClientResponse> {
    let response: ClientResponse | undefined;
    void this.execute(node, request).then((found) => {
      response = found;
    });
    await this.clock.until(() => response !== undefined);
    return response!;
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    await this.clock.until(() => this.clock.nowMs() >= untilMs, 2 * ms + 1000);
  }

  /** What a node has on its disk, by key as hexadecimal digits. */
  recordsOf(node: NodeId): Record<string, string> {
    const records: Record<string, string> = {};
    using found = this.members.get(node)!.engine.iterate(recordsOfShard(SHARD));
    while (found.next())
      records[Buffer.from(found.key).toString("hex")] = Buffer.from(found.value).toString("hex");
    return records;
  }

  #actorOf(engine: MemoryEngine): Actor {
    if (!this.#actors.has(engine)) this.#actors.set(engine, this.#actors.size + 1);
    return actor(1000 * this.#actors.get(engine)!);
  }

  #setsAt(node: NodeId): QuorumSets {
    return this.outdated.get(node) ?? this.sets;
  }

  #isConnected(from: NodeId, to: NodeId): boolean {
    return this.members.get(to)?.isUp === true && !this.#cuts.has(`${from} ${to}`);
  }

  #queuedMs(from: NodeId, to: NodeId): number {
    return Math.max(0, (this.#busyUntilMs.get(`${from} ${to}`) ?? 0) - this.clock.nowMs());
  }

  #queuedBytes(from: NodeId, to: NodeId): number {
    return Number.isFinite(this.bytesPerMs) ? this.#queuedMs(from, to) * this.bytesPerMs : 0;
  }

  #deliver(from: NodeId, to: NodeId, body: Uint8Array): void {
    assert(body.length < PEER_FRAME_BYTES_MAX, `${from} sends a frame of ${body.length} bytes`);
    this.frames++;
    this.sentBytes += body.length;
    if (this.#random.below(100) < this.lossPercent || this.paused.has(to)) return;
    if (this.#queuedBytes(from, to) > DEFAULT_SERVER_LIMITS.peerQueuedBytesMax) return;
    const queuedMs = this.#queuedMs(from, to) + body.length / this.bytesPerMs;
    this.#busyUntilMs.set(`${from} ${to}`, this.clock.nowMs() + queuedMs);
    this.clock.timer(Math.floor(queuedMs) + 1 + this.#random.below(this.latencyMsMax), () => {
      if (this.#isConnected(from, to)) this.members.get(to)!.host.received(from, body);
    });
  }
}
