import type { LogIndex, NodeId, Term } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import type { SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";
import { xxh32 } from "../../lib/hash.ts";
import type { EngineIterator, Snapshot } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import { DATA_PREFIX_BYTES } from "../state/engine-keys.ts";
import type { GroupSpace } from "./group-space.ts";
import { EntriesPart, encodeHeadSlice, type SnapshotSizes } from "./snapshot-format.ts";
import { encodeHead, type SnapshotHead } from "./snapshot-head.ts";
import type { StreamBudget } from "./stream-budget.ts";

/** Unacknowledged parts are sent again this long after they have left the queue. It doubles with each try. */
const RESEND_MS = 1000;
/**
 * A receiver drops the first parts during a write stall, and all while its disk is full. It must get them
 * again before the whole transfer fails.
 */
const RESEND_MS_MAX = 4000;
/** Beyond this round trip, the window grows in proportion, so that distance does not lower the rate. */
const WINDOW_ROUND_TRIP_MS = 20;
const WINDOW_TIMES_MAX = 4;

export type SnapshotProgress = NonNullable<ShardStatus["snapshots"]>[number];

export interface SenderDependencies {
  readonly self: NodeId;
  readonly to: NodeId;
  readonly term: Term;
  /** Unique among the streams of this node in this term. */
  readonly stream: number;
  readonly head: SnapshotHead;
  readonly sizes: SnapshotSizes;
  /** See `Pauses.largeBytes`. */
  readonly largeBytes: number;
  /** The group's data; `undefined` for the system group. Must match `head` until the constructor returns. */
  readonly space: GroupSpace | undefined;
  readonly budget: StreamBudget;
  readonly send: (part: SnapshotPart) => void;
  /** Whether sent parts still wait for the link. */
  readonly isQueued: () => boolean;
  readonly roundTripMs: () => number;
  readonly nowMs: () => number;
  /** Whether the data is known to differ from that of the majority. It then counts as unreadable. */
  readonly isUntrusted?: (() => boolean) | undefined;
}

/**
 * Sends one snapshot to one node. The snapshot is the group at the moment of construction, however it changes
 * meanwhile. At most one window of parts is in memory. Unacknowledged parts are sent again after a while, and
 * when a connection returns.
 */
export class SnapshotSender {
  readonly to: NodeId;
  readonly index: LogIndex;
  readonly #deps: SenderDependencies;
  readonly #head: Uint8Array;
  readonly #snapshot: Snapshot | undefined;
  /**
   * By shard. All are opened at the start, because the engine may later drop keys that expire after the
   * snapshot.
   */
  readonly #iterators: readonly EngineIterator[];
  /** The shard that is being read, and that of the last entry. */
  #offset = 0;
  #markedOffset = 0;
  readonly #entries: EntriesPart;
  #headAt = 0;
  #next = 0;
  #digest = 0;
  #ended = false;
  /** Parts that are sent and not acknowledged, oldest first. */
  #window: SnapshotPart[] = [];
  #windowBytes = 0;
  #sentBytes = 0;
  #sentMs: number;
  #progressMs: number;
  #tickedMs: number;
  /** Grows while the receiver takes nothing, so that it does not use up the budget of the others. */
  #resendMs = RESEND_MS;
  /** When the stream met a damaged block. */
  #damagedMs: number | undefined;

  constructor(deps: SenderDependencies) {
    assert(deps.sizes.giveUpMs > RESEND_MS, "giveUpMs must exceed the time after which parts are sent again");
    this.#deps = deps;
    this.to = deps.to;
    this.index = deps.head.index;
    this.#entries = new EntriesPart(deps.sizes.partBytes);
    this.#head = encodeHead(deps.head);
    this.#snapshot = deps.space?.snapshot();
    this.#iterators = deps.space?.iterate(this.#snapshot!, deps.head.logTimeMs) ?? [];
    this.#sentMs = deps.nowMs();
    this.#progressMs = this.#sentMs;
    this.#tickedMs = this.#sentMs;
  }

  /** Whether the receiver has the whole snapshot. */
  get isDone(): boolean {
    return this.#ended && this.#window.length === 0;
  }

  get progress(): SnapshotProgress {
    return { node: this.to, sentBytes: this.#sentBytes, sentShards: this.#offset };
  }

  get hasMetDamage(): boolean {
    return this.#damagedMs !== undefined;
  }

  /** Whether an acknowledgement belongs to this stream. */
  isAnsweredBy({ from, term, stream }: SnapshotAck): boolean {
    const { to, term: own, stream: number } = this.#deps;
    return from === to && term === own && stream === number;
  }

  /** Sends parts until the window is full or the budget used up, or the disk has blocked the turn. */
  fill(): void {
    const { sizes, budget, roundTripMs } = this.#deps;
    const times = Math.min(Math.max(1, roundTripMs() / WINDOW_ROUND_TRIP_MS), WINDOW_TIMES_MAX);
    const bytesMax = Math.min(times * sizes.windowBytes, this.#deps.largeBytes);
    while (!this.#ended && this.#windowBytes < bytesMax && budget.maySend) {
      const mayRead = this.#damagedMs === undefined && !this.#deps.isUntrusted?.();
      const data = mayRead ? unlessDamaged(() => this.#read()) : undefined;
      if (data === undefined) {
        this.#damagedMs ??= this.#deps.nowMs();
        return;
      }
      this.#digest = xxh32(data, this.#digest);
      const { self, to, term, stream } = this.#deps;
      const part: SnapshotPart = {
        kind: "snapshotPart",
        from: self,
        to,
        term,
        stream,
        part: this.#next++,
        last: this.#ended,
        digest: this.#digest,
        data,
      };
      this.#window.push(part);
      this.#windowBytes += data.length;
      this.#sentBytes += data.length;
      this.#send(part);
      if (this.#iterators[this.#offset]?.shouldYield) return;
    }
  }

  acknowledged({ next }: SnapshotAck): void {
    let taken = 0;
    while (taken < this.#window.length && this.#window[taken]!.part < next) {
      this.#windowBytes -= this.#window[taken]!.data.length;
      taken++;
    }
    if (taken === 0) return;
    this.#window.splice(0, taken);
    this.#progressMs = this.#deps.nowMs();
    this.#resendMs = RESEND_MS;
    const [first] = this.#window;
    if (first !== undefined && first.data.length > this.#deps.largeBytes) this.#send(first);
    this.fill();
  }

  /**
   * Continues within the budget, and sends unacknowledged parts again when it is time. Returns false if the
   * transfer has failed.
   */
  tick(): boolean {
    const nowMs = this.#deps.nowMs();
    // The next stream will meet the same block, unless another node leads by then. So do not fail at once.
    if (this.#damagedMs !== undefined) return nowMs - this.#damagedMs < this.#deps.sizes.giveUpMs;
    // The time that parts wait for a slow link counts neither toward a resend nor toward giving up.
    if (this.#deps.isQueued()) {
      this.#sentMs = nowMs;
      this.#progressMs = Math.min(nowMs, this.#progressMs + nowMs - this.#tickedMs);
    }
    this.#tickedMs = nowMs;
    // Everything sent so far is acknowledged: the receiver is not to blame for a pause.
    if (this.#window.length === 0) this.#progressMs = nowMs;
    this.fill();
    if (nowMs - this.#progressMs >= this.#deps.sizes.giveUpMs) return false;
    if (nowMs - Math.max(this.#sentMs, this.#progressMs) >= this.#resendMs) {
      this.#resendMs = Math.min(2 * this.#resendMs, RESEND_MS_MAX);
      this.resend();
    }
    return true;
  }

  /** Sends all unacknowledged parts again: the connection was lost. */
  resend(): void {
    for (const part of this.#window) this.#send(part);
  }

  /**
   * A large part makes both nodes pause, so it waits until the receiver has taken all earlier parts. A
   * receiver with a full disk takes none. A large part is always the last one in the window.
   */
  #send(part: SnapshotPart): void {
    const { nowMs, budget, send, largeBytes } = this.#deps;
    if (part.data.length > largeBytes && part !== this.#window[0]) return;
    this.#sentMs = nowMs();
    budget.sent(part.data.length);
    send(part);
  }

  close(): void {
    for (const iterator of this.#iterators.slice(this.#offset)) iterator.close();
    this.#snapshot?.release();
  }

  /** The data of the next part. */
  #read(): Uint8Array {
    if (this.#headAt < this.#head.length) {
      const end = this.#headAt + this.#deps.sizes.partBytes;
      const slice = encodeHeadSlice(this.#head, this.#headAt, end);
      this.#headAt = end;
      this.#ended = this.#headAt >= this.#head.length && this.#iterators.length === 0;
      return slice;
    }
    while (!this.#ended) {
      const iterator = this.#iterators[this.#offset]!;
      if (!iterator.next()) {
        iterator.close();
        this.#ended = ++this.#offset === this.#iterators.length;
        continue;
      }
      if (this.#markedOffset < this.#offset) this.#entries.beginShard(this.#offset);
      this.#markedOffset = this.#offset;
      this.#entries.add(iterator.key.subarray(DATA_PREFIX_BYTES), iterator);
      if (this.#entries.isFull || iterator.shouldYield) break;
    }
    return this.#entries.take();
  }
}
