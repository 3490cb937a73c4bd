/**
 * Membership state by gossip: which nodes are alive, how loaded they are, and which node leads each shard.
 * The protocol is SWIM (Das, Gupta, Motivala 2002) with suspicion, incarnations and piggybacked facts, plus
 * Lifeguard's additions for nodes that are slow themselves (Dadgar, Phillips, Currey 2017).
 *
 * How it works:
 *
 * - Failure detection (SWIM §3.1, §4.3). Every node probes one other at a time, in rounds. If the target does
 *   not answer, a few other nodes probe it too, so one bad link causes no suspicion. If they get no answer
 *   either, the node suspects the target.
 * - Suspicion (SWIM §4.2). All nodes hear of the suspicion. The suspect refutes it by raising its
 *   incarnation, which only the node itself does. If it does not in time, it is declared dead. A higher
 *   incarnation overrides a lower one; within one incarnation, `suspect` overrides `alive`, and `dead`
 *   overrides both.
 * - Dissemination (SWIM §4.1). Facts ride on the probe messages, so a node's traffic does not grow with the
 *   cluster. Each fact is sent a number of times that grows with the logarithm of the number of nodes, which
 *   reaches all of them with high probability. An occasional full sync between two nodes covers the rest.
 * - Local health (Lifeguard §IV.A). A node whose own probes go wrong waits longer before it suspects others.
 *
 * The set of members is an input. Gossip neither adds nor removes members: a dead node is a member that does
 * not answer, and it is pinged now and then in case it is back.
 *
 * The code is pure: messages, ticks and facts go in, messages come out. What it does not do:
 *
 * - It does not persist anything. After a restart, a node learns its last incarnation from the others and
 *   exceeds it.
 * - It does not authenticate messages: the peer connections do.
 * - It can't tell a partitioned node from a dead one.
 */

import type { NodeId, ShardId, Term } from "../../protocol/ids.ts";
import type {
  GossipFacts,
  GossipMessage,
  GossipPingRequest,
  LeaderHint,
  LoadFact,
  MemberFact,
  MemberState,
  NodeLoad,
} from "../../protocol/peer/gossip-messages.ts";
import type { GossipView } from "../../protocol/peer/gossip-view.ts";
import { unreachable } from "../lib/assert.ts";
import type { Random } from "../lib/prng.ts";
import { Dissemination } from "./dissemination.ts";
import { FullSyncs } from "./full-syncs.ts";
import { isNewerLoad, KnownFacts } from "./known-facts.ts";
import { LocalHealth } from "./local-health.ts";
import { assertGossipOptions, type GossipOptions, probeIntervalMs } from "./options.ts";
import { ProbeOrder, sample } from "./probe-order.ts";
import { type Probe, Probes, SEQUENCES } from "./probes.ts";
import { suspicionTimeoutMs } from "./suspicion.ts";

export interface GossipParts {
  readonly self: NodeId;
  readonly random: Random;
  readonly options: GossipOptions;
  /** The start time, on the clock of `tick` and `receive`. */
  readonly nowMs: number;
  /** Whether a member has announced a pause. It is not declared dead meanwhile. */
  readonly isExcused?: ((node: NodeId) => boolean) | undefined;
  /** Called when this node's view of a member changes. */
  readonly onChange?: (node: NodeId, state: MemberState, before: MemberState) => void;
}

/** A tick that comes this many ticks late means that the process was stopped. */
const STALL_TICKS = 4;
/** About how many of the nodes that hear of a suspicion probe the suspect soon. */
const EXTRA_PROBERS = 6;
/** The timeout of a probe for another node, as a part of the normal one. */
const RELAY_TIMEOUT_FACTOR = 0.75;
/** How many nodes a leaving node tells; they tell the others. */
const LEAVE_MESSAGES_MAX = 8;
const NO_FACTS: GossipFacts = { members: [], loads: [], leaders: [] };

export class Gossip implements GossipView {
  readonly #self: NodeId;
  readonly #random: Random;
  readonly #options: GossipOptions;
  readonly #onChange: NonNullable<GossipParts["onChange"]>;
  readonly #isExcused: GossipParts["isExcused"];
  readonly #facts: KnownFacts;
  readonly #order: ProbeOrder;
  readonly #probes: Probes;
  readonly #health: LocalHealth;
  readonly #syncs: FullSyncs;
  readonly #dissemination: Dissemination;
  /** When this node first heard of each current suspicion. */
  readonly #suspectedMs = new Map<NodeId, number>();
  #messages: GossipMessage[] = [];
  #incarnation = 0;
  #loadVersion = 0;
  #loadAnnouncedMs = Number.NEGATIVE_INFINITY;
  #hasLeft = false;
  #keptAliveMs = Number.NEGATIVE_INFINITY;
  /** Whether it has received a full sync since it started. */
  #hasSynced = false;
  #tickedMs: number;
  #nextProbeMs: number;
  #nextDeadPingMs: number;
  #nextSyncMs: number;
  #syncedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: GossipParts) {
    const { self, random, options, nowMs } = parts;
    assertGossipOptions(options);
    this.#self = self;
    this.#random = random;
    this.#options = options;
    this.#onChange = parts.onChange ?? (() => {});
    this.#isExcused = parts.isExcused;
    this.#facts = new KnownFacts(options.confirmations + 1);
    this.#facts.add(self);
    this.#dissemination = new Dissemination(this.#facts, options);
    this.#order = new ProbeOrder(random);
    this.#probes = new Probes(random.below(SEQUENCES));
    this.#health = new LocalHealth(options.healthScoreMax);
    this.#syncs = new FullSyncs(this.#facts, options.syncBytesMax, options.syncsMax);
    // Random offsets keep nodes that start together from acting together.
    this.#tickedMs = nowMs;
    this.#nextProbeMs = nowMs + random.float() * options.probeIntervalMs;
    this.#nextDeadPingMs = nowMs + random.float() * options.deadPingMs;
    this.#nextSyncMs = nowMs + this.#syncPauseMs();
  }

  /**
   * Sets the members that the cluster has agreed on, this node included. Facts about other nodes are dropped.
   */
  setMembers(nodes: Iterable<NodeId>): void {
    const members = new Set(nodes);
    for (const node of [...this.#facts.nodes]) {
      if (node !== this.#self && !members.has(node)) this.#forget(node);
    }
    for (const node of members) {
      if (this.#facts.has(node)) continue;
      this.#facts.add(node);
      this.#order.add(node);
    }
  }

  /** Handles the passing of time; call it every `tickMs`. Returns the messages to send. */
  tick(nowMs: number): readonly GossipMessage[] {
    if (this.#hasLeft) return [];
    this.#detectStall(nowMs);
    this.#checkProbes(nowMs);
    this.#expireSuspicions(nowMs);
    this.#probeNext(nowMs);
    this.#pingDead(nowMs);
    this.#sync(nowMs);
    return this.#take();
  }

  /** Handles a message and returns those to send. Messages from non-members are ignored. */
  receive(message: GossipMessage, nowMs: number): readonly GossipMessage[] {
    const { from, incarnation } = message;
    if (this.#hasLeft || from === this.#self || !this.#facts.has(from)) return [];
    this.#facts.heard(from, incarnation, nowMs);
    const wasPresent = this.#facts.isPresent(from);
    this.#mergeMember({ node: from, state: "alive", incarnation, suspectedBy: [] }, from, nowMs);
    for (const fact of message.members) this.#mergeMember(fact, from, nowMs);
    for (const fact of message.loads) this.#mergeLoad(fact);
    for (const hint of message.leaders) {
      if (this.#facts.mergeHint(hint)) this.#dissemination.leader(hint.shard);
    }
    this.#answer(message, nowMs);
    // After an absence, both nodes have missed facts. A node that has just started has missed all of them.
    if (!this.#hasSynced || (!wasPresent && this.#facts.isPresent(from))) this.#syncWith(from, nowMs);
    return this.#take();
  }

  /**
   * Call this from within long work that delays the ticks. This node then answers no probes, so it refutes
   * the suspicions that they cause without having heard of them. Returns the messages to send.
   */
  keepAlive(nowMs: number): readonly GossipMessage[] {
    if (this.#hasLeft || nowMs < Math.max(this.#tickedMs, this.#keptAliveMs) + this.#options.probeMs)
      return [];
    this.#keptAliveMs = nowMs;
    this.#exceedIncarnation(this.#incarnation);
    for (const node of this.#facts.nodes)
      if (node !== this.#self) this.#ping(node, this.#probes.nextSequence(), NO_FACTS);
    return this.#take();
  }

  /** Has `node` probed soon, because its connection broke or was opened. */
  probeSoon(node: NodeId): void {
    if (node !== this.#self && this.#facts.has(node)) this.#order.probeSoon(node);
  }

  /**
   * Sets this node's load. The others are told at the next regular time, but of a changed disk state at once.
   */
  setLoad(load: NodeLoad, nowMs: number): void {
    const announced = this.#facts.load(this.#self);
    const { loadMs, loadMsPerNode } = this.#options;
    const pauseMs = Math.max(loadMs, loadMsPerNode * this.#facts.present);
    const isUrgent = announced === undefined || announced.load.disk !== load.disk;
    const isSame =
      announced !== undefined &&
      announced.incarnation === this.#incarnation &&
      isSameLoad(load, announced.load);
    if (isSame || (!isUrgent && nowMs < this.#loadAnnouncedMs + pauseMs)) return;
    this.#loadAnnouncedMs = nowMs;
    this.#loadVersion++;
    this.#facts.mergeLoad({
      node: this.#self,
      incarnation: this.#incarnation,
      version: this.#loadVersion,
      load,
    });
    this.#dissemination.load(this.#self);
  }

  /** Announces that this node leads `shard` in `term`. */
  noteLeader(shard: ShardId, term: Term): void {
    if (this.#facts.mergeHint({ shard, term, leader: this.#self })) this.#dissemination.leader(shard);
  }

  /** This node stops. Returns the messages that announce it. All later calls do nothing. */
  leave(nowMs: number): readonly GossipMessage[] {
    if (this.#hasLeft) return [];
    const fact: MemberFact = {
      node: this.#self,
      state: "left",
      incarnation: this.#incarnation,
      suspectedBy: [],
    };
    this.#facts.mergeMember(fact, nowMs);
    const isOther = (node: NodeId) => node !== this.#self && this.#facts.isPresent(node);
    for (const node of sample(this.#random, this.#facts.nodes, LEAVE_MESSAGES_MAX, isOther)) {
      this.#ping(node, this.#probes.nextSequence(), { ...NO_FACTS, members: [fact] });
    }
    this.#hasLeft = true;
    return this.#take();
  }

  /** Raised whenever this node refutes a suspicion or its death, and after each restart. */
  get incarnation(): number {
    return this.#incarnation;
  }

  stateOf(node: NodeId): MemberState | undefined {
    return this.#facts.state(node);
  }

  deadSinceMs(node: NodeId): number | undefined {
    return this.#facts.deadSinceMs(node);
  }

  heardMs(node: NodeId): number | undefined {
    return this.#facts.heardMs(node);
  }

  loadOf(node: NodeId): NodeLoad | undefined {
    return this.#facts.load(node)?.load;
  }

  leaderHintOf(shard: ShardId): LeaderHint | undefined {
    const hint = this.#facts.hint(shard);
    return hint !== undefined && this.#facts.has(hint.leader) ? hint : undefined;
  }

  #forget(node: NodeId): void {
    this.#facts.remove(node);
    this.#order.remove(node);
    this.#probes.forget(node);
    this.#syncs.forget(node);
    this.#dissemination.forget(node);
    this.#suspectedMs.delete(node);
  }

  #answer(message: GossipMessage, nowMs: number): void {
    const { from } = message;
    switch (message.kind) {
      case "ping":
        this.#send({ kind: "ack", ...this.#envelope(from), sequence: message.sequence });
        return;
      case "ack":
        this.#onAck(message.sequence);
        return;
      case "nack":
        this.#probes.nacked(message.sequence);
        return;
      case "pingRequest":
        this.#relayProbe(message, nowMs);
        return;
      case "sync":
        this.#hasSynced = true;
        if (message.ask) this.#syncs.begin(from, false);
        return;
      default:
        unreachable(message, "cannot answer a gossip message");
    }
  }

  #onAck(sequence: number): void {
    const { probe, relay } = this.#probes.answered(sequence);
    if (probe !== undefined) this.#health.adjust(-1);
    if (relay === undefined) return;
    this.#send({ kind: "ack", ...this.#envelope(relay.from), sequence: relay.originSequence });
  }

  #relayProbe({ from, target, sequence }: GossipPingRequest, nowMs: number): void {
    if (target === this.#self || !this.#facts.has(target)) return;
    const relay = this.#probes.relay(from, sequence, target, nowMs);
    if (relay !== undefined) this.#ping(target, relay.sequence);
  }

  /** A stopped process heard no answers, which says nothing about the other nodes. So all deadlines move. */
  #detectStall(nowMs: number): void {
    const lateMs = nowMs - this.#tickedMs - this.#options.tickMs;
    this.#tickedMs = nowMs;
    if (lateMs < this.#options.tickMs * STALL_TICKS) return;
    this.#health.adjust(1);
    this.#probes.shift(lateMs);
    this.#facts.shift(lateMs);
    for (const [node, sinceMs] of this.#suspectedMs) this.#suspectedMs.set(node, sinceMs + lateMs);
  }

  #probeNext(nowMs: number): void {
    if (nowMs < this.#nextProbeMs) return;
    const intervalMs = probeIntervalMs(this.#options, this.#facts.present) * this.#health.factor;
    this.#nextProbeMs = Math.max(this.#nextProbeMs + intervalMs, nowMs);
    const target = this.#order.next((node) => this.#facts.isPresent(node) && !this.#probes.isProbing(node));
    if (target === undefined) return;
    const { incarnation } = this.#facts.fact(target)!;
    const { sequence } = this.#probes.start(target, incarnation, this.#health.factor, nowMs);
    this.#ping(target, sequence);
  }

  /**
   * Starts indirect probes for targets that don't answer, and suspects those that don't answer these either.
   */
  #checkProbes(nowMs: number): void {
    const { probeTimeoutMs, probeMs } = this.#options;
    for (const probe of this.#probes.own) {
      const agoMs = (nowMs - probe.startedMs) / probe.timeoutFactor;
      if (agoMs >= probeMs) this.#probeFailed(probe, nowMs);
      else if (agoMs >= probeTimeoutMs && probe.indirectProbes < 0) this.#probeIndirectly(probe);
    }
    // The requester has to get the nack before its own probe times out (Lifeguard §IV.A).
    const startedBeforeMs = nowMs - probeTimeoutMs * RELAY_TIMEOUT_FACTOR;
    for (const { from, originSequence } of this.#probes.expireRelays(startedBeforeMs)) {
      this.#send({ kind: "nack", ...this.#envelope(from), sequence: originSequence });
    }
  }

  #probeIndirectly(probe: Probe): void {
    const { target, sequence } = probe;
    const canHelp = (node: NodeId) =>
      node !== this.#self && node !== target && this.#facts.state(node) === "alive";
    const helpers = sample(this.#random, this.#facts.nodes, this.#options.indirectProbes, canHelp);
    probe.indirectProbes = helpers.length;
    for (const helper of helpers) {
      this.#send({ kind: "pingRequest", ...this.#envelope(helper), sequence, target });
    }
    // Pings the target again directly: only the first ping may have been lost.
    this.#ping(target, sequence);
  }

  #probeFailed(probe: Probe, nowMs: number): void {
    const { target, indirectProbes, nacks } = probe;
    this.#probes.end(probe);
    // If all helpers sent a nack, this node's own connections work. Without helpers, nothing tells which of
    // the two nodes is at fault.
    if (nacks < indirectProbes) this.#health.adjust(1);
    const fact = this.#facts.fact(target);
    if (fact === undefined || !this.#facts.isPresent(target)) return;
    // The target refuted an older suspicion, or restarted, during the probe.
    if (fact.incarnation > probe.incarnation) return;
    this.#mergeMember({ ...fact, state: "suspect", suspectedBy: [this.#self] }, this.#self, nowMs);
    // Probed soon, so that the suspect hears of it and can refute it.
    this.#order.probeSoon(target);
  }

  #expireSuspicions(nowMs: number): void {
    for (const [node, sinceMs] of this.#suspectedMs) {
      if (this.#isExcused?.(node)) {
        this.#suspectedMs.set(node, nowMs);
        continue;
      }
      const fact = this.#facts.fact(node)!;
      const { present } = this.#facts;
      if (nowMs < sinceMs + suspicionTimeoutMs(this.#options, present, fact.suspectedBy.length)) continue;
      this.#mergeMember({ ...fact, state: "dead", suspectedBy: [] }, this.#self, nowMs);
    }
  }

  /** Pings a random dead node, in case it is back. */
  #pingDead(nowMs: number): void {
    if (nowMs < this.#nextDeadPingMs) return;
    this.#nextDeadPingMs = nowMs + this.#options.deadPingMs;
    const isGone = (node: NodeId) => !this.#facts.isPresent(node);
    const [node] = sample(this.#random, this.#facts.nodes, 1, isGone);
    if (node !== undefined) this.#ping(node, this.#probes.nextSequence());
  }

  #sync(nowMs: number): void {
    if (nowMs >= this.#nextSyncMs) {
      this.#nextSyncMs = nowMs + this.#syncPauseMs();
      const isOther = (node: NodeId) => node !== this.#self && this.#facts.state(node) === "alive";
      const [node] = sample(this.#random, this.#facts.nodes, 1, isOther);
      if (node !== undefined) this.#syncWith(node, nowMs);
    }
    for (const { to, ask, members, loads, leaders } of this.#syncs.parts()) {
      this.#send({
        kind: "sync",
        from: this.#self,
        to,
        incarnation: this.#incarnation,
        ask,
        members,
        loads,
        leaders,
      });
    }
  }

  #syncWith(node: NodeId, nowMs: number): void {
    if (nowMs < this.#syncedMs + this.#options.syncPauseMs) return;
    if (this.#syncs.begin(node, true)) this.#syncedMs = nowMs;
  }

  #syncPauseMs(): number {
    const { syncMs, syncMsPerFact } = this.#options;
    const pauseMs = Math.max(syncMs, syncMsPerFact * this.#facts.size);
    return pauseMs * (0.5 + this.#random.float());
  }

  /** Merges what `by` says about a member. */
  #mergeMember(fact: MemberFact, by: NodeId, nowMs: number): void {
    const { node } = fact;
    if (node === this.#self) {
      this.#refute(fact);
      return;
    }
    const before = this.#facts.fact(node);
    if (before === undefined || !this.#facts.mergeMember(this.#asSuspicion(fact, before, by), nowMs)) return;
    this.#dissemination.member(node);
    const { state, incarnation } = this.#facts.fact(node)!;
    if (state !== "suspect") this.#suspectedMs.delete(node);
    // A suspicion in a new incarnation starts with a full timeout.
    else if (before.state !== "suspect" || before.incarnation < incarnation) {
      this.#suspectedMs.set(node, nowMs);
      // A few of the nodes that hear of it probe the suspect themselves. More would only add load.
      if (this.#random.below(this.#facts.present) < EXTRA_PROBERS) this.#order.probeSoon(node);
    }
    if (state !== before.state) this.#onChange(node, state, before.state);
  }

  /**
   * Another node's claim that a member is dead only counts as a suspicion, and this node's own timeout
   * decides. Otherwise, after a partition heals, each side would declare the other's nodes dead before they
   * can refute it. A node that has just started has no better knowledge and accepts the claim.
   */
  #asSuspicion(fact: MemberFact, before: MemberFact, by: NodeId): MemberFact {
    if (fact.state !== "dead" || !this.#hasSynced || by === this.#self) return fact;
    if (before.state === "dead" || before.state === "left") return fact;
    return { ...fact, state: "suspect", suspectedBy: [by] };
  }

  /** Handles a fact about this node: refutes it unless it says `alive` in the current incarnation. */
  #refute({ state, incarnation }: MemberFact): void {
    const isAhead = incarnation > this.#incarnation;
    const isSuspected = incarnation === this.#incarnation && state !== "alive";
    if (!isAhead && !isSuspected) return;
    if (state === "suspect" || state === "dead") this.#health.adjust(1);
    this.#exceedIncarnation(incarnation);
  }

  #exceedIncarnation(incarnation: number): void {
    this.#incarnation = incarnation + 1;
    // Announces the load again at once: in the new incarnation it overrides all loads from before a restart.
    this.#loadAnnouncedMs = Number.NEGATIVE_INFINITY;
    this.#facts.mergeMember(
      { node: this.#self, state: "alive", incarnation: this.#incarnation, suspectedBy: [] },
      0,
    );
    this.#dissemination.member(this.#self);
  }

  #mergeLoad(fact: LoadFact): void {
    if (fact.node === this.#self) {
      // The others know a newer load from before a restart, and would ignore the current one.
      const own = { incarnation: this.#incarnation, version: this.#loadVersion };
      if (isNewerLoad(fact, own)) this.#exceedIncarnation(fact.incarnation);
      return;
    }
    if (this.#facts.mergeLoad(fact)) this.#dissemination.load(fact.node);
  }

  #ping(to: NodeId, sequence: number, facts?: GossipFacts): void {
    this.#send({ kind: "ping", ...this.#envelope(to, facts), sequence });
  }

  #envelope(to: NodeId, facts: GossipFacts = this.#dissemination.take(to)) {
    return { from: this.#self, to, incarnation: this.#incarnation, ...facts };
  }

  #send(message: GossipMessage): void {
    this.#messages.push(message);
  }

  #take(): readonly GossipMessage[] {
    const messages = this.#messages;
    this.#messages = [];
    return messages;
  }
}

/** Whether the loads differ in nothing worth sending. */
function isSameLoad(a: NodeLoad, b: NodeLoad): boolean {
  return (
    a.shards === b.shards &&
    a.leaders === b.leaders &&
    a.dataBytes === b.dataBytes &&
    a.requestsPerSecond === b.requestsPerSecond &&
    a.disk === b.disk &&
    a.version === b.version
  );
}
