/**
 * A client of a simulated cluster that uses the Redis protocol. It has one connection to a node and sends one command
 * at a time. A command has an unknown outcome if the connection breaks or the reply takes too long.
 */
import type { ErrorName } from "../../../protocol/errors.ts";
import type { Connection, ConnectionHandler } from "../../../src/env/env.ts";
import type { Action } from "../../support/history.ts";
import { SimulatedProcess } from "../world/process.ts";
import type { ActionResult, NetworkClientOptions } from "./library-client.ts";
import { ErrorReply, parseReply, type Reply } from "./redis-replies.ts";
import { perform } from "./redis-ways.ts";

/** Longest wait for a reply. */
const PATIENCE_MS_MAX = 6_000;
const LINE_END = "\r\n";

/**
 * By the first word of a Redis error: the error it stands for. Only a timeout leaves the outcome unknown
 * (`src/redis/errors.ts`).
 */
const WORDS: Readonly<Record<string, ErrorName>> = {
  CLUSTERDOWN: "UNAVAILABLE",
  LOADING: "UNAVAILABLE",
  TRYAGAIN: "OVERLOADED",
  MISCONF: "READ_ONLY",
  TIMEOUT: "TIMEOUT",
};

const WAYS = ["command", "transaction", "script"] as const;

/** The connection broke, or the reply takes too long. */
class NoReply extends Error {}

export class RedisClient implements ConnectionHandler {
  readonly #options: NetworkClientOptions;
  readonly #process: SimulatedProcess;
  #connection: Connection | undefined;
  #isOpen = false;
  #received = "";
  /** Called once the connection is open, or with the next reply. */
  #waiting: ((reply: Reply | "opened" | undefined) => void) | undefined;

  constructor(options: NetworkClientOptions) {
    this.#options = options;
    const uncaught = (error: unknown) => options.fail(`${options.host}: ${(error as Error).stack ?? error}`);
    this.#process = new SimulatedProcess(options.network.clock, uncaught);
  }

  /** Performs `action` on a key of the history. Never rejects. */
  async act(key: string, action: Action): Promise<ActionResult> {
    const isConnected = this.#isOpen || (await this.#connect());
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
        const { message } = error;
        const code = WORDS[message.split(" ")[0]!] ?? "INTERNAL";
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
    const { random } = this.#options;
    this.#connection?.send(new Uint8Array(Buffer.concat(commands.map(encode))));
    const replies: Reply[] = [];
    while (replies.length < commands.length) {
      const reply = await this.#wait(random.float() * (random.below(8) === 0 ? 50 : PATIENCE_MS_MAX));
      if (reply === undefined || reply === "opened") throw new NoReply();
      replies.push(reply);
    }
    return replies;
  }

  close(): void {
    this.#connection?.destroy();
    this.#connection = undefined;
    this.#isOpen = false;
    this.#received = "";
  }

  opened(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#isOpen = true;
    this.#settle("opened");
  }

  received(connection: Connection, bytes: Uint8Array): void {
    if (connection !== this.#connection) return;
    this.#received += Buffer.from(bytes).toString("latin1");
    this.#takeReply();
  }

  closed(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.close();
    this.#settle(undefined);
  }

  async #connect(): Promise<boolean> {
    const { network, random, host, nodes, port } = this.#options;
    const transport = network.attach(host, this.#process);
    this.#connection = transport.connect(nodes[random.below(nodes.length)]!, port, this);
    const isOpen = (await this.#wait(1000)) === "opened";
    if (!isOpen) this.close();
    return isOpen;
  }

  #wait(limitMs: number): Promise<Reply | "opened" | undefined> {
    return new Promise((resolve) => {
      const timer = this.#process.timer(limitMs, () => this.#settle(undefined));
      this.#waiting = (reply) => {
        timer.cancel();
        resolve(reply);
      };
      this.#takeReply();
    });
  }

  /** Passes on the next reply, if a command waits for it and it is complete. */
  #takeReply(): void {
    const parsed = this.#waiting === undefined ? undefined : parseReply(this.#received);
    if (parsed === undefined) return;
    this.#received = this.#received.slice(parsed.end);
    this.#settle(parsed.reply);
  }

  #settle(reply: Reply | "opened" | undefined): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.(reply);
  }
}

function encode(words: readonly string[]): Buffer {
  const bulks = words.map((word) => `$${Buffer.byteLength(word)}${LINE_END}${word}${LINE_END}`);
  return Buffer.from(`*${words.length}${LINE_END}${bulks.join("")}`);
}
