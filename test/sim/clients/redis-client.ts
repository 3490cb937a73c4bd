/**
 * A client of a simulated cluster that uses the Redis protocol. It has one connection to a node and sends one
 * command at a time. A command has an unknown outcome if the connection breaks or the reply takes too long.
 */
import type { Action } from "../../support/history.ts";
import type { ActionResult, NetworkClientOptions } from "./library-client.ts";
import { NO_REPLY, RedisConnection } from "./redis-connection.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";
import { perform } from "./redis-ways.ts";

const WAYS = ["command", "transaction", "script"] as const;

/** The connection broke, or the reply takes too long. */
class NoReply extends Error {}

export class RedisClient {
  readonly #options: NetworkClientOptions;
  readonly #connection: RedisConnection;

  constructor(options: NetworkClientOptions) {
    this.#options = options;
    this.#connection = new RedisConnection(options);
  }

  /** Performs `action` on a key of the history. Never rejects. */
  async act(key: string, action: Action): Promise<ActionResult> {
    const isConnected = this.#connection.isOpen || (await this.#connection.open());
    if (!isConnected) return { action, outcome: "failed", error: "UNAVAILABLE", message: "no connection" };
    try {
      const way = WAYS[this.#options.random.below(WAYS.length)]!;
      const done = await perform(way, key, action, (commands) => this.#ask(commands));
      if (done !== undefined) return { action: done, outcome: "done" };
      return { action, outcome: "failed", error: "UNAVAILABLE", message: "a watched key has changed" };
    } catch (error) {
      // The connection may be in the middle of a transaction.
      this.close();
      if (error instanceof ErrorReply) {
        const { code, message } = error;
        return { action, outcome: code === "TIMEOUT" ? "unknown" : "failed", error: code, message };
      }
      if (!(error instanceof NoReply)) {
        this.#options.fail(`${this.#options.host}: ${(error as Error).stack ?? error}`);
      }
      return { action, outcome: "unknown", error: "TIMEOUT", message: "no reply" };
    }
  }

  /** Sends commands together, and resolves to their replies. Rejects with `NoReply`. */
  async #ask(commands: readonly (readonly string[])[]): Promise<readonly Reply[]> {
    const replies = await this.#connection.send(commands);
    if (replies.includes(NO_REPLY)) throw new NoReply();
    return replies as readonly Reply[];
  }

  close(): void {
    this.#connection.close();
  }
}
