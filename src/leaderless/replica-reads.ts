/**
 * Answers the reads of other nodes. A node cannot know the size of a record that it lacks, so it may ask for
 * gigabytes at once. Short answers therefore leave at once, and large records wait until the connection has
 * room.
 *
 * A read that repeats the id of a waiting one is a resend if it has the same hash. With another hash, it
 * withdraws the waiting read.
 */

import type { NodeId } from "../../protocol/ids.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import { hashOfRecord } from "./core/record-format.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReplicaMessage } from "./replica-messages.ts";

type Read = Extract<ReplicaMessage, { readonly kind: "read" }>;

export interface ReplicaReadsDependencies {
  readonly context: LeaderlessContext;
  readonly time: TimeBudget;
  /** Whether this node may answer now. If not, the function has sent the refusal. */
  readonly accepts: (from: NodeId, read: Read) => boolean;
  /** Bytes that wait to be sent to the node. */
  readonly queuedBytes: (node: NodeId) => number;
  /** After this time, no sender waits for its answer. */
  readonly waitMsMax: number;
}

interface WaitingRead {
  readonly read: Read;
  readonly arrivedMs: number;
  /**
   * A large record of the key that was being written when the read arrived. The read waits for it, because an
   * answer with the older record would make the coordinator send the large one again.
   */
  readonly awaited: Uint8Array | undefined;
}

/** By id, in the order of arrival. */
type Queue = Map<number, WaitingRead>;

/** The waiting reads of one node. */
interface Backlog {
  /** Reads that wait for a later turn to be looked up. */
  readonly unread: Queue;
  /** Reads whose large records wait for the connection. */
  readonly large: Queue;
}

export const LARGE_RECORD_BYTES = 64 * 1024;
/**
 * A large record is sent only while fewer bytes are queued. A connection that is full drops all messages,
 * also those of Raft.
 */
const QUEUED_BYTES_MAX = 8 * 1024 * 1024;
const LOOKED_UP_BYTES_PER_US = 8192;
/** A queue of this length drops further reads. */
const QUEUE_LENGTH_MAX = 65_536;
const RESUME_MS = 1;

export class ReplicaReads {
  readonly #deps: ReplicaReadsDependencies;
  readonly #backlogs = new Map<NodeId, Backlog>();
  #isResumeScheduled = false;

  constructor(deps: ReplicaReadsDependencies) {
    this.#deps = deps;
  }

  received(from: NodeId, read: Read): void {
    const backlog = this.#backlogs.get(from);
    const waiting = backlog?.unread.get(read.id) ?? backlog?.large.get(read.id);
    if (waiting !== undefined) {
      if (waiting.read.known === read.known) return;
      backlog!.unread.delete(read.id);
      backlog!.large.delete(read.id);
      return;
    }
    const { context, time } = this.#deps;
    const pending = context.store.pendingRecord(read);
    if ((pending?.length ?? 0) >= LARGE_RECORD_BYTES) this.#defer(from, "unread", read, pending);
    else if (!time.hasTime(WORK.reads)) this.#defer(from, "unread", read);
    else if (!time.run(WORK.reads, () => this.#answer(from, read, backlog === undefined)))
      this.#defer(from, "large", read);
  }

  stop(): void {
    this.#backlogs.clear();
  }

  disconnected(node: NodeId): void {
    this.#backlogs.delete(node);
  }

  /**
   * Returns `false` if the record is large and has to wait. `isNext`: no other large record is ahead of it.
   */
  #answer(to: NodeId, read: Read, isNext: boolean): boolean {
    const { accepts, context, time } = this.#deps;
    if (!accepts(to, read)) return true;
    const record = context.store.durable(read);
    if (record === null) {
      // For a refill, `same` means that there is nothing to exchange.
      context.sendIncomplete(to, { kind: "record", id: read.id, record: "same" });
      return true;
    }
    const bytes = record?.length ?? 0;
    time.charge(bytes / LOOKED_UP_BYTES_PER_US);
    const isSame = (record === undefined ? 0 : hashOfRecord(record)) === read.known;
    if (!isSame && bytes >= LARGE_RECORD_BYTES && !(isNext && this.#hasRoom(to))) return false;
    const send = context.isRefilling(read.shard) ? context.sendIncomplete : context.send;
    send(to, { kind: "record", id: read.id, record: isSame ? "same" : record });
    return true;
  }

  #hasRoom(node: NodeId): boolean {
    return this.#deps.queuedBytes(node) < QUEUED_BYTES_MAX;
  }

  #defer(from: NodeId, reason: "unread" | "large", read: Read, awaited?: Uint8Array): void {
    const backlog: Backlog = this.#backlogs.get(from) ?? {
      unread: new Map(),
      large: new Map(),
    };
    const queue = backlog[reason];
    if (queue.size >= QUEUE_LENGTH_MAX) return;
    this.#backlogs.set(from, backlog);
    // The key points into the received frame, so store a copy.
    const copy = { ...read, key: read.key.slice() };
    queue.set(read.id, { read: copy, arrivedMs: this.#deps.context.clock.nowMs(), awaited });
    this.#scheduleResume();
  }

  #scheduleResume(): void {
    if (this.#isResumeScheduled) return;
    this.#isResumeScheduled = true;
    this.#deps.context.clock.timer(RESUME_MS, () => {
      this.#isResumeScheduled = false;
      for (const node of this.#backlogs.keys()) this.#deps.time.defer(WORK.reads, () => this.#resume(node));
    });
  }

  /** Each node has a task of its own, so that none starves the others. */
  #resume(node: NodeId): void {
    const backlog = this.#backlogs.get(node);
    if (backlog === undefined) return;
    const { large, unread } = backlog;
    const expiredMs = this.#deps.context.clock.nowMs() - this.#deps.waitMsMax;
    for (const [id, { arrivedMs, read }] of large) {
      if (arrivedMs > expiredMs && !(this.#hasRoom(node) && this.#answer(node, read, true))) break;
      large.delete(id);
    }
    for (const [id, { arrivedMs, awaited, read }] of unread) {
      if (arrivedMs > expiredMs && awaited && this.#deps.context.store.pendingRecord(read) === awaited)
        continue;
      unread.delete(id);
      if (arrivedMs > expiredMs && !this.#answer(node, read, large.size === 0))
        this.#defer(node, "large", read);
      if (!this.#deps.time.hasTime(WORK.reads)) break;
    }
    if (large.size + unread.size === 0) this.#backlogs.delete(node);
    else this.#scheduleResume();
  }
}
