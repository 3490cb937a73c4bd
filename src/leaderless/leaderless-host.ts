/**
 * The leaderless mode on one node: clients' requests for keyspaces of the mode `quorum`, and the messages of
 * other replicas.
 *
 * Any replica of a shard coordinates requests for it; a node without one passes them on. Whatever happens in
 * a turn of the event loop is written as one batch, and leaves in one frame a peer, at its end.
 *
 * | part | what it does |
 * |---|---|
 * | `coordinator.ts` | executes clients' requests, with the parts in the next two rows |
 * | `key-writer.ts`, `read-rounds.ts` | order clients' writes, and turn them into records |
 * | `write-coordinator.ts`, `read-coordinator.ts`, `scan-coordinator.ts` | ask the replicas, and count their answers |
 * | `replica.ts`, `replica-reads.ts`, `anti-entropy-responses.ts` | respond to other nodes |
 * | `record-store.ts` | the records on this node's disk |
 * | `hints.ts`, `repair.ts` | bring replicas what they have missed |
 * | `refill.ts`, `copy-rows.ts` | restore the records of a damaged engine |
 * | `core/` | versions, records, hash trees: pure |
 *
 * It does not choose the replicas: they are the voters of the shard's Raft group.
 */

import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { isRead } from "../../protocol/client/request-kinds.ts";
import { type KeyspaceId, type LogIndex, logIndex, type NodeId, type ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, LeaderlessStatus, QuorumSettings } from "../../protocol/messages.ts";
import type { ReplicaStream } from "../../protocol/peer/peer-network.ts";
import type { Clock, Log } from "../env/env.ts";
import type { Random } from "../lib/prng.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import { respondToAntiEntropy } from "./anti-entropy-responses.ts";
import { type KeyspaceRequest, LeaderlessCoordinator } from "./coordinator.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { type Actor, msOf, NO_TIMESTAMP, type Timestamp } from "./core/version.ts";
import { REFILLING, STOPPED } from "./errors.ts";
import { Hints } from "./hints.ts";
import { KEYSPACES_KEY } from "./keys.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { Questions } from "./questions.ts";
import { type Acknowledgement, RecordStore } from "./record-store.ts";
import { Refill } from "./refill.ts";
import { Repair, type RepairSettings } from "./repair.ts";
import { LeaderlessReplica } from "./replica.ts";
import { ReplicaFrames } from "./replica-frames.ts";
import type { ReplicaMessage } from "./replica-messages.ts";
import { ReplicaReads } from "./replica-reads.ts";
import { Roots } from "./roots.ts";
import { ShardSurvey } from "./shard-survey.ts";
import { StaleReplicas } from "./stale-replicas.ts";
import { Timestamps } from "./timestamps.ts";

export interface LeaderlessDependencies {
  readonly self: NodeId;
  readonly actor: Actor;
  readonly clock: Clock;
  readonly time: TimeBudget;
  /** Whether the clock's `wallMs` can be relied on now. */
  readonly isTimeSettled: () => boolean;
  readonly log: Log;
  readonly random: Random;
  readonly engine: Engine;
  /** Whether damage was found in the engine. */
  readonly isDamaged: () => boolean;
  /** Whether the engine replaces a damaged one, and some shards may not be refilled yet. */
  readonly isRebuilding: () => boolean;
  readonly setsOf: (shard: ShardId) => QuorumSets | undefined;
  /** See `StaleReplicasDependencies`. */
  readonly memberSince: (shard: ShardId) => LogIndex;
  readonly settingsOf: (keyspace: KeyspaceId) => QuorumSettings | undefined;
  /** The shards whose Raft groups this node leads: it repairs them. */
  readonly ledShards: () => Iterable<ShardId>;
  /** The shards of which this node has a replica. */
  readonly heldShards: () => Iterable<ShardId>;
  readonly isReachable: (node: NodeId) => boolean;
  /** Sends a frame of messages. It may get lost. */
  readonly send: (node: NodeId, body: Uint8Array, stream: ReplicaStream) => void;
  /** See `PeerNetwork.queuedBytes`. */
  readonly queuedBytes: (node: NodeId, stream?: ReplicaStream) => number;
  /** Counts the requests that this node coordinates. */
  readonly stats: { read(latencyMs: number): void; write(latencyMs: number): void };
  readonly requestTimeoutMs: number;
  readonly repair: RepairSettings;
  readonly failureResponse: LeaderlessContext["failureResponse"];
  readonly onFatal: (error: Error) => void;
}

/** How often hints are delivered, and late answers given up. */
const TICK_MS = 100;
/**
 * The first id of a life follows from the time, faster than messages are sent, so that lives do not share
 * ids.
 */
const IDS_PER_MS = 1000;
const IDS = 2 ** 30;
const NO_VERSION = logIndex(0);
/** The delay before retrying a deletion of dropped keyspaces' data that a full disk has refused. */
const DELETION_RETRY_MS = 5_000;

export class LeaderlessHost {
  readonly #deps: LeaderlessDependencies;
  readonly #context: LeaderlessContext;
  readonly timestamps: Timestamps;
  readonly #store: RecordStore;
  readonly #coordinator: LeaderlessCoordinator;
  readonly #replica: LeaderlessReplica;
  readonly #reads: ReplicaReads;
  readonly #survey: ShardSurvey;
  readonly hints: Hints;
  readonly repair: Repair;
  readonly refill: Refill;
  readonly #questions: Questions;
  readonly #roots: Roots;
  readonly #frames: ReplicaFrames;
  /** Shards whose old data is being deleted. */
  readonly #cleared = new Map<ShardId, "clearing" | "cleared">();
  /** As `keepKeyspaces` last got them. */
  #liveKeyspaces: ReadonlySet<KeyspaceId> | undefined;
  #nextId: number;
  /** The number of clients' requests that have no response yet. */
  #openRequests = 0;
  /** The writes that this node coordinates, and has not answered. */
  openWrites = 0;
  #onDrained: (() => void) | undefined;
  #turnScheduled = false;
  #isStopped = false;

  constructor(deps: LeaderlessDependencies) {
    const clock = this.#clockUntilStop(deps.clock);
    this.#deps = { ...deps, clock };
    const { engine, isReachable, log, memberSince, self, setsOf, settingsOf } = deps;
    this.timestamps = new Timestamps(this.#deps);
    const { timestamps } = this;
    const background = new BackgroundWork(deps.time);
    this.#store = new RecordStore({
      engine,
      background,
      random: deps.random,
      isDamaged: deps.isDamaged,
      durable: (acknowledgements) => this.#stored(acknowledgements, true),
      refused: (acknowledgements) => this.#stored(acknowledgements, false),
      onFatal: deps.onFatal,
    });
    // Answers to an earlier life of this node may still come: they must not have the ids of new messages.
    this.#nextId = Math.floor(clock.wallMs() * IDS_PER_MS) % IDS;
    const takeId = () => this.#nextId++;
    this.#frames = new ReplicaFrames({
      send: deps.send,
      queuedBytes: deps.queuedBytes,
      receive: (from, message) => this.#receive(from, message),
      takeId,
    });
    const staleReplicas = new StaleReplicas({
      self,
      engine,
      store: this.#store,
      setsOf,
      memberSince,
      onCleared: (shard) => this.#survey.cleared(shard),
    });
    this.#context = {
      self,
      clock,
      background,
      log,
      failureResponse: deps.failureResponse,
      store: this.#store,
      setsOf: (shard) => staleReplicas.setsOf(shard),
      isRefilling: (shard) => this.refill.isPending(shard),
      isComplete: (shard) => !this.refill.isPending(shard) && !this.#store.rows.isDamaged(shard),
      settingsOf,
      isReachable,
      nextTimestamp: (latest, limit) => timestamps.next(latest, limit),
      isReserved: (timestamp) => timestamps.isReserved(timestamp),
      observe: (timestamp) => timestamps.observe(timestamp),
      send: (node, message) => this.#send(node, message),
      sendIncomplete: (node, answer) => this.#sendIncomplete(node, answer),
      hint: (node, place) => this.hints.add(node, place),
    };
    this.#replica = new LeaderlessReplica(this.#context);
    this.#reads = new ReplicaReads({
      context: this.#context,
      time: deps.time,
      accepts: (from, read) => this.#accepts(from, read) && !this.#replica.refusesVersion(from, read),
      queuedBytes: deps.queuedBytes,
      waitMsMax: Math.max(deps.requestTimeoutMs, deps.repair.timeoutMs),
    });
    this.#survey = new ShardSurvey(clock, background, engine, this.#store);
    this.hints = new Hints(this.#context, engine, this.#frames, takeId);
    this.#questions = new Questions(this.#context, deps.time.pauses, deps.repair.timeoutMs, takeId);
    this.#coordinator = new LeaderlessCoordinator({
      context: this.#context,
      actor: deps.actor,
      engine,
      questions: this.#questions,
      takeId,
    });
    this.#roots = new Roots(this.#context, this.#survey, this.#questions);
    this.repair = new Repair(this.#context, this.#survey, deps.repair, this.#questions, this.#roots);
    this.refill = new Refill({
      context: this.#context,
      survey: this.#survey,
      questions: this.#questions,
      isRebuilding: deps.isRebuilding,
    });
    this.#scheduleTicks();
  }

  get isDamaged(): boolean {
    return this.#store.isDamaged;
  }

  /** Executes a request on a shard of which this node has a replica. */
  execute(shard: ShardId, request: KeyspaceRequest, sink: ReplySink, requestId: number): void {
    const clock = request.clock;
    // The client has seen changes up to this timestamp, perhaps on replicas that this one can't reach: its
    // next write has to be later.
    if (clock !== undefined) this.#context.observe(clock as Timestamp);
    const startedMs = this.#deps.clock.nowMs();
    const reads = isRead(request);
    this.#openRequests++;
    if (!reads) this.openWrites++;
    const reply = (response: ClientResponse) => {
      if (!reads) this.openWrites--;
      if (--this.#openRequests === 0) this.#onDrained?.();
      const latencyMs = this.#deps.clock.nowMs() - startedMs;
      if (reads) this.#deps.stats.read(latencyMs);
      else this.#deps.stats.write(latencyMs);
      // An explanation is a map, and nothing can follow that.
      const hasNone = clock === undefined || response.kind === "explanation";
      sink.reply(requestId, hasNone ? response : this.timestamps.told(response));
    };
    if (this.#isStopped || this.refill.isPending(shard)) {
      reply(this.#isStopped ? STOPPED : REFILLING);
      return;
    }
    this.#schedule();
    this.#coordinator.execute(shard, request, reply);
  }

  /** A frame of messages from another node. */
  received(from: NodeId, body: Uint8Array): void {
    if (this.#isStopped) return;
    this.#schedule();
    this.#frames.received(from, body);
  }

  disconnected(node: NodeId): void {
    this.#schedule();
    this.#frames.disconnected(node);
    this.#coordinator.disconnected(node);
    this.#reads.disconnected(node);
    this.hints.disconnected(node);
    this.#questions.disconnected(node);
  }

  /**
   * Deletes what this node has of a shard, before it gets a new replica or after it gave one up. True once
   * that is durable. Until then messages for the shard are refused.
   */
  prepareShard(shard: ShardId): boolean {
    const state = this.#cleared.get(shard);
    if (state === "cleared") {
      this.#cleared.delete(shard);
      return true;
    }
    if (state === undefined) {
      this.#cleared.set(shard, "clearing");
      this.#store.clearShard(shard, (isDone) => {
        this.#survey.cleared(shard);
        if (isDone) this.#cleared.set(shard, "cleared");
        else this.#cleared.delete(shard);
      });
      this.#schedule();
    }
    return false;
  }

  /**
   * Deletes the data of keyspaces that were dropped: of all before `next` that are not in `live`. `notes`:
   * what to know after a restart, before any leader tells it.
   */
  keepKeyspaces(live: ReadonlySet<KeyspaceId>, next: KeyspaceId, notes: Uint8Array): void {
    this.#liveKeyspaces = live;
    this.#store.keepKeyspaces(
      (keyspace) => keyspace >= next || live.has(keyspace),
      (isDone) => {
        // A full disk takes no deletions either. They free space once it takes writes again.
        if (isDone || this.#liveKeyspaces !== live) return;
        this.#deps.clock.timer(DELETION_RETRY_MS, () => {
          if (this.#liveKeyspaces === live) this.keepKeyspaces(live, next, notes);
        });
      },
    );
    this.#store.batch.put(KEYSPACES_KEY, notes);
    this.#schedule();
  }

  /** The last `notes`, also those of an earlier life. */
  get keyspaceNotes(): Uint8Array | undefined {
    return unlessDamaged(() => this.#deps.engine.getSync(KEYSPACES_KEY))?.slice();
  }

  /** See `RepairRequest`. */
  requestRepair(shard: ShardId, sinceMs: number | undefined): number {
    if (sinceMs === undefined) return Math.ceil(this.#deps.clock.wallMs());
    return { done: 1, running: 0, incomplete: -1 }[this.repair.outcomeSince(shard, sinceMs)];
  }

  /** `undefined` once this has stopped: the engine may be closed. */
  get status(): LeaderlessStatus | undefined {
    if (this.#isStopped) return undefined;
    let oldest = Number.POSITIVE_INFINITY;
    for (const shard of this.#deps.heldShards()) {
      const { through } = this.#survey.marksOf(shard);
      if (through < oldest) oldest = through;
    }
    const hasAll = oldest !== NO_TIMESTAMP && oldest !== Number.POSITIVE_INFINITY;
    return {
      hints: [...this.hints.count()].map(([node, records]) => ({ node, records })),
      repairedAtMs: hasAll ? msOf(oldest as Timestamp) : null,
    };
  }

  /** During a rebuild: accepts no more requests, and resolves when all have a response, or after `stop`. */
  drain(): Promise<void> {
    this.refill.restart();
    return new Promise((resolve) => {
      this.#onDrained = resolve;
      if (this.#openRequests === 0) resolve();
    });
  }

  /** The engine can be closed afterwards. */
  stop(): void {
    this.#onDrained?.();
    this.#endTurn();
    this.#store.finish();
    this.#context.background.stop();
    this.#reads.stop();
    this.#isStopped = true;
  }

  /** A clock whose callbacks do not come after `stop`: timeouts and scans may still be running. */
  #clockUntilStop(clock: Clock): Clock {
    const untilStop = (callback: () => void) => () => {
      if (!this.#isStopped) callback();
    };
    return {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      timer: (delayMs, callback) => clock.timer(delayMs, untilStop(callback)),
      endOfTurn: (callback) => clock.endOfTurn(untilStop(callback)),
    };
  }

  #accepts(from: NodeId, message: ReplicaMessage): boolean {
    if ("shard" in message && this.#cleared.has(message.shard)) {
      const refusal = { kind: "refused", id: message.id, reason: "membership", version: NO_VERSION } as const;
      if ("version" in message) this.#send(from, refusal);
      return false;
    }
    // Records of a keyspace that this node has not heard of yet would be taken for those of a dropped one.
    // The sender asks again.
    return !("keyspace" in message) || this.#deps.settingsOf(message.keyspace) !== undefined;
  }

  #receive(from: NodeId, message: ReplicaMessage): void {
    // A read may wait, so it is checked when it is answered.
    if (message.kind !== "read" && !this.#accepts(from, message)) return;
    switch (message.kind) {
      case "write":
        this.#replica.write(from, message);
        return;
      case "read":
        this.#reads.received(from, message);
        return;
      case "scan":
        this.#replica.scan(from, message);
        return;
      case "written":
        if (this.hints.written(message.id, from) || this.#questions.answered(message)) return;
        this.#coordinator.received(from, message);
        return;
      case "record":
      case "refused":
        if (!this.#questions.answered(message)) this.#coordinator.received(from, message);
        return;
      case "page":
        this.#coordinator.received(from, message);
        return;
      case "hashes":
      case "below":
        respondToAntiEntropy(this.#context, this.#survey, from, message).catch(this.#surveyFailed);
        return;
      case "hashed":
      case "keys":
      case "differing":
        this.#questions.answered(message);
        return;
      case "roots":
        this.#roots.answer(from, message, (shard) => this.#cleared.has(shard)).catch(this.#surveyFailed);
        return;
      case "repaired":
        for (const shard of message.shards) {
          if (!this.#cleared.has(shard)) this.#survey.repaired(shard, message.through);
        }
    }
  }

  readonly #surveyFailed = (error: Error & { readonly code?: string }): void => {
    // This node is stopping.
    if (error.code !== "CLOSED") this.#deps.onFatal(error);
  };

  #stored(acknowledgements: readonly Acknowledgement[], isDurable: boolean): void {
    this.#schedule();
    for (const acknowledgement of acknowledgements) {
      const { hintFor, id, node } = acknowledgement;
      if (hintFor !== undefined || node === undefined) this.#coordinator.stored(acknowledgement, isDurable);
      else if (isDurable) this.#send(node, { kind: "written", id });
      else this.#send(node, { kind: "refused", id, reason: "readOnly", version: NO_VERSION });
    }
  }

  #send(node: NodeId, message: ReplicaMessage): void {
    this.#schedule();
    this.#frames.add(node, message);
  }

  #sendIncomplete(node: NodeId, answer: ReplicaMessage): void {
    this.#send(node, { ...answer, isIncomplete: true });
  }

  #schedule(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    this.#deps.clock.endOfTurn(() => this.#deps.time.run(WORK.writes, () => this.#endTurn()));
  }

  #endTurn(): void {
    this.#coordinator.endTurn();
    this.#turnScheduled = false;
    this.timestamps.endTurn();
    this.#frames.endTurn();
    this.#store.commit();
  }

  #scheduleTicks(): void {
    this.#deps.clock.timer(TICK_MS, () => {
      const startedMs = this.#deps.time.pauses.startedBefore(this.#deps.requestTimeoutMs);
      const nowMs = this.#deps.clock.nowMs();
      this.#schedule();
      this.#frames.tick(nowMs);
      this.#coordinator.tick(startedMs, nowMs);
      this.hints.expire(startedMs);
      this.hints.deliver();
      this.repair.tick(this.#deps.ledShards);
      this.#scheduleTicks();
    });
  }
}
