import { ArgumentError, flag, optionsOf, text } from "../../lib/arguments.ts";
import type { FeedSource } from "../../watch/feed-source.ts";
import { Watch } from "../../watch/watch.ts";
import type { WatchEvent } from "../../watch/watch-event.ts";
import * as types from "../argument-types.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { rejectionFor } from "../checked-methods.ts";
import { FlotillaError } from "../errors.ts";

export interface WatchOptions {
  /** Watch one key. */
  readonly key?: Bytes | undefined;
  /** Watch the keys that begin with this. Without `key` and `prefix`: all keys. */
  readonly prefix?: Bytes | undefined;
  /** Continue after the event with this token. Default: begin now. */
  readonly after?: string | undefined;
  /** Begin with the current keys, unless `after` is given, and then send a `ready` event. */
  readonly initial?: boolean | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined;
}

const OPTIONS = optionsOf<WatchOptions>(
  {
    key: types.key,
    prefix: types.key,
    after: (given, name, method) => (given === null ? undefined : text(given, name, method)),
    initial: flag,
    signal: types.signal,
  },
  { prefix: ["match", "pattern"], after: ["token", "since", "from", "revision", "cursor"] },
);

/**
 * The events of a watch, for one `for await` loop. The watcher survives failovers and restarts by itself. The
 * loop ends when the watcher or its client is closed. It throws a `FlotillaError` if the watch cannot
 * continue without a gap (COMPACTED), or is not allowed.
 */
export class Watcher implements AsyncIterable<WatchEvent> {
  readonly #opening: Promise<Watch>;
  #signal: AbortSignal | undefined;
  #watch: Watch | undefined;
  /** The token of the last event, while its batch is delivered. */
  #eventToken: string | undefined;
  #events: AsyncGenerator<WatchEvent, void> | undefined;
  #isClosed = false;
  #noteClosed = (): void => undefined;
  readonly #closing = new Promise<undefined>((resolve) => {
    this.#noteClosed = () => resolve(undefined);
  });

  constructor(source: FeedSource, options: WatchOptions | undefined) {
    this.#opening = this.#open(source, options);
    // `ready` and the loop report the error.
    this.#opening.catch(this.#release);
  }

  /** Resolves when the watcher is certain to see every later write. Rejects if it cannot start. */
  get ready(): Promise<void> {
    return this.#opening.then(() => undefined);
  }

  /**
   * The position after the last event; `undefined` before `ready`. It also advances while the loop waits, so
   * save this one if events are rare.
   */
  get token(): string | undefined {
    return this.#eventToken ?? this.#watch?.token;
  }

  close(): void {
    this.#close();
  }

  [Symbol.dispose](): void {
    this.#close();
  }

  [Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void> {
    this.#events ??= this.#iterate();
    return this.#events;
  }

  async #open(source: FeedSource, options: WatchOptions | undefined): Promise<Watch> {
    const { key, prefix, after, initial = false, signal } = parseOptions(options);
    this.#signal = signal;
    signal?.addEventListener("abort", this.#close);
    if (signal?.aborted) this.#close();
    const filter = { key: new Uint8Array(toBytes(key ?? prefix ?? "")), isPrefix: key === undefined };
    this.#watch = await Watch.open(source, { filter, after, initial });
    if (this.#isClosed) this.#watch.close();
    return this.#watch;
  }

  async *#iterate(): AsyncGenerator<WatchEvent, void> {
    try {
      const watch = await Promise.race([this.#opening, this.#closing]);
      for await (const events of watch?.pages() ?? []) {
        if (events.length === 0) this.#eventToken = undefined;
        for (const event of events) {
          if (this.#isClosed) return;
          this.#eventToken = event.token;
          yield event;
        }
      }
    } catch (error) {
      if (!this.#isClosed) throw error;
    } finally {
      this.#close();
    }
  }

  readonly #release = (): void => this.#signal?.removeEventListener("abort", this.#close);

  readonly #close = (): void => {
    this.#isClosed = true;
    this.#noteClosed();
    this.#watch?.close();
    this.#release();
  };
}

/** `given` is an error if `checkMethods` has refused the call. */
function parseOptions(given: unknown): WatchOptions {
  if (given instanceof FlotillaError) throw given;
  try {
    const options = OPTIONS(given, "options", "watch") ?? {};
    if (options.key === undefined || options.prefix === undefined) return options;
    throw new ArgumentError("options", "an object with either key or prefix", "both");
  } catch (error) {
    throw rejectionFor("watch", error);
  }
}
