/**
 * A client that increments a counter of its own again and again, with the client library or the Redis
 * protocol. It shows from when on the cluster serves it, and whether a retried write happened twice.
 */
import { Client } from "../../../src/client/cluster-client.ts";
import type { Connection, ConnectionHandler } from "../../../src/env/env.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import type { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

export interface SteadyWriterOptions {
  readonly network: MemoryNetwork;
  readonly random: Random;
  /** The client's own host. Its counter has the same name. */
  readonly name: string;
  /** The nodes that it knows: with the Redis protocol, only one. */
  readonly nodes: readonly string[];
  readonly protocol: "library" | "redis";
  readonly fail: (problem: string) => void;
}

/** An attempt to increment the counter. */
interface Attempt {
  readonly beganMs: number;
  endedMs: number | undefined;
  error: string | undefined;
}

const PORT = 7001;
const PAUSE_MS_MAX = 20;
/** How long a Redis client waits for its connection, and before it connects again. */
const CONNECT_MS = 500;
const RECONNECT_MS = 50;

export class SteadyWriter {
  readonly name: string;
  readonly protocol: SteadyWriterOptions["protocol"];
  readonly nodes: readonly string[];
  readonly #options: SteadyWriterOptions;
  readonly #process: SimulatedProcess;
  #attempts: Attempt[] = [];
  /** The counter's last known value. */
  #value = 0n;
  /** Failed increments that may have happened since then, or may still happen. */
  #unknown = 0n;
  #isStopped = false;

  constructor(options: SteadyWriterOptions) {
    this.#options = options;
    this.name = options.name;
    this.protocol = options.protocol;
    this.nodes = options.nodes;
    this.#process = new SimulatedProcess(options.network.clock, (error) => this.#uncaught(error));
  }

  start(): void {
    const { network, random, name, nodes, protocol } = this.#options;
    const transport = network.attach(name, this.#process);
    if (protocol === "redis") {
      this.#run(new RedisCounter(this.#process, transport, nodes[0]!, name));
      return;
    }
    const addresses = nodes.map((node) => `${node}:${PORT}`);
    const env = { clock: this.#process, transport, random: seededRandom(random.below(2 ** 31)) };
    const open = (): void => {
      Client.open({ addresses }, env).then(
        (client) => this.#run({ increment: () => client.increment(name), close: () => client.close() }),
        // The cluster is still being founded.
        () => !this.#isStopped && open(),
      );
    };
    open();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Whether an increment that began after `sinceMs` has succeeded. */
  isServedSince(sinceMs: number): boolean {
    return this.#attempts.some(
      ({ beganMs, endedMs, error }) => beganMs > sinceMs && endedMs !== undefined && error === undefined,
    );
  }

  /** The errors of the increments that ended after `sinceMs`. */
  errorsSince(sinceMs: number): readonly string[] {
    return this.#attempts.flatMap(({ endedMs, error }) =>
      endedMs !== undefined && endedMs > sinceMs && error !== undefined ? [error] : [],
    );
  }

  /** What the client is doing now, for messages. */
  get state(): string {
    const last = this.#attempts.at(-1);
    if (last === undefined) return "has not begun";
    const { clock } = this.#options.network;
    if (last.endedMs === undefined) return `waits for ${Math.round(clock.nowMs() - last.beganMs)} ms`;
    return last.error ?? "is served";
  }

  async #run(counter: Counter): Promise<void> {
    const { random, network } = this.#options;
    while (!this.#isStopped) {
      const attempt: Attempt = { beganMs: network.clock.nowMs(), endedMs: undefined, error: undefined };
      this.#attempts.push(attempt);
      if (this.#attempts.length > 2000) this.#attempts = this.#attempts.slice(1000);
      try {
        this.#check(await counter.increment());
      } catch (error) {
        attempt.error = (error as Error).message;
        if (mayHaveHappened(error as Error)) this.#unknown++;
      }
      attempt.endedMs = network.clock.nowMs();
      await this.#process.sleep(random.float() * PAUSE_MS_MAX);
    }
    counter.close();
  }

  #check(value: bigint): void {
    const others = value - this.#value - 1n;
    if (others < 0n || others > this.#unknown) {
      const least = this.#value + 1n;
      this.#options.fail(
        `${this.name}: the counter is ${value} after an increment, expected ${least} to ${least + this.#unknown}`,
      );
    }
    this.#value = value;
    this.#unknown -= others;
  }

  #uncaught(error: unknown): void {
    this.#options.fail(`${this.name}: ${(error as Error).stack ?? error}`);
  }
}

interface Counter {
  increment(): Promise<bigint>;
  close(): void;
}

/** Whether an increment that failed with this error may have happened, or may still happen. */
function mayHaveHappened(error: Error): boolean {
  return "outcome" in error
    ? error.outcome === "unknown"
    : !/^(CLUSTERDOWN|TRYAGAIN|MISCONF|LOADING)/.test(error.message);
}

/** Increments a counter through the Redis port of one node. Connects again after a lost connection. */
class RedisCounter implements Counter, ConnectionHandler {
  readonly #process: SimulatedProcess;
  readonly #transport: ReturnType<MemoryNetwork["attach"]>;
  readonly #node: string;
  readonly #key: string;
  #connection: Connection | undefined;
  #isOpen = false;
  #received = "";
  #settle: ((line: string | undefined) => void) | undefined;

  constructor(
    process: SimulatedProcess,
    transport: ReturnType<MemoryNetwork["attach"]>,
    node: string,
    key: string,
  ) {
    this.#process = process;
    this.#transport = transport;
    this.#node = node;
    this.#key = key;
  }

  async increment(): Promise<bigint> {
    while (!this.#isOpen) await this.#connect();
    this.#connection!.send(utf8(`INCR ${this.#key}\r\n`));
    const line = await new Promise<string | undefined>((resolve) => {
      this.#settle = resolve;
    });
    if (line === undefined) throw new Error("the connection was lost");
    if (!line.startsWith(":")) throw new Error(line.slice(1));
    return BigInt(line.slice(1));
  }

  close(): void {
    this.#isOpen = false;
    this.#received = "";
    this.#connection?.destroy();
    this.#connection = undefined;
  }

  opened(connection: Connection): void {
    if (connection === this.#connection) this.#isOpen = true;
  }

  received(connection: Connection, bytes: Uint8Array): void {
    if (connection !== this.#connection) return;
    this.#received += Buffer.from(bytes).toString("latin1");
    const end = this.#received.indexOf("\r\n");
    if (end < 0) return;
    const line = this.#received.slice(0, end);
    this.#received = this.#received.slice(end + 2);
    this.#settle?.(line);
  }

  closed(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.close();
    this.#settle?.(undefined);
  }

  async #connect(): Promise<void> {
    this.close();
    this.#connection = this.#transport.connect(this.#node, PORT, this);
    for (let waitedMs = 0; waitedMs < CONNECT_MS && !this.#isOpen; waitedMs += RECONNECT_MS) {
      await this.#process.sleep(RECONNECT_MS);
      if (this.#connection === undefined) return;
    }
  }
}
