/**
 * Records which writes of the load were acknowledged, and compares that with the store. Each write has a key
 * of its own, so no later write can hide the loss of an earlier one. To bound memory and disk space, the
 * oldest writes are checked a last time and deleted.
 */
import { type Client, FlotillaError } from "../client/client.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import type { DemoLoad } from "./demo-state.ts";

const DELETES_AT_ONCE_MAX = 1000;

export const keyOfWrite = (sequence: number): string => `write:${String(sequence).padStart(10, "0")}`;
const valueOfWrite = (sequence: number): string => `entry ${sequence} of the ship's log`;

/** One write may run at a time, and one check. */
export class WriteLedger {
  readonly #keptMax: number;
  /** The acknowledged writes from `#first` on, by sequence number. */
  readonly #kept = new Map<number, "unread" | "found" | "lost">();
  readonly #counts = { acknowledged: 0, readBack: 0, lost: 0, unknown: 0 };
  /** Sequence numbers: `#undeleted <= #first <= #unchecked <= #next`. */
  #undeleted = 1;
  #first = 1;
  #unchecked = 1;
  #next = 1;

  constructor(keptMax: number) {
    this.#keptMax = keptMax;
  }

  get counts(): Pick<DemoLoad, "acknowledged" | "readBack" | "lost" | "unknown"> {
    return { ...this.#counts };
  }

  async write(store: Client): Promise<void> {
    const sequence = this.#next;
    try {
      await store.put(keyOfWrite(sequence), valueOfWrite(sequence));
      this.#kept.set(sequence, "unread");
      this.#counts.acknowledged++;
    } catch (error) {
      if (error instanceof FlotillaError && error.outcome === "unknown") this.#counts.unknown++;
      throw error;
    } finally {
      this.#next++;
    }
  }

  /** Reads back the writes since the last check, and retires the oldest ones. */
  async checkNew(store: Client): Promise<void> {
    await this.#check(store, this.#unchecked, this.#next);
    const first = this.#unchecked - this.#keptMax;
    if (first > this.#first) {
      await this.#check(store, this.#first, first);
      while (this.#first < first) this.#kept.delete(this.#first++);
    }
    const length = Math.min(this.#first - this.#undeleted, DELETES_AT_ONCE_MAX);
    await store.deleteMany(Array.from({ length }, (_, at) => keyOfWrite(this.#undeleted + at)));
    this.#undeleted += length;
  }

  /** Reads back all writes that are kept. `isAll`: no acknowledged write has been retired. */
  async checkAll(store: Client): Promise<{ readonly count: number; readonly isAll: boolean }> {
    const count = this.#kept.size;
    const isAll = count === this.#counts.acknowledged;
    await this.#check(store, this.#first, this.#next);
    return { count, isAll };
  }

  async #check(store: Client, start: number, end: number): Promise<void> {
    if (start === end) return;
    const stored = new Map<string, string>();
    const scan = store.scan({ start: keyOfWrite(start), end: keyOfWrite(end), consistency: "linearizable" });
    for await (const { key, value } of scan) stored.set(fromUtf8(key), fromUtf8(value));
    for (let sequence = start; sequence < end; sequence++) {
      const before = this.#kept.get(sequence);
      if (before === undefined || before === "lost") continue;
      const isFound = stored.get(keyOfWrite(sequence)) === valueOfWrite(sequence);
      this.#kept.set(sequence, isFound ? "found" : "lost");
      if (before === "found") this.#counts.readBack--;
      this.#counts[isFound ? "readBack" : "lost"]++;
    }
    this.#unchecked = Math.max(this.#unchecked, end);
  }
}
