/**
 * Reads a key from as many replicas as the client asks for, and merges what they have (Dynamo §4.5).
 *
 * All replicas are asked at once; one that has the same record as this node answers with a word. Replicas
 * with an older record get the merged one: read repair. Where a majority or all were asked, the client's
 * answer waits until as many have the merged record: otherwise the next read could ask others and see an
 * older value than this one.
 */
import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import type { QuorumLevel } from "../../protocol/messages.ts";
import { equalBytes } from "../lib/bytes.ts";
import { hashOfRecord, latestTimestampOf, mergeEncoded } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { Place } from "./replica-messages.ts";
import { LARGE_RECORD_BYTES } from "./replica-reads.ts";
import {
  firstPatienceMs,
  longerPatienceMs,
  OUTDATED_MS_MAX,
  type WriteCoordinator,
  type WriteObserver,
} from "./write-coordinator.ts";

/** Gets the merged record, or learns that not enough replicas have answered. The record is borrowed. */
export interface ReadObserver {
  read(record: Uint8Array | undefined): void;
  /** `isUnreadable`: this node's own record is damaged. */
  failed(isUnreadable?: true): void;
}

interface PendingRead {
  readonly id: number;
  readonly place: Place;
  readonly sets: QuorumSets;
  readonly level: QuorumLevel;
  readonly startedMs: number;
  /** Only in a read for a write: how long it waits for silent replicas. */
  readonly writeWaitMs: number | undefined;
  /** As in `PendingWrite`. */
  sentMs: number;
  patienceMs: number;
  answered: number;
  failed: number;
  /** As in `PendingWrite`. */
  lost: number;
  /** Merged from all answers until now; `undefined`: no replica has any. */
  merged: Uint8Array | undefined;
  /** The hash of each replica's record by its place in `sets.nodes`; 0: it has none. */
  readonly hashes: number[];
  /** What this node had when it asked; other replicas answer `same` to that. */
  readonly own: Uint8Array | undefined;
  /** Whether a replica has refused because it knows newer replicas of the shard. */
  isOutdated: boolean;
  /** The hash of that. */
  readonly known: number;
  /** `undefined` once it was told. */
  observer: ReadObserver | undefined;
}

/** A client's read that has not begun. */
type WaitingRead = Pick<PendingRead, "place" | "sets" | "level" | "startedMs"> & {
  readonly observer: ReadObserver;
};

/**
 * Each read keeps a copy of this node's record until it has a result. Further reads wait while those copies
 * have this size.
 */
const HELD_BYTES_MAX = 32 * 1024 * 1024;

export class ReadCoordinator {
  readonly #context: LeaderlessContext;
  readonly #writes: WriteCoordinator;
  /** By id. */
  readonly #pending = new Map<number, PendingRead>();
  readonly #takeId: () => number;
  #waiting: WaitingRead[] = [];
  #heldBytes = 0;

  constructor(context: LeaderlessContext, writes: WriteCoordinator, takeId: () => number) {
    this.#context = context;
    this.#writes = writes;
    this.#takeId = takeId;
  }

  read(place: Place, sets: QuorumSets, level: QuorumLevel, observer: ReadObserver): void {
    if (this.#waiting.length === 0 && this.#heldBytes < HELD_BYTES_MAX)
      this.#start(place, sets, level, undefined, observer);
    else this.#waiting.push({ place, sets, level, observer, startedMs: this.#context.clock.nowMs() });
  }

  /** Begins the waiting reads for which there is room. Call it at the end of each turn of the event loop. */
  endTurn(): void {
    while (this.#waiting.length > 0 && this.#heldBytes < HELD_BYTES_MAX) {
      const { place, sets, level, observer, startedMs } = this.#waiting.shift()!;
      this.#start(place, this.#context.setsOf(place.shard) ?? sets, level, undefined, observer, startedMs);
    }
  }

  /**
   * Merges the replicas' records into this node's store, without read repair, because a write follows. With a
   * finite `waitMs`, the read waits that long for all reachable replicas, even if they are too few for
   * `level`.
   */
  readForWrite(
    place: Place,
    sets: QuorumSets,
    level: QuorumLevel,
    waitMs: number,
    observer: ReadObserver,
  ): void {
    this.#start(place, sets, level, waitMs, observer);
  }

  #start(
    place: Place,
    sets: QuorumSets,
    level: QuorumLevel,
    writeWaitMs: number | undefined,
    observer: ReadObserver,
    startedMs?: number,
  ): void {
    const { clock, isReachable, self, store } = this.#context;
    const durable = store.durable(place);
    if (durable === null) {
      observer.failed(true);
      return;
    }
    const ownBit = sets.bitOf(self);
    if (sets.isEnough(level, ownBit)) {
      observer.read(durable);
      return;
    }
    // Borrowed from the engine, and needed until the others have answered.
    const own = durable?.slice();
    const known = own === undefined ? 0 : hashOfRecord(own);
    const id = this.#takeId();
    const nowMs = clock.nowMs();
    const read: PendingRead = {
      id,
      place,
      sets,
      level,
      startedMs: startedMs ?? nowMs,
      writeWaitMs,
      sentMs: nowMs,
      patienceMs: firstPatienceMs(own?.length ?? 0),
      answered: ownBit,
      failed: 0,
      lost: 0,
      merged: own,
      hashes: sets.nodes.map(() => known),
      own,
      known,
      isOutdated: false,
      observer,
    };
    this.#pending.set(id, read);
    this.#heldBytes += own?.length ?? 0;
    for (const node of sets.nodes) {
      if (node === self) continue;
      if (isReachable(node)) this.#ask(node, read);
      else read.lost |= sets.bitOf(node);
    }
    read.failed = read.lost;
    this.#advance(read);
  }

  /** Asks again where a message may have been lost. */
  resend(nowMs: number): void {
    for (const read of this.#pending.values()) {
      if (read.isOutdated && this.#renew(read)) continue;
      const waitMs = read.isOutdated ? OUTDATED_MS_MAX : read.writeWaitMs;
      if (waitMs !== undefined && read.startedMs + waitMs < nowMs) {
        for (const node of read.sets.nodes) this.#fail(read, node);
        continue;
      }
      if (read.lost !== 0 && read.observer !== undefined) this.#askReturned(read);
      if (read.sentMs + read.patienceMs > nowMs) continue;
      read.sentMs = nowMs;
      read.patienceMs = longerPatienceMs(read.patienceMs);
      this.#askSilent(read);
    }
  }

  #askSilent(read: PendingRead): void {
    for (const node of read.sets.nodes) {
      const isOpen = ((read.answered | read.failed) & read.sets.bitOf(node)) === 0;
      if (isOpen && this.#context.isReachable(node)) this.#ask(node, read);
    }
  }

  /**
   * Once read repair has stored a large record here, the other reads of its key begin again with it. The
   * replicas then answer with a word instead of the record, and each read counts toward `HELD_BYTES_MAX` with
   * its true size.
   */
  #restartOthers({ id, place }: PendingRead): void {
    const stored = this.#context.store.durable(place);
    if (!stored || stored.length < LARGE_RECORD_BYTES) return;
    const [storedBytes, known] = [stored.length, hashOfRecord(stored)];
    for (const read of this.#pending.values()) {
      const { level, observer, own, sets, startedMs } = read;
      if (read.id === id || observer === undefined || read.writeWaitMs !== undefined) continue;
      if (read.place.keyspace !== place.keyspace || !equalBytes(read.place.key, place.key)) continue;
      // Small changes are ignored, so that writes to a key cannot restart its reads forever.
      if (storedBytes - (own?.length ?? 0) < LARGE_RECORD_BYTES) continue;
      // The other hash withdraws the read at the replicas; see `replica-reads.ts`.
      this.#askSilent({ ...read, known });
      this.#pending.delete(read.id);
      this.#detach(read);
      this.#waiting.push({ place, sets, level, observer, startedMs });
    }
  }

  /** See `WriteCoordinator`. */
  #askReturned(read: PendingRead): void {
    for (const node of read.sets.nodes) {
      const bit = read.sets.bitOf(node);
      if ((read.lost & bit) === 0 || !this.#context.isReachable(node)) continue;
      read.lost &= ~bit;
      read.failed &= ~bit;
      this.#ask(node, read);
    }
  }

  /** Begins anew with the replicas that the shard has now, if this node knows them. */
  #renew(read: PendingRead): boolean {
    const { level, observer, place } = read;
    const sets = this.#context.setsOf(place.shard);
    if (sets !== undefined && sets.version <= read.sets.version) return false;
    this.#pending.delete(read.id);
    if (observer === undefined) return true;
    this.#detach(read);
    if (sets === undefined) observer.failed();
    else this.#start(place, sets, level, read.writeWaitMs, observer);
    return true;
  }

  #ask(node: NodeId, { id, known, place, sets }: PendingRead): void {
    const { key, keyspace, shard } = place;
    this.#context.send(node, { kind: "read", id, shard, version: sets.version, keyspace, key, known });
  }

  /** A replica's answer. */
  answered(id: number, node: NodeId, record: Uint8Array | "same" | undefined): void {
    const read = this.#pending.get(id);
    if (read === undefined) return;
    const bit = read.sets.bitOf(node);
    if (((read.answered | read.failed) & bit) !== 0) return;
    read.answered |= bit;
    if (record !== "same") {
      read.hashes[read.sets.nodes.indexOf(node)] = record === undefined ? 0 : hashOfRecord(record);
    }
    const theirs = record === "same" ? read.own : record;
    if (theirs !== undefined) this.#context.observe(latestTimestampOf(theirs));
    if (theirs !== undefined && theirs !== read.own) {
      if (theirs.length >= LARGE_RECORD_BYTES) this.#restartOthers(read);
      const merged = read.merged === undefined ? theirs : mergeEncoded(read.merged, theirs);
      const isNew = merged !== read.merged;
      // The bytes are a part of a frame.
      read.merged = merged === theirs ? theirs.slice() : merged;
      const { setsOf, store } = this.#context;
      const mustStore = isNew && read.writeWaitMs !== undefined && setsOf(read.place.shard) !== undefined;
      if (mustStore && store.merge(read.place, read.merged) === null) {
        // The write would not follow this answer.
        read.answered &= ~bit;
        read.failed |= bit;
      }
    }
    this.#advance(read);
  }

  refused(id: number, node: NodeId, version: LogIndex): void {
    const read = this.#pending.get(id);
    if (read === undefined) return;
    if (version > read.sets.version) read.isOutdated = true;
    else this.#fail(read, node);
  }

  disconnected(node: NodeId): void {
    for (const read of this.#pending.values()) {
      this.#fail(read, node);
      read.lost |= read.failed & read.sets.bitOf(node);
    }
  }

  expire(startedMs: number): void {
    // Reads that have waited or restarted are not in the order of `startedMs`.
    const expired = this.#waiting.filter((read) => read.startedMs <= startedMs);
    this.#waiting = this.#waiting.filter((read) => read.startedMs > startedMs);
    for (const { observer } of expired) observer.failed();
    for (const read of this.#pending.values()) {
      if (read.startedMs > startedMs) continue;
      for (const node of read.sets.nodes) this.#fail(read, node);
    }
  }

  #fail(read: PendingRead, node: NodeId): void {
    const bit = read.sets.bitOf(node);
    if (((read.answered | read.failed) & bit) !== 0) return;
    read.failed |= bit;
    this.#advance(read);
  }

  #advance(read: PendingRead): void {
    const { answered, failed, level, observer, sets } = read;
    const isOver = (answered | failed) === sets.allBits;
    const failsEarly = !Number.isFinite(read.writeWaitMs);
    if (observer !== undefined && sets.isEnough(level, answered)) {
      this.#detach(read);
      this.#finish(read, observer);
    } else if (observer !== undefined && (isOver || (failsEarly && !sets.canBeEnough(level, failed)))) {
      this.#detach(read);
      observer.failed();
    }
    const isForWrite = read.writeWaitMs !== undefined;
    if (isOver || (isForWrite && read.observer === undefined)) this.#pending.delete(read.id);
    // The late answers may have shown more.
    if (isOver && !isForWrite) this.#repair(read, level, NO_OBSERVER);
  }

  /** The observer of the read is about to be told. */
  #detach(read: PendingRead): void {
    read.observer = undefined;
    this.#heldBytes -= read.own?.length ?? 0;
  }

  /** Answers at once if the replicas agree, or if the level makes no promise about the next read. */
  #finish(read: PendingRead, observer: ReadObserver): void {
    const { merged } = read;
    // A later read of as many replicas meets one of those that have answered this one.
    const promises = read.writeWaitMs === undefined && read.sets.overlaps(read.level);
    if (!promises || !this.#disagree(read)) {
      observer.read(merged);
      return;
    }
    this.#repair(read, read.level, {
      written: (failure) => (failure === undefined ? observer.read(merged) : observer.failed()),
    });
  }

  /** Whether a replica that has answered lacks something of the merged record. */
  #disagree({ answered, hashes, merged, sets }: PendingRead): boolean {
    const hash = merged === undefined ? 0 : hashOfRecord(merged);
    return sets.nodes.some((node, at) => (answered & sets.bitOf(node)) !== 0 && hashes[at] !== hash);
  }

  /** Brings the merged record to the replicas, unless all that have answered have it. */
  #repair(read: PendingRead, level: QuorumLevel, observer: WriteObserver): void {
    const { merged, place, sets } = read;
    if (merged === undefined || !this.#disagree(read)) return;
    const hash = hashOfRecord(merged);
    let current = 0;
    for (const [at, node] of sets.nodes.entries()) {
      if (node !== this.#context.self && read.hashes[at] === hash)
        current |= read.answered & sets.bitOf(node);
    }
    this.#writes.writeBack(place, merged, sets, level, observer, current);
    read.hashes.fill(hash);
  }
}

const NO_OBSERVER: WriteObserver = { written() {} };
