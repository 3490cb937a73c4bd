/**
 * The updates, such as a member's new state, that this node still has to gossip. The queue holds only a key
 * for each update. The sender looks the update up when a message leaves, so the message always carries the
 * newest version. Each update is sent a limited number of times. Those sent least often go first, in order of
 * arrival, so a burst of new updates can delay an update but cannot starve it (SWIM §4.1).
 */
export class BroadcastQueue<K> {
  /** `#waiting[n]` holds the keys that were sent `n` times, in order of arrival. */
  readonly #waiting: Map<K, true>[] = [];
  readonly #timesSent = new Map<K, number>();

  get size(): number {
    return this.#timesSent.size;
  }

  /** Queues `key` as not sent yet. If it is queued already, its count of sends restarts at 0. */
  add(key: K): void {
    this.remove(key);
    this.#put(key, 0);
  }

  remove(key: K): void {
    const times = this.#timesSent.get(key);
    if (times === undefined) return;
    this.#timesSent.delete(key);
    this.#waiting[times]!.delete(key);
  }

  /**
   * Calls `take` for each key, those sent least often first, until it returns `full`. A `taken` key counts as
   * sent, and is dropped after `limit` sends. A `skipped` key keeps its place.
   */
  offer(limit: number, take: (key: K) => "taken" | "skipped" | "full"): void {
    // Count the sends only after the loop. Counting moves a key to a later map, where the loop would meet it
    // again.
    const taken: K[] = [];
    offering: for (const keys of this.#waiting) {
      for (const key of keys.keys()) {
        const verdict = take(key);
        if (verdict === "full") break offering;
        if (verdict === "taken") taken.push(key);
      }
    }
    for (const key of taken) {
      const times = this.#timesSent.get(key)! + 1;
      this.remove(key);
      if (times < limit) this.#put(key, times);
    }
  }

  #put(key: K, times: number): void {
    while (this.#waiting.length <= times) this.#waiting.push(new Map());
    this.#waiting[times]!.set(key, true);
    this.#timesSent.set(key, times);
  }
}
