/** The released nodes as processes, at free ports, on the code of today or of the previous release. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeStatus } from "../../protocol/messages.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { assert } from "../../src/lib/assert.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { NodeProcess } from "../support/node-process.ts";
import { preloading } from "../support/programs.ts";
import { askNode } from "../support/raw-connection.ts";
import type { Unpacked } from "./released-data.ts";

/** Preloaded into a process, it maps ports as its environment variable `PORTS` says. */
export const MAP_PORTS = join(import.meta.dir, "map-ports.ts");

export interface ClusterOptions {
  /** The first of the ports that the nodes remember. */
  readonly basePort?: number;
  readonly hasSecret?: boolean;
  readonly nodes?: number;
}

export interface StartOptions {
  /** The program of the node. Default: today's. */
  readonly main?: string | undefined;
  readonly flags?: readonly string[];
}

/** Methods name a node by its index: 0 stands for `n1`. */
export class ReleasedCluster implements AsyncDisposable {
  /** Holds the directories `n1`, `n2` and so on. */
  readonly directory: string;
  readonly #data: Unpacked;
  /** The port that each node remembers. */
  readonly #remembered: number[];
  readonly #ports: ReadonlyMap<number, number>;
  readonly #flags: readonly string[];
  readonly #nodes = new Map<number, NodeProcess>();
  readonly #clients: Client[] = [];

  /** The cluster disposes of `data`. */
  constructor(data: Unpacked, { basePort = 17411, hasSecret = false, nodes = 3 }: ClusterOptions = {}) {
    this.#data = data;
    this.directory = data.path;
    this.#ports = new Map(freePorts(nodes).map((port, index) => [basePort + index, port]));
    this.#remembered = [...this.#ports.keys()];
    const secret = join(data.path, "secret");
    if (hasSecret) writeFileSync(secret, "example".repeat(10));
    this.#flags = hasSecret ? ["--cluster-secret-file", secret] : [];
  }

  get all(): number[] {
    return [...this.#remembered.keys()];
  }

  get running(): number[] {
    return this.all.filter((index) => this.#nodes.get(index)?.isRunning);
  }

  /** The address that the cluster knows a node by. */
  addressOf(index: number): string {
    return `127.0.0.1:${this.#remembered[index]}`;
  }

  /** The port on which a node really listens. */
  portOf(index: number): number {
    const remembered = this.#remembered[index]!;
    return this.#ports.get(remembered) ?? remembered;
  }

  /** The value of `PORTS` for processes that talk with the nodes. */
  get ports(): string {
    return [...this.#ports].map((pair) => pair.join("=")).join();
  }

  /** The output of a node since its last start. */
  linesOf(index: number): readonly string[] {
    return this.#nodes.get(index)!.lines;
  }

  async start(indexes: readonly number[] = this.all, { main, flags = [] }: StartOptions = {}): Promise<void> {
    const wrapper = ["env", `PORTS=${this.ports}`, ...preloading(MAP_PORTS)];
    await Promise.all(
      indexes.map((index) => {
        const id = `n${index + 1}`;
        const args = ["--data", join(this.directory, id), ...this.#flags, ...flags];
        const node = new NodeProcess(id, this.#remembered[index]!, args, wrapper);
        this.#nodes.set(index, node);
        return node.start(main);
      }),
    );
  }

  /** Stops nodes gracefully. */
  async stop(indexes: readonly number[] = this.all): Promise<void> {
    await Promise.all(indexes.map((index) => this.#nodes.get(index)?.kill("SIGTERM")));
  }

  async kill(indexes: readonly number[] = this.all): Promise<void> {
    await Promise.all(indexes.map((index) => this.#nodes.get(index)?.kill()));
  }

  /** Starts another node, which joins the cluster. */
  async join({ main, flags = [] }: StartOptions = {}): Promise<void> {
    const seed = this.addressOf(this.running[0]!);
    const index = this.#remembered.push(...freePorts(1)) - 1;
    await this.start([index], { main, flags: ["--join", seed, ...flags] });
  }

  /** `library` is the client class, by default today's. */
  async connect(library: Pick<typeof Client, "open"> = Client): Promise<Client> {
    const network = bunTransport();
    const transport: Transport = {
      ...network,
      connect: (host, port, handler) => network.connect(host, this.#ports.get(port) ?? port, handler),
    };
    const client = await library.open(
      { addresses: this.running.map((index) => this.addressOf(index)), ...laneTimeouts().client },
      { clock: systemClock(), transport, random: systemRandom() },
    );
    this.#clients.push(client);
    return client;
  }

  async statusOf(index: number): Promise<NodeStatus> {
    const response = await askNode(this.portOf(index), { kind: "status", scope: "node" });
    assert(response.kind === "nodeStatus", "a node answers with its status");
    return response.status;
  }

  /** Waits until all running nodes know that the cluster has this feature level. */
  async untilLevel(level: number): Promise<void> {
    for (const index of this.running)
      await eventually(
        `n${index + 1} has feature level ${level}`,
        async () => (await this.statusOf(index)).featureLevel === level,
      );
  }

  /**
   * Waits until each group has a leader, and its replicas on the running nodes have applied its present log.
   */
  async untilCaughtUp(): Promise<void> {
    const replicas = async () =>
      (await Promise.all(this.running.map((index) => this.statusOf(index)))).flatMap(({ shards }) => shards);
    const goals = await eventually("every group has a leader", async () => {
      const all = await replicas();
      const ends = new Map(
        all.filter(({ role }) => role === "leader").map(({ shard, lastIndex }) => [shard, lastIndex]),
      );
      return all.every(({ shard }) => ends.has(shard)) && ends;
    });
    await eventually("the replicas have caught up", async () =>
      (await replicas()).every(({ shard, appliedIndex }) => appliedIndex >= goals.get(shard)!),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.kill();
    this.#data[Symbol.dispose]();
  }
}
