import { equalBytes } from "../../../lib/bytes.ts";
import { SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { PendingCommand } from "./pending-command.ts";
import { SENT_AT_ONCE } from "./scatter-gather.ts";

/** What a command does to its keys, as bits. */
const READS = 1;
const WRITES = 2;

const BUCKETS = 64;

export interface ConflictDependencies {
  /** Tests the connection's pending commands. */
  some(matches: (pending: PendingCommand) => boolean): boolean;
  groupOf(pending: PendingCommand): number;
}

/**
 * Tracks the keys of a connection's pending commands on one route, and finds those that a separate request must not overtake. `Access`
 * has the rules. Counters by key hash usually rule out a conflict without a comparison of keys.
 */
export class ConflictTracker {
  readonly #route: PendingCommand["route"];
  readonly #deps: ConflictDependencies;
  /** By hash: the number of keys that are read, and that are written. */
  readonly #readsOf = new Uint32Array(BUCKETS);
  readonly #writesOf = new Uint32Array(BUCKETS);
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

  /** Whether a command may use keys that it does not name. */
  get hasUnnamed(): boolean {
    return this.#unnamed > 0;
  }

  add(pending: PendingCommand): void {
    pending.route = this.#route;
    if (namesKeys(pending)) pending.bucket = bucketOf(pending.key!);
    this.#count(pending, 1);
  }

  remove(pending: PendingCommand): void {
    pending.route = undefined;
    this.#count(pending, -1);
  }

  /** Whether `next` reads what a tracked command writes, or the reverse. `Scheduler` orders two writes, and `ReadOrder` two reads. */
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
    return someKey(next, (key) => {
      const bucket = bucketOf(key);
      const isPossible =
        (followsWrites && this.#writesOf[bucket]! > 0) || (followsReads && this.#readsOf[bucket]! > 0);
      return isPossible && this.#some(opposed, (other) => hasKey(other, key, bucket));
    });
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
    const reads = use & READS ? change : 0;
    const writes = use & WRITES ? change : 0;
    this.#readers += reads;
    this.#writers += writes;
    if (!namesKeys(pending)) {
      this.#unnamed += change;
      return;
    }
    const { keys } = pending;
    this.#readsOf[pending.bucket]! += reads;
    this.#writesOf[pending.bucket]! += writes;
    if (keys === undefined) return;
    for (let i = 1; i < keys.length; i++) {
      const bucket = bucketOf(keys[i]!);
      this.#readsOf[bucket]! += reads;
      this.#writesOf[bucket]! += writes;
    }
  }
}

function namesKeys({ key, homeKey }: PendingCommand): boolean {
  return homeKey === undefined && key !== undefined;
}

function someKey({ key, keys }: PendingCommand, matches: (key: Uint8Array) => boolean): boolean {
  return keys === undefined ? matches(key!) : keys.some(matches);
}

function hasKey(pending: PendingCommand, key: Uint8Array, bucket: number): boolean {
  if (!namesKeys(pending) || (pending.bucket !== bucket && !pending.command.hasSeveralKeys)) return false;
  return someKey(pending, (other) => equalBytes(key, other));
}

function useOf(pending: PendingCommand): number {
  const { command, keys, access } = pending;
  if (!pending.writes) return READS;
  // Later writes of the same keys must not overtake requests that are still to be sent.
  const sendsLater = command.isDivisible && keys !== undefined && keys.length > SENT_AT_ONCE;
  return access === "updateKeys" || sendsLater ? READS | WRITES : WRITES;
}

/** Hashes the length and the last four bytes: keys that are used together differ there. */
function bucketOf(key: Uint8Array): number {
  const length = key.length;
  let hash = length;
  for (let i = length > 4 ? length - 4 : 0; i < length; i++) hash = (hash * 31 + key[i]!) | 0;
  return hash & (BUCKETS - 1);
}
