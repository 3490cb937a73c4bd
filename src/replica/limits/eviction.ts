import type { LogIndex } from "../../../protocol/ids.ts";
import { loadedValueOf } from "../../data/value-parts.ts";
import type { DiskReads } from "../../storage/table/disk-reads.ts";
import { prefetch } from "../disk/prefetch.ts";
import { PrefetchingWork } from "../disk/prefetching-work.ts";
import type { GroupLimits } from "./group-limits.ts";
import type { LimitedKeyspace } from "./limited-keyspace.ts";
import type { Victim } from "./victims.ts";

export interface Choice {
  readonly limited: LimitedKeyspace;
  readonly victims: readonly Victim[];
}

/**
 * Chooses the keys that a leader evicts, from one keyspace after another. It chooses no more keys until the
 * last eviction is applied, because only then do the size counters show the freed space.
 */
export class Eviction {
  readonly #limits: GroupLimits;
  readonly #work: PrefetchingWork;
  readonly #wake: () => void;
  #choice: Choice | undefined;
  #pending:
    | { readonly limited: LimitedKeyspace; readonly index: LogIndex; readonly bytes: number }
    | undefined;
  /** The keyspaces in which the last attempt evicted nothing. They are skipped until the next tick. */
  readonly #resting = new Set<LimitedKeyspace>();
  #rounds = 0;
  /** The keyspace of the last applied eviction, if `takeProgress` has not returned it yet. */
  #progressed: LimitedKeyspace | undefined;

  /** `wake` is called when keys may be ready to evict, for example after a read from the disk. */
  constructor(limits: GroupLimits, disk: DiskReads | undefined, wake: () => void) {
    this.#limits = limits;
    this.#wake = wake;
    this.#work = new PrefetchingWork(disk, wake);
  }

  get isDue(): boolean {
    return (
      !this.#limits.isEmpty && this.#pending === undefined && !this.#work.isWaiting && this.#due().length > 0
    );
  }

  /**
   * Does one slice of the search for keys to evict. Returns the keys once they are chosen and in memory; the
   * caller must then call `proposed`.
   */
  next(): Choice | undefined {
    const due = this.#due();
    if (this.#choice === undefined || !due.includes(this.#choice.limited)) {
      const limited = due[this.#rounds % due.length];
      // The metadata may have become too old since `isDue`.
      if (limited === undefined) return undefined;
      const victims = limited.chooseVictims();
      this.#choice = victims && { limited, victims };
    }
    const choice = this.#choice;
    if (choice === undefined) {
      this.#wake();
      return undefined;
    }
    const { data } = this.#limits;
    const read = ({ shard, key }: Victim): Uint8Array | undefined =>
      loadedValueOf(data.get(shard, choice.limited.part.keyspace, key));
    if (!this.#work.mayStart(() => prefetch(data, choice.victims, read))) return undefined;
    this.#choice = undefined;
    this.#rounds++;
    return choice;
  }

  /**
   * Records that the entry at `index` will free `bytes`. `index` is `undefined` if none of the chosen keys
   * could be evicted.
   */
  proposed({ limited }: Choice, index: LogIndex | undefined, bytes: number): void {
    if (index === undefined) this.#resting.add(limited);
    else this.#pending = { limited, index, bytes };
    limited.releaseWritesIfRoom();
  }

  applied(index: LogIndex): void {
    if (this.#pending !== undefined && this.#pending.index <= index) {
      const { limited, bytes } = this.#pending;
      if (this.#limits.of(limited.part.keyspace) === limited) limited.evicted(bytes);
      this.#pending = undefined;
      this.#progressed = limited;
    }
    for (const limited of this.#limits.all) limited.releaseWritesIfRoom();
  }

  /** Returns a keyspace from which keys were evicted since the last call, if there is one. */
  takeProgress(): LimitedKeyspace | undefined {
    const limited = this.#progressed;
    this.#progressed = undefined;
    return limited;
  }

  tick(appliedIndex: LogIndex): void {
    this.#resting.clear();
    this.applied(appliedIndex);
  }

  /** To be called when the leadership changes. */
  reset(): void {
    this.#choice = undefined;
    this.#pending = undefined;
    this.#limits.reset();
  }

  #due(): readonly LimitedKeyspace[] {
    const due = [...this.#limits.all].filter((limited) => limited.mustEvict && !this.#resting.has(limited));
    return due.length > 0 && this.#limits.settings.areCurrent() ? due : [];
  }
}
