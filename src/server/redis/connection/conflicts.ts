import { SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { PendingCommand } from "./pending-command.ts";
import { SENT_AT_ONCE } from "./scatter-gather.ts";

/** What a command does to its keys, as bits. */
const READS = 1;
const WRITES = 2;

export interface ConflictDependencies {
  /** Tests the connection's pending commands. */
  some(matches: (pending: PendingCommand) => boolean): boolean;
  groupOf(pending: PendingCommand): number;
}

/**
 * Tracks the keys of a connection's pending commands on one route, and finds those that a separate request
 * must not overtake. `Access` has the rules. A search takes constant time per key, because it compares only
 * hashes. A collision makes a command wait, which is harmless.
 */
export class ConflictTracker {
  readonly #route: PendingCommand["route"];
  readonly #deps: ConflictDependencies;
  /** By the hash of a key: how often it is read, and how often it is written. */
  readonly #readsOf = new Map<number, number>();
  readonly #writesOf = new Map<number, number>();
  /**
   * The commands whose keys are not counted yet. A pipeline of only reads or only writes never searches, and
   * so hashes no key.
   */
  readonly #unindexed = new Set<PendingCommand>();
  /** The number of commands that read, that write, and that use keys without naming them. */
  #readers = 0;
  #writers = 0;
  #unnamed = 0;

  constructor(route: NonNullable<PendingCommand["route"]>, deps: ConflictDependencies) {
    this.#route = route;
    this.#deps = deps;
  }

  get hasWrites(): boolean {
    return this.#writers > 0;
  }

  add(pending: PendingCommand): void {
    pending.route = this.#route;
    this.#count(pending, 1);
    if (namesKeys(pending)) this.#unindexed.add(pending);
  }

  remove(pending: PendingCommand): void {
    pending.route = undefined;
    this.#count(pending, -1);
    if (namesKeys(pending) && !this.#unindexed.delete(pending)) this.#index(pending, -1);
  }

  /**
   * Whether `next` reads what a tracked command writes, or the reverse. `Scheduler` orders two writes, and
   * `ReadOrder` two reads.
   */
  conflictsWith(next: PendingCommand): boolean {
    const use = useOf(next);
    const followsWrites = this.#writers > 0 && (use & READS) !== 0;
    const followsReads = this.#readers > 0 && (use & WRITES) !== 0;
    return (followsWrites || followsReads) && this.#overlaps(next, followsWrites, followsReads);
  }

  sharesKeyWith(next: PendingCommand): boolean {
    return this.#readers + this.#writers > 0 && this.#overlaps(next, true, true);
  }

  #overlaps(next: PendingCommand, followsWrites: boolean, followsReads: boolean): boolean {
    const opposed = (followsWrites ? WRITES : 0) | (followsReads ? READS : 0);
    if (!namesKeys(next)) return this.#some(opposed, (other) => this.#mayShareGroup(next, other));
    if (
      this.#unnamed > 0 &&
      this.#some(opposed, (other) => !namesKeys(other) && this.#mayShareGroup(next, other))
    ) {
      return true;
    }
    for (const pending of this.#unindexed) this.#index(pending, 1);
    this.#unindexed.clear();
    return hashesOf(next).some(
      (hash) => (followsWrites && this.#writesOf.has(hash)) || (followsReads && this.#readsOf.has(hash)),
    );
  }

  #some(use: number, matches: (other: PendingCommand) => boolean): boolean {
    return this.#deps.some(
      (other) => other.route === this.#route && (useOf(other) & use) !== 0 && matches(other),
    );
  }

  #mayShareGroup(a: PendingCommand, b: PendingCommand): boolean {
    if (a.mayLeaveGroup || b.mayLeaveGroup) return true;
    const first = this.#deps.groupOf(a);
    const second = this.#deps.groupOf(b);
    return first === second || first === SEVERAL_GROUPS || second === SEVERAL_GROUPS;
  }

  #count(pending: PendingCommand, change: 1 | -1): void {
    const use = useOf(pending);
    if (use & READS) this.#readers += change;
    if (use & WRITES) this.#writers += change;
    if (!namesKeys(pending)) this.#unnamed += change;
  }

  #index(pending: PendingCommand, change: 1 | -1): void {
    const use = useOf(pending);
    for (const hash of hashesOf(pending)) {
      if (use & READS) addTo(this.#readsOf, hash, change);
      if (use & WRITES) addTo(this.#writesOf, hash, change);
    }
  }
}

function addTo(counts: Map<number, number>, hash: number, change: number): void {
  const count = (counts.get(hash) ?? 0) + change;
  if (count === 0) counts.delete(hash);
  else counts.set(hash, count);
}

function namesKeys({ key, homeKey }: PendingCommand): boolean {
  return homeKey === undefined && key !== undefined;
}

function hashesOf(pending: PendingCommand): readonly number[] {
  pending.hashes ??= (pending.keys ?? [pending.key!]).map((key) => Bun.hash.crc32(key) | 0);
  return pending.hashes;
}

function useOf(pending: PendingCommand): number {
  const { command, keys, access } = pending;
  if (!pending.writes) return READS;
  // Later writes of the same keys must not overtake requests that are still to be sent.
  const sendsLater = command.isDivisible && keys !== undefined && keys.length > SENT_AT_ONCE;
  return access === "updateKeys" || sendsLater ? READS | WRITES : WRITES;
}
