import type { EngineIterator } from "../engine.ts";

/** A key and its value, owned by the caller. */
export type KeyValue = [key: Uint8Array, value: Uint8Array];

/** The entries of a scan; the caller owns them. A class, because a generator costs more per entry. */
export class Scan implements IterableIterator<KeyValue, undefined>, Disposable {
  readonly #open: () => EngineIterator;
  #iterator: EngineIterator | undefined;
  #ended = false;

  /**
   * `open` makes the store's iterator. It is called with the first `next`, so an unused scan pins nothing.
   */
  constructor(open: () => EngineIterator) {
    this.#open = open;
  }

  next(): IteratorResult<KeyValue, undefined> {
    if (this.#ended) return { done: true, value: undefined };
    this.#iterator ??= this.#open();
    const iterator = this.#iterator;
    if (!iterator.next()) return this.return();
    const { keyBytes, keyStart, keyEnd, valueBytes, valueStart, valueEnd } = iterator;
    return {
      done: false,
      value: [keyBytes.slice(keyStart, keyEnd), valueBytes.slice(valueStart, valueEnd)],
    };
  }

  /** Ends the scan, and releases what it reads. */
  return(): IteratorResult<KeyValue, undefined> {
    this.#ended = true;
    this.#iterator?.close();
    this.#iterator = undefined;
    return { done: true, value: undefined };
  }

  [Symbol.iterator](): this {
    return this;
  }

  [Symbol.dispose](): void {
    this.return();
  }
}

/** A `Scan` for `for await`. */
export class AsyncScan implements AsyncIterableIterator<KeyValue, undefined>, AsyncDisposable {
  readonly #scan: Scan;

  constructor(scan: Scan) {
    this.#scan = scan;
  }

  async next(): Promise<IteratorResult<KeyValue, undefined>> {
    return this.#scan.next();
  }

  /** Ends the scan, and releases what it reads. */
  async return(): Promise<IteratorResult<KeyValue, undefined>> {
    return this.#scan.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#scan.return();
  }
}
