import { compareBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import type { ListItems } from "../reply.ts";

/** The keys of one shard, in their order. */
interface Run {
  readonly keys: Uint8Array[];
  next: number;
}

/**
 * Keys that are added shard by shard, as a list in their order. They are merged while the reply is written,
 * not all at once.
 */
export class MergedKeys implements ListItems {
  readonly #runs = new Heap<Run>((a, b) => compareBytes(a.keys[a.next]!, b.keys[b.next]!));
  #last: Run | undefined;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  add(key: Uint8Array): void {
    this.#length++;
    const last = this.#last?.keys.at(-1);
    if (last !== undefined && compareBytes(last, key) < 0) {
      this.#last!.keys.push(key);
      return;
    }
    this.#last = { keys: [key], next: 0 };
    this.#runs.add(this.#last);
  }

  at(): Uint8Array {
    const first = this.#runs.top!;
    const key = first.keys[first.next++]!;
    if (first.next < first.keys.length) this.#runs.topChanged();
    else this.#runs.takeTop();
    return key;
  }
}
