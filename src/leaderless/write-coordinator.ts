/**
 * Brings records to the replicas of their shard, and reports when enough of them have it on disk (Dynamo
 * §4.5).
 *
 * A record goes to all replicas at once, and none of that is cancelled when enough have answered. A replica
 * that can't be reached, or does not answer in time, gets a hint: this node sends it the record later. So the
 * number of answers that a client asks for decides when it hears of its write, not where the write goes.
 *
 * A replica that knows newer replicas of the shard refuses. The record is then sent again once this node
 * knows them too.
 */
import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import type { QuorumLevel } from "../../protocol/messages.ts";
import { isRegister, latestTimestampOf } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { Place, RefusalReason } from "./replica-messages.ts";

/** Why a record is not on enough replicas. It may be on some, and reach the others later. */
export type WriteFailure = "unreachable" | "slow" | "readOnly";

/** What has to become of a record. */
export interface WriteGoal {
  readonly level: QuorumLevel;
  /**
   * Whether the record must be durable here before it is sent. In siblings and counters, a node's change
   * stands for all its earlier ones, so no replica may have a change that this node could lose in a crash.
   */
  readonly syncsFirst: boolean;
  /** Whether a durable hint counts as the answer of a replica that does not answer: a sloppy quorum. */
  readonly countsHints: boolean;
}

/** A client's operation, or a repair. Called once for each record that it wrote. */
export interface WriteObserver {
  /** `undefined`: enough replicas have the record. */
  written(failure: WriteFailure | undefined): void;
}

interface PendingWrite {
  readonly id: number;
  readonly place: Place;
  sets: QuorumSets;
  readonly goal: WriteGoal;
  readonly startedMs: number;
  /**
   * When it was last sent to the replicas that have not answered, and how long to wait before the next time.
   */
  sentMs: number;
  patienceMs: number;
  readonly record: Uint8Array;
  /** The bits of the replicas that have the record, and of those that will not answer. */
  answered: number;
  failed: number;
  /** The bits of those among them that could not be reached. They may come back in time. */
  lost: number;
  /** The bits of the replicas whose hints will count as answers once they are durable. */
  hinted: number;
  failure: WriteFailure;
  /** Whether a replica has refused because it knows newer replicas. */
  isOutdated: boolean;
  /** The other replicas get the record only when it is durable here. */
  isHeldBack: boolean;
  /** `undefined` once it was told. */
  observer: WriteObserver | undefined;
}

/**
 * A message that has no answer after this long is sent again, then after twice as long, and so on up to the
 * longest time.
 */
export const FIRST_PATIENCE_MS = 200;
const PATIENCE_MS_MAX = 1_000;
/** A busy replica receives and stores at least this much of a record in a millisecond. */
const BYTES_PER_MS = 4 * 1024;

/**
 * How long a request waits for this node to learn the shard's new replicas, usually a few milliseconds. A
 * node that gave up its replica while it was away may need seconds for that: the client should go on to
 * another node.
 */
export const OUTDATED_MS_MAX = 500;

/** How long to wait before the first resend. Resending a large record early would only delay its response. */
export function firstPatienceMs(recordBytes: number): number {
  return FIRST_PATIENCE_MS + Math.floor(recordBytes / BYTES_PER_MS);
}

export function longerPatienceMs(patienceMs: number): number {
  return Math.max(patienceMs, Math.min(2 * patienceMs, PATIENCE_MS_MAX));
}

export class WriteCoordinator {
  readonly #context: LeaderlessContext;
  /** By id, in the order in which they began. */
  readonly #pending = new Map<number, PendingWrite>();
  readonly #takeId: () => number;

  constructor(context: LeaderlessContext, takeId: () => number) {
    this.#context = context;
    this.#takeId = takeId;
  }

  /**
   * Read repair: stores a record that was merged from the replicas' responses, and replicates it. `current`:
   * the bits of the replicas that have it.
   */
  writeBack(
    place: Place,
    merged: Uint8Array,
    sets: QuorumSets,
    level: QuorumLevel,
    observer: WriteObserver,
    current = 0,
  ): void {
    const { store } = this.#context;
    const syncsFirst = store.isPending(place) && !isRegister(merged);
    const record = store.merge(place, merged)?.slice();
    if (record === undefined) observer.written("unreachable");
    else this.replicate(place, record, sets, { level, syncsFirst, countsHints: false }, observer, current);
  }

  /**
   * Replicates a record that the caller has put into the store. `answered`: the bits of the replicas that
   * need not get it.
   */
  replicate(
    place: Place,
    record: Uint8Array,
    sets: QuorumSets,
    goal: WriteGoal,
    observer: WriteObserver,
    answered = 0,
  ): void {
    const { clock, isReserved, self, store } = this.#context;
    const id = this.#takeId();
    const nowMs = clock.nowMs();
    const write: PendingWrite = {
      id,
      place,
      sets,
      goal,
      startedMs: nowMs,
      sentMs: nowMs,
      patienceMs: firstPatienceMs(record.length),
      record,
      answered,
      failed: 0,
      lost: 0,
      hinted: 0,
      failure: "unreachable",
      isOutdated: false,
      isHeldBack: goal.syncsFirst || !isReserved(latestTimestampOf(record)),
      observer,
    };
    this.#pending.set(id, write);
    if (sets.bitOf(self) !== 0) store.acknowledge({ node: undefined, id });
    if (!write.isHeldBack) this.#send(write);
  }

  /** The record is durable at `node`. */
  written(id: number, node: NodeId): void {
    const write = this.#pending.get(id);
    if (write === undefined) return;
    write.answered |= write.sets.bitOf(node);
    if (write.isHeldBack && node === this.#context.self) {
      write.isHeldBack = false;
      this.#send(write);
    }
    this.#advance(write);
  }

  /** The hint for a replica that does not answer is durable, or the disk is full. */
  hinted(id: number, node: NodeId, isDurable: boolean): void {
    const write = this.#pending.get(id);
    if (write === undefined) return;
    const bit = write.sets.bitOf(node);
    if (isDurable) write.answered |= bit;
    else write.failed |= bit;
    this.#advance(write);
  }

  refused(id: number, node: NodeId, reason: RefusalReason, version: LogIndex): void {
    const write = this.#pending.get(id);
    if (write === undefined) return;
    if (reason === "membership" && version > write.sets.version) {
      write.isOutdated = true;
      return;
    }
    if (reason === "readOnly") write.failure = reason;
    // What this node could not store, it does not send either.
    if (write.isHeldBack) for (const other of write.sets.nodes) this.#fail(write, other);
    else this.#fail(write, node);
  }

  /** `node` will not answer what was sent to it. */
  disconnected(node: NodeId): void {
    for (const write of this.#pending.values()) {
      if ((write.answered & write.sets.bitOf(node)) === 0) this.#lose(write, node);
    }
  }

  /** Sends again what may have been lost. A replica that gets a record twice answers twice. */
  resend(nowMs: number): void {
    const { isReachable, self } = this.#context;
    for (const write of this.#pending.values()) {
      if (write.isOutdated) this.#renew(write);
      if (write.isOutdated && write.startedMs + OUTDATED_MS_MAX < nowMs) {
        this.#giveUp(write);
        continue;
      }
      if (write.lost !== 0 && write.observer !== undefined && !write.isHeldBack)
        this.#sendToReturned(write, nowMs);
      if (write.isHeldBack || write.sentMs + write.patienceMs > nowMs) continue;
      write.sentMs = nowMs;
      write.patienceMs = longerPatienceMs(write.patienceMs);
      for (const node of write.sets.nodes) {
        if (node !== self && isOpen(write, node) && isReachable(node)) this.#sendTo(node, write);
      }
    }
  }

  /** Hints do not count as answers here: they go with this node's replica, if it has none any more. */
  #giveUp(write: PendingWrite): void {
    const { observer } = write;
    write.observer = undefined;
    for (const node of write.sets.nodes) this.#fail(write, node);
    observer?.written("unreachable");
  }

  /** Goes on with the replicas that the shard has now, if this node knows them. */
  #renew(write: PendingWrite): void {
    const { self, setsOf } = this.#context;
    const { answered, place, sets: before } = write;
    const sets = setsOf(place.shard);
    if (sets === undefined) {
      for (const node of before.nodes) this.#fail(write, node);
      return;
    }
    if (sets.version <= before.version) return;
    write.isOutdated = false;
    write.sets = sets;
    write.failed = 0;
    write.lost = 0;
    write.hinted = 0;
    write.answered = 0;
    for (const node of before.nodes) {
      if ((answered & before.bitOf(node)) !== 0) write.answered |= sets.bitOf(node);
    }
    if (sets.bitOf(self) !== 0 && before.bitOf(self) === 0) {
      this.#context.store.acknowledge({ node: undefined, id: write.id });
    }
    if (!write.isHeldBack) this.#send(write);
    this.#advance(write);
  }

  /** Gives up on replicas that were asked before `startedMs`. */
  expire(startedMs: number): void {
    for (const write of this.#pending.values()) {
      if (write.startedMs > startedMs) return;
      write.failure = "slow";
      for (const node of write.sets.nodes) this.#fail(write, node);
    }
  }

  #send(write: PendingWrite): void {
    const { isReachable, self } = this.#context;
    const { learners, nodes } = write.sets;
    for (const node of nodes) {
      if (node === self || !isOpen(write, node)) continue;
      if (isReachable(node)) this.#sendTo(node, write);
      else this.#lose(write, node);
    }
    for (const node of learners) {
      if (node === self) continue;
      if (isReachable(node)) this.#sendTo(node, write);
      else this.#fail(write, node);
    }
  }

  #sendTo(node: NodeId, { id, place, record, sets }: PendingWrite): void {
    const { key, keyspace, shard } = place;
    this.#context.send(node, { kind: "write", id, shard, version: sets.version, keyspace, key, record });
  }

  #lose(write: PendingWrite, node: NodeId): void {
    this.#fail(write, node);
    write.lost |= write.failed & write.sets.bitOf(node);
  }

  /** A client that waits for a paused replica may get its answer from one that has just restarted. */
  #sendToReturned(write: PendingWrite, nowMs: number): void {
    const { isReachable } = this.#context;
    for (const node of write.sets.nodes) {
      const bit = write.sets.bitOf(node);
      if ((write.lost & bit) === 0 || !isReachable(node)) continue;
      write.lost &= ~bit;
      write.failed &= ~bit;
      write.sentMs = nowMs;
      this.#sendTo(node, write);
    }
  }

  #fail(write: PendingWrite, node: NodeId): void {
    const { hint, self, store } = this.#context;
    const bit = write.sets.bitOf(node);
    if (((write.answered | write.failed | write.hinted) & bit) !== 0 || !write.sets.has(node)) return;
    if (node !== self) {
      hint(node, write.place);
      if (write.goal.countsHints) {
        write.hinted |= bit;
        store.acknowledge({ node: undefined, id: write.id, hintFor: node });
        return;
      }
    }
    write.failed |= bit;
    this.#advance(write);
  }

  #advance(write: PendingWrite): void {
    const { answered, failed, goal, observer, sets } = write;
    const { level } = goal;
    const isOver = (answered | failed) === sets.allBits;
    if (isOver) this.#pending.delete(write.id);
    if (observer === undefined) return;
    if (sets.isEnough(level, answered)) {
      write.observer = undefined;
      observer.written(undefined);
    } else if (!sets.canBeEnough(level, failed)) {
      write.observer = undefined;
      observer.written(write.failure);
    }
  }
}

/** Whether the replica has not answered yet. */
function isOpen({ answered, failed, hinted, sets }: PendingWrite, node: NodeId): boolean {
  return ((answered | failed | hinted) & sets.bitOf(node)) === 0;
}
