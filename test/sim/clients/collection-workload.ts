import { CollectionClients } from "./collection-clients.ts";
import type { CollectionClientOptions } from "./collection-options.ts";
import { LastingWaiter } from "./lasting-waiter.ts";
import { QueueClients } from "./queue-clients.ts";
import { TokenClients } from "./token-clients.ts";

/**
 * All clients of collections. Most runs have either a queue or versioned collections, which halves their
 * cost.
 */
export class CollectionWorkload {
  /** It outlasts the other clients, so `stop` and `isDone` ignore it. */
  readonly waiter: LastingWaiter;
  readonly #clients: (QueueClients | CollectionClients | TokenClients)[];

  constructor(options: CollectionClientOptions, hasBoth: boolean) {
    this.waiter = new LastingWaiter(options);
    const kinds = [QueueClients, CollectionClients];
    this.#clients = (hasBoth ? kinds : [kinds[options.random.below(2)]!]).map((Kind) => new Kind(options));
    if (options.spansShards && options.random.below(2) === 0) this.#clients.push(new TokenClients(options));
  }

  get isDone(): boolean {
    return this.#clients.every(({ isDone }) => isDone);
  }

  start(hasFewClients: boolean): void {
    this.waiter.start();
    for (const clients of this.#clients) clients.start(hasFewClients ? 1 : 2);
  }

  stop(): void {
    for (const clients of this.#clients) clients.stop();
  }

  /** Starts the final reads through one of `nodes`. */
  readAll(nodes: readonly string[]): void {
    for (const clients of this.#clients) clients.readAll(nodes);
  }
}
