import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { bytesOfRequest } from "../../../protocol/client/request-memory.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { ClientRequest } from "../../../protocol/messages.ts";
import type { Random } from "../../lib/prng.ts";
import type { Wait } from "../disk/parked.ts";
import type { GroupData } from "../state/group-data.ts";
import type { CountBudget, KeyCounter } from "../state/key-counter.ts";
import { type KeyspacePart, type Victim, Victims } from "./victims.ts";

/** Eviction begins at the budget, and ends at this share of it. */
const LOW_SHARE = 0.98;
/** Writes wait while the applied and the pending ones may together exceed this share of the budget. */
const HIGH_SHARE = 1.05;
/**
 * Steps across groups may add this share more. They need room in all their groups at once, and waiting writes
 * take any that appears.
 */
const COORDINATOR_SHARE = 0.02;
/**
 * Steps across groups that free more in other groups may let a full group grow by this share of its size.
 * For example, the removal of a job from one group adds an event to another. Without a bound, one group
 * could absorb all the data that clients keep adding to the others.
 */
const OVERDRAFT_SHARE = 0.1;
/**
 * Far above the budget, writes may add this share of what is evicted. So they continue after a limit was
 * lowered, and the size falls.
 */
const REFILLED_SHARE = 0.5;
/**
 * While there is no room, writes may still run if they fit into this share of what was evicted meanwhile. So
 * small writes do not wait until one large value is paid for.
 */
const CREDIT_SHARE = 0.25;

export const NO_ROOM = errorResponse(
  "UNAVAILABLE",
  "the keyspace is above its size limit, and eviction did not make room in time; nothing was done",
);

/**
 * Whether a write that has waited long for room may get a new timeout. That needs a client on this node that
 * is still connected: a client that has given up may since have deleted or overwritten the key.
 */
export function mayKeepWaiting(sink: ReplySink, requestId: number): boolean {
  return sink.ordersWrites === true && sink.withdraws?.(requestId, true) !== true;
}

/** The size of a group's part of a keyspace, and what the leader does about it. */
export class LimitedKeyspace {
  readonly part: KeyspacePart;
  readonly #data: GroupData;
  readonly #victims: Victims | undefined;
  #counters: readonly KeyCounter[] = [];
  #countersVersion = -1;
  /** For the writes that are not applied: their revisions, and upper bounds of the bytes that they add. */
  readonly #pending: { readonly revision: number; readonly bytes: number }[];
  #pendingBytes: number;
  /** The size up to which writes may fill the keyspace while it is far above its budget. */
  #allowedBytes: number | undefined;
  /** See `CREDIT_SHARE`. It is negative after a write has added more than its own size. */
  #creditBytes = 0;
  /** Whether the size has been within this limit, so that any excess comes from writes. */
  #hasFitted = false;
  /** While the keyspace is full: the size at which its overdraft ends. */
  #overdrawnBytes: number | undefined;
  /** For the writes that have met a full keyspace: the revision of the last write before them. */
  readonly #awaited = new WeakMap<ClientRequest, number>();
  readonly #waiting = new Set<() => void>();

  /** `earlier`: the same keyspace before a change of the limits or a split. */
  constructor(data: GroupData, part: KeyspacePart, random: Random, earlier: LimitedKeyspace | undefined) {
    this.part = part;
    this.#data = data;
    this.#victims = part.whenFull === "refuse" ? undefined : new Victims(data, part, random);
    this.#pending = earlier === undefined ? [] : earlier.#pending;
    this.#pendingBytes = earlier === undefined ? 0 : earlier.#pendingBytes;
  }

  /** The applied size. It is a lower bound until `count` has ended, so that too much is never evicted. */
  get bytes(): number {
    let bytes = 0;
    for (const counter of this.#currentCounters()) bytes += counter.bytes;
    return bytes;
  }

  /** Whether writes that could add data are refused. */
  get isFull(): boolean {
    return (this.#victims?.isExhausted ?? true) && this.bytes >= this.part.bytes;
  }

  get mustEvict(): boolean {
    return this.#victims !== undefined && this.bytes >= this.part.bytes;
  }

  /**
   * How many bytes further writes may add before they must wait. A full keyspace lets all writes run, and
   * refuses some of them.
   */
  get roomBytes(): number {
    if (this.isFull || !this.#isCounted) return Number.POSITIVE_INFINITY;
    const ceiling = Math.max(HIGH_SHARE * this.part.bytes, this.#allowedBytes ?? 0);
    return ceiling - this.bytes - this.#unappliedBytes();
  }

  get coordinatorRoomBytes(): number {
    return this.roomBytes + COORDINATOR_SHARE * this.part.bytes;
  }

  /**
   * How many bytes are left of a full keyspace's overdraft. The first call with a complete count opens it.
   */
  overdraftBytes(): number {
    // Pending writes do not count: their sizes are upper bounds, and a refusal is final.
    const { bytes } = this;
    const ceiling = this.#overdrawnBytes ?? (1 + OVERDRAFT_SHARE) * bytes;
    if (this.#isCounted) this.#overdrawnBytes = ceiling;
    return ceiling - bytes;
  }

  /**
   * Whether a write that could add data must wait. In a full keyspace it waits for the writes before it,
   * because they may have freed space.
   */
  holdsBack(request: ClientRequest): boolean {
    if (!this.isFull) return this.roomBytes <= 0 && bytesOfRequest(request) > this.#creditBytes;
    const awaited = this.#awaited.get(request) ?? this.#pending.at(-1)?.revision ?? 0;
    if (awaited <= this.#data.revision) return false;
    this.#awaited.set(request, awaited);
    return true;
  }

  get creditBytes(): number {
    return this.#creditBytes;
  }

  /** A write has added `bytes` although there was no room. */
  spendCredit(bytes: number): void {
    this.#creditBytes -= bytes;
  }

  /** Returns whether all keys are counted. */
  count(budget: CountBudget): boolean {
    return this.#currentCounters().every((counter) => counter.count(budget));
  }

  /** The leader has executed a write. */
  executed(mutations: readonly Mutation[], revision: number, bytes: number): void {
    this.#victims?.written(mutations, revision);
    this.#pending.push({ revision, bytes });
    this.#pendingBytes += bytes;
  }

  /** For a write that has found no room. It is over with the next `releaseWrites`. */
  waitForRoom(): Wait {
    let listener = (): void => {};
    const end = (): void => listener();
    this.#waiting.add(end);
    return {
      whenOver: (given) => {
        listener = given;
      },
      cancel: () => void this.#waiting.delete(end),
    };
  }

  releaseWrites(): void {
    for (const end of this.#waiting) end();
    this.#waiting.clear();
  }

  /** To be called after entries were applied, and with each tick. */
  releaseWritesIfRoom(): void {
    this.#unappliedBytes();
    if (this.#victims?.isExhausted && !this.mustEvict) this.#victims.searchAgain();
    this.#hasFitted ||= this.#isCounted && this.bytes < this.part.bytes;
    if (this.#overdrawnBytes !== undefined && this.bytes < this.part.bytes) this.#overdrawnBytes = undefined;
    if (this.roomBytes <= 0) return;
    this.#creditBytes = 0;
    this.releaseWrites();
  }

  /** See `Victims.choose`. */
  chooseVictims(): readonly Victim[] | undefined {
    const oversized = this.#victims!.oversized(LOW_SHARE * this.part.bytes);
    if (oversized.length > 0) return oversized;
    const excess = this.bytes + this.#unappliedBytes() - LOW_SHARE * this.part.bytes;
    const mayFree = this.bytes - (2 * LOW_SHARE - HIGH_SHARE) * this.part.bytes;
    return this.#victims!.choose(this.#currentCounters(), Math.min(excess, mayFree));
  }

  /** An eviction of this many bytes was applied. */
  evicted(bytes: number): void {
    // Under `evict-expiring`, a refill could be for good, and so keep the size far above a lowered limit.
    const mayRefill = this.#isCounted && this.part.whenFull === "evict";
    if (mayRefill || this.#hasFitted) this.#creditBytes += CREDIT_SHARE * bytes;
    if (this.#creditBytes > 0) this.releaseWrites();
    if (!mayRefill) return;
    const before = this.#allowedBytes ?? Number.POSITIVE_INFINITY;
    this.#allowedBytes = Math.min(before - (1 - REFILLED_SHARE) * bytes, this.bytes + REFILLED_SHARE * bytes);
  }

  get #isCounted(): boolean {
    return this.#currentCounters().every(({ isComplete }) => isComplete);
  }

  #unappliedBytes(): number {
    const pending = this.#pending;
    let applied = 0;
    for (; applied < pending.length && pending[applied]!.revision <= this.#data.revision; applied++)
      this.#pendingBytes -= pending[applied]!.bytes;
    if (applied > 0) pending.splice(0, applied);
    return this.#pendingBytes;
  }

  #currentCounters(): readonly KeyCounter[] {
    const { counters } = this.#data;
    if (counters.version !== this.#countersVersion) {
      this.#counters = this.part.shards.map((shard) => counters.keep(shard, this.part.keyspace));
      this.#countersVersion = counters.version;
    }
    return this.#counters;
  }
}
