import type { Connection, ConnectionHandler } from "../../../src/env/env.ts";
import { SimulatedProcess } from "../world/process.ts";
import type { NetworkClientOptions } from "./library-client.ts";
import { parseReply, type Reply } from "./redis-replies.ts";

/** The connection broke, or the client timed out and closed it. */
export const NO_REPLY = Symbol("no reply");

const CONNECT_MS_MAX = 1000;
const TIMEOUT_MS_MAX = 6000;
/** Some requests time out so early that they are still in flight when the connection closes. */
const SHORT_TIMEOUT_MS_MAX = 50;

/** The connection of a simulated Redis client to a random node. Requests may be pipelined. */
export class RedisConnection implements ConnectionHandler {
  /** The client's host, the number of the connection, and the node. */
  name = "";
  node = "";
  readonly #options: NetworkClientOptions;
  readonly #process: SimulatedProcess;
  readonly #pending: ((reply: Reply | typeof NO_REPLY) => void)[] = [];
  #connection: Connection | undefined;
  #connections = 0;
  #isOpen = false;
  #received = "";

  constructor(options: NetworkClientOptions) {
    this.#options = options;
    const uncaught = (error: unknown) => options.fail(`${options.host}: ${(error as Error).stack ?? error}`);
    this.#process = new SimulatedProcess(options.network.clock, uncaught);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Resolves to whether the connection was established. */
  async open(): Promise<boolean> {
    const { network, random, host, nodes, port } = this.#options;
    const node = nodes[random.below(nodes.length)]!;
    this.node = node;
    this.name = `${host}.${++this.#connections} to ${node}`;
    this.#connection = network.attach(host, this.#process).connect(node, port, this);
    await this.#expect(1, CONNECT_MS_MAX);
    return this.#isOpen;
  }

  /** Sends commands together, and resolves to their replies. The timeout is random by default. */
  async send(
    commands: readonly (readonly string[])[],
    timeoutMs?: number,
  ): Promise<readonly (Reply | typeof NO_REPLY)[]> {
    if (this.#connection === undefined) return commands.map(() => NO_REPLY);
    const { random, timeoutMsMax = TIMEOUT_MS_MAX } = this.#options;
    this.#connection.send(new Uint8Array(Buffer.from(commands.map(encodeCommand).join(""))));
    timeoutMs ??= random.float() * (random.below(24) === 0 ? SHORT_TIMEOUT_MS_MAX : timeoutMsMax);
    return await this.#expect(commands.length, timeoutMs);
  }

  /** Resolves to the next message of a subscription. Closes the connection if none arrives in time. */
  async receive(timeoutMs: number): Promise<Reply | typeof NO_REPLY> {
    return this.#isOpen ? (await this.#expect(1, timeoutMs))[0] : NO_REPLY;
  }

  /**
   * Sends an empty line, which has no reply. Like a TCP keepalive, it closes a connection that the node no
   * longer knows.
   */
  probe(): void {
    if (this.#isOpen) this.#connection!.send(Uint8Array.of(0x0d, 0x0a));
  }

  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.network.clock.timer(delayMs, resolve));
  }

  /** Reads nothing for a while. */
  stall(durationMs: number): void {
    const connection = this.#connection;
    connection?.pause();
    this.#process.timer(durationMs, () => connection?.resume());
  }

  /** The node sees a reset after `destroy`, and the end of the stream after `finish`. */
  close(how: "destroy" | "finish" = "destroy"): void {
    this.#connection?.[how]();
    this.#connection = undefined;
    this.#isOpen = false;
    this.#received = "";
    for (const resolve of this.#pending.splice(0)) resolve(NO_REPLY);
  }

  opened(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#isOpen = true;
    this.#pending.shift()?.(undefined);
  }

  received(connection: Connection, bytes: Uint8Array): void {
    if (connection !== this.#connection) return;
    this.#received += Buffer.from(bytes).toString("latin1");
    this.#deliver();
  }

  closed(connection: Connection): void {
    if (connection === this.#connection) this.close();
  }

  async #expect(count: number, timeoutMs: number): Promise<readonly (Reply | typeof NO_REPLY)[]> {
    const timer = this.#process.timer(timeoutMs, () => this.close());
    const replies = Array.from(
      { length: count },
      () => new Promise<Reply | typeof NO_REPLY>((resolve) => this.#pending.push(resolve)),
    );
    this.#deliver();
    return await Promise.all(replies).finally(() => timer.cancel());
  }

  #deliver(): void {
    while (this.#pending.length > 0) {
      const parsed = parseReply(this.#received);
      if (parsed === undefined) return;
      this.#received = this.#received.slice(parsed.end);
      this.#pending.shift()!(parsed.reply);
    }
  }
}

export function encodeCommand(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join("")}`;
}
