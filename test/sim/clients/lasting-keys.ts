/**
 * A client that writes new keys of several shards at once, and never changes them. Between its writes it
 * advances a Redis SCAN by one short page, so that scans span splits. A scan must return every key that was
 * acknowledged before it began, and none whose write was refused.
 */
import { LibraryClient, type NetworkClientOptions } from "./library-client.ts";
import { RedisConnection } from "./redis-connection.ts";

export interface LastingKeysOptions {
  readonly networkOf: (host: string) => NetworkClientOptions;
  /** Whether the library's batches are atomic. */
  readonly isAtomic: boolean;
}

/** Sorts before the ranges that other clients scan. */
const PREFIX = "a.";
const KEYS_PER_WRITE = 3;
const KEYS_MAX = 90;
const PAUSE_MS_MAX = 80;
const SHORT_PAGE = 8;
const LONG_PAGE = 1000;

export class LastingKeys {
  readonly #options: LastingKeysOptions;
  readonly #network: NetworkClientOptions;
  readonly #acknowledged: string[] = [];
  readonly #refused = new Set<string>();
  readonly #atomicBatches: (readonly string[])[] = [];
  #serial = 0;
  #isStopped = false;
  #running = 0;

  constructor(options: LastingKeysOptions) {
    this.#options = options;
    this.#network = options.networkOf("lasting");
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  async start(): Promise<void> {
    const connection = new RedisConnection(this.#network);
    const library = new LibraryClient(this.#options.networkOf("batches"));
    this.#running++;
    while (!this.#isStopped) {
      for await (const _ of this.#scan(connection, SHORT_PAGE, new Set())) {
        if (this.#isStopped) break;
        if (this.#serial < KEYS_MAX) await this.#write(connection, library);
      }
    }
    connection.close();
    library.close();
    this.#running--;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Scans once more through one of `nodes`. Each atomic batch must be complete or absent. */
  async readAll(nodes: readonly string[]): Promise<void> {
    const connection = new RedisConnection({ ...this.#network, nodes });
    const found = new Set<string>();
    this.#running++;
    await Array.fromAsync(this.#scan(connection, LONG_PAGE, found));
    for (const keys of this.#atomicBatches) {
      if (new Set(keys.map((key) => found.has(key))).size > 1)
        this.#network.fail(`only a part of the atomic batch ${keys} exists`);
    }
    connection.close();
    this.#running--;
  }

  async #write(connection: RedisConnection, library: LibraryClient): Promise<void> {
    const { isAtomic } = this.#options;
    const keys = Array.from({ length: KEYS_PER_WRITE }, () => `${PREFIX}${this.#serial++}`);
    if (this.#network.random.below(3) === 0) {
      const [reply] = await connection.send([["MSET", ...keys.flatMap((key) => [key, key])]]);
      if (reply === "OK") this.#acknowledged.push(...keys);
      return;
    }
    const outcome = await library.batch(keys, isAtomic);
    if (outcome === "done") this.#acknowledged.push(...keys);
    if (!isAtomic) return;
    this.#atomicBatches.push(keys);
    if (outcome === "failed") for (const key of keys) this.#refused.add(key);
  }

  /**
   * Adds the keys of a whole scan to `found`. Yields before each page, and repeats a failed page on another
   * connection.
   */
  async *#scan(connection: RedisConnection, count: number, found: Set<string>): AsyncGenerator<void> {
    const { network, random, fail } = this.#network;
    const expected = [...this.#acknowledged];
    for (let cursor: string | undefined; cursor !== "0"; ) {
      await new Promise<void>((resolve) => network.clock.timer(random.float() * PAUSE_MS_MAX, resolve));
      if (!connection.isOpen) await connection.open();
      yield;
      const [reply] = await connection.send([
        ["SCAN", cursor ?? "0", "MATCH", `${PREFIX}*`, "COUNT", String(count)],
      ]);
      if (Array.isArray(reply)) {
        cursor = reply[0];
        for (const key of reply[1]) found.add(key);
      } else connection.close();
    }
    for (const key of expected) if (!found.has(key)) fail(`a scan missed the lasting key ${key}`);
    for (const key of this.#refused) if (found.has(key)) fail(`a scan found ${key}, whose write was refused`);
  }
}
