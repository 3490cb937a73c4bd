/** The released nodes as processes, at free ports, on the code of today or of an earlier release. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../src/client/cluster-client.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { freePorts } from "../support/free-port.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { NodeProcess } from "../support/node-process.ts";
import { preloading } from "../support/programs.ts";

/** Preloaded into a process, it maps ports as its environment variable `PORTS` says. */
export const MAP_PORTS = join(import.meta.dir, "map-ports.ts");

export class ReleasedCluster implements AsyncDisposable {
  /** The ports that the nodes remember. */
  readonly #remembered: readonly number[];
  readonly #ports: ReadonlyMap<number, number>;
  readonly #flags: readonly string[];
  readonly #directory: string;
  #nodes: NodeProcess[] = [];
  /** The program of each node that does not run today's code. */
  readonly #mains = new WeakMap<NodeProcess, string | undefined>();
  readonly #clients: Client[] = [];

  /** `directory` holds the directories `n1`, `n2` and so on, which remember the ports from `basePort` on. */
  constructor(directory: string, { basePort = 17411, hasSecret = false, nodes = 3 } = {}) {
    this.#directory = directory;
    this.#ports = new Map(freePorts(nodes).map((port, index) => [basePort + index, port]));
    this.#remembered = [...this.#ports.keys()];
    const secret = join(directory, "secret");
    if (hasSecret) writeFileSync(secret, "example".repeat(10));
    this.#flags = hasSecret ? ["--cluster-secret-file", secret] : [];
  }

  /** The port on which a node really listens. */
  portOf(index: number): number {
    return this.#ports.get(this.#remembered[index]!)!;
  }

  /** The value of `PORTS` for processes that talk with the nodes. */
  get ports(): string {
    return [...this.#ports].map((pair) => pair.join("=")).join();
  }

  /** Starts all nodes. `main` is their program, by default today's. */
  async start(main?: string): Promise<void> {
    this.#nodes = this.#remembered.map((_, index) => this.#process(index));
    await Promise.all(this.#nodes.map((node) => this.#start(node, main)));
  }

  /** Stops all nodes gracefully. */
  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill("SIGTERM")));
  }

  /** Restarts one node with today's code. */
  async upgrade(index: number): Promise<void> {
    await this.#nodes[index]!.kill("SIGTERM");
    this.#nodes[index] = this.#process(index);
    await this.#nodes[index]!.start();
  }

  /** Kills a node, and starts it again with the same code. */
  async crash(index: number): Promise<void> {
    const node = this.#nodes[index]!;
    await node.kill();
    await node.start(this.#mains.get(node));
  }

  /** Starts another node, which joins the cluster. `main` is its program, by default today's. */
  async join(main?: string): Promise<void> {
    const [port] = freePorts(1) as [number];
    const node = this.#process(this.#nodes.length, port, ["--join", `127.0.0.1:${this.#remembered[0]}`]);
    this.#nodes.push(node);
    await this.#start(node, main);
  }

  /** `library` is the client class, by default today's. */
  async connect(library: Pick<typeof Client, "open"> = Client): Promise<Client> {
    const network = bunTransport();
    const transport: Transport = {
      ...network,
      connect: (host, port, handler) => network.connect(host, this.#ports.get(port) ?? port, handler),
    };
    const addresses = this.#remembered.map((port) => `127.0.0.1:${port}`);
    const client = await library.open(
      { addresses, ...laneTimeouts().client },
      { clock: systemClock(), transport, random: systemRandom() },
    );
    this.#clients.push(client);
    return client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.close();
    await Promise.all(this.#nodes.map((node) => node.kill()));
  }

  #start(node: NodeProcess, main?: string): Promise<void> {
    this.#mains.set(node, main);
    return node.start(main);
  }

  #process(
    index: number,
    port: number = this.#remembered[index]!,
    more: readonly string[] = [],
  ): NodeProcess {
    const id = `n${index + 1}`;
    const args = ["--data", join(this.#directory, id), ...this.#flags, ...more];
    return new NodeProcess(id, port, args, ["env", `PORTS=${this.ports}`, ...preloading(MAP_PORTS)]);
  }
}
