/** After a message has left the queue, its answer may take this long. */
const TRANSIT_MS = 1_000;

interface Queued {
  /** The value of `#addedBytes` after this message. */
  readonly endBytes: number;
  /** When a tick last found the message in the queue. */
  queuedMs: number;
}

/**
 * The names of the messages that wait in one stream to a node, or have only just left it. A stream sends in
 * order, so its length tells which messages have left.
 */
export class QueuedMessages {
  readonly #messages = new Map<string, Queued>();
  #addedBytes = 0;

  get isEmpty(): boolean {
    return this.#messages.size === 0;
  }

  has(name: string): boolean {
    return this.#messages.has(name);
  }

  /** Records that a frame with these messages has made the stream's queue longer by `bytes`. */
  add(names: readonly string[], bytes: number): void {
    this.#addedBytes += bytes;
    const queued: Queued = { endBytes: this.#addedBytes, queuedMs: Number.NEGATIVE_INFINITY };
    for (const name of names) this.#messages.set(name, queued);
  }

  /** `queuedBytes` is the length of the queue. On a fast link, a message is forgotten at its first tick. */
  tick(queuedBytes: number, nowMs: number): void {
    for (const [name, queued] of this.#messages) {
      if (queued.endBytes > this.#addedBytes - queuedBytes) queued.queuedMs = nowMs;
      else if (nowMs - queued.queuedMs >= TRANSIT_MS) this.#messages.delete(name);
    }
  }
}
