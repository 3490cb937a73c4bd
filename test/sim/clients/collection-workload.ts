import { CollectionClients } from "./collection-clients.ts";
import type { CollectionClientOptions } from "./collection-options.ts";
import { LastingWaiter } from "./lasting-waiter.ts";
import { QueueClients } from "./queue-clients.ts";

/** All clients of collections. A run has either a queue or versioned collections, which halves its cost. */
export class CollectionWorkload {
  /** It outlasts the other clients, so `stop` and `isDone` ignore it. */
  readonly waiter: LastingWaiter;
  readonly #clients: QueueClients | CollectionClients;

  constructor(options: CollectionClientOptions) {
    this.waiter = new LastingWaiter(options);
    this.#clients =
      options.random.below(2) === 0 ? new QueueClients(options) : new CollectionClients(options);
  }

  get isDone(): boolean {
    return this.#clients.isDone;
  }

  start(hasFewClients: boolean): void {
    this.waiter.start();
    this.#clients.start(hasFewClients ? 1 : 2);
  }

  stop(): void {
    this.#clients.stop();
  }

  /** Starts the final reads through one of `nodes`. */
  readAll(nodes: readonly string[]): void {
    this.#clients.readAll(nodes);
  }
}
