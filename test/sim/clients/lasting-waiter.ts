/**
 * A client that blocks without a timeout through all faults, splits and changes of leaders. A push afterwards
 * must serve it.
 */
import type { CollectionClientOptions } from "./collection-options.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, RedisLoops } from "./redis-loops.ts";

const NO_TIMEOUT_MS = 2 ** 30;
/**
 * Another push would repeat the wake-up, and so hide a lost one. An element is missing again only if a closed
 * connection took it.
 */
const PUSH_IF_EMPTY = "if redis.call('EXISTS', KEYS[1]) == 0 then redis.call('RPUSH', KEYS[1], 'wake') end";

export class LastingWaiter {
  readonly #options: CollectionClientOptions;
  readonly #loops: RedisLoops;
  readonly #key: string;
  #connection: RedisConnection | undefined;
  /** Set once the faults have ended. */
  #healthy: readonly string[] | undefined;
  #isOver = false;

  constructor(options: CollectionClientOptions) {
    this.#options = options;
    this.#loops = new RedisLoops(options.random, 0);
    this.#key = `a-waiter${options.random.below(100)}`;
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(): void {
    void this.#loops.repeat(
      this.#options.networkOf("waiter"),
      () => this.#isOver,
      (connection) => this.#wait(connection),
    );
  }

  /** Pushes an element through one of the `healthy` nodes. `isDone` tells when the waiter has received it. */
  wake(healthy: readonly string[]): void {
    const { networkOf } = this.#options;
    this.#healthy = healthy;
    if (!healthy.includes(this.#connection?.node ?? "")) this.#connection?.close();
    else this.#connection!.probe();
    void this.#loops.repeat(
      { ...networkOf("waker"), nodes: healthy },
      () => this.#isOver,
      async (connection) => {
        await exchange(connection, [["EVAL", PUSH_IF_EMPTY, "1", this.#key]]);
      },
    );
  }

  async #wait(connection: RedisConnection): Promise<void> {
    this.#connection = connection;
    if (this.#isOver || this.#healthy?.includes(connection.node) === false) {
      connection.close();
      return;
    }
    const { spansShards } = this.#options;
    const keys = spansShards ? [`${this.#key}.empty`, this.#key] : [this.#key];
    const { outcome, reply } = await exchange(connection, [["BLPOP", ...keys, "0"]], NO_TIMEOUT_MS);
    if (outcome !== "committed") return;
    if (this.#healthy === undefined || String(reply) !== `${this.#key},wake`)
      throw new Error(`BLPOP without a timeout returned ${reply}`);
    this.#options.observe(`${connection.name}: the waiter is served`);
    this.#isOver = true;
  }
}
