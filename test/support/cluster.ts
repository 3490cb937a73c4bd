/**
 * Clusters of real processes for tests. `withCluster` starts one and runs a test's body with it. It removes
 * all processes and directories, whether the body succeeds, throws, or ends with this process.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { THIS_PROGRAM } from "../../protocol/feature-level.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { parsePreamble } from "../../protocol/preamble.ts";
import { type Client, type ClientOptions, type ClientTls, connect } from "../../src/client/client.ts";
import { assert } from "../../src/lib/assert.ts";
import { eventually } from "./eventually.ts";
import { freePorts } from "./free-port.ts";
import { laneTimeouts } from "./lanes.ts";
import { NodeProcess } from "./node-process.ts";
import { onSmallDisk } from "./small-disk.ts";
import { type ReplyFilter, TcpProxy } from "./tcp-proxy.ts";

export interface ClusterSpec {
  /** Default 3. */
  readonly nodes?: number;
  /** Default 8. `default`: no `--shards`, as users start a cluster. */
  readonly shards?: number | "default";
  /** Default: one group per shard, unless the shards are `default`. `default`: no `--groups`. */
  readonly groups?: number | "auto" | "default";
  /**
   * `direct` (default): nodes and clients connect to a node's own port. `links`: each pair of nodes has a
   * proxy per direction, so that pairs can be partitioned. `front`: each node has one proxy for all its
   * clients and peers.
   */
  readonly proxies?: "direct" | "links" | "front";
  /** Whether every node has an HTTP port. */
  readonly http?: boolean;
  /** The program of an earlier release, with which the nodes start first. */
  readonly main?: string;
  /** Additional flags of every node. */
  readonly flags?: readonly string[];
  /** By node id: the size of an in-memory file system for the data of this node alone. */
  readonly diskBytes?: Readonly<Record<string, number>>;
  /** By node id: a command that replaces itself with the node's. */
  readonly wrappers?: Readonly<Record<string, readonly string[]>>;
}

/** The interval of checks that fetch a status, which costs every node processor time. */
const STATUS_EVERY_MS = 100;
/** How many lines of each node's output are shown when a test fails. */
const PRINTED_LINES_MAX = 150;
/** Two test runs may choose the same port at the same time. */
const PORT_ATTEMPTS = 5;

/**
 * Runs `body` with a cluster that serves. If the body fails, the last lines of every node's output are
 * printed.
 */
export async function withCluster(
  spec: ClusterSpec,
  body: (cluster: TestCluster) => Promise<void>,
): Promise<void> {
  const cluster = await startCluster(spec);
  try {
    await cluster.untilServing();
    await eventually(
      "all nodes use the newest feature level",
      async () =>
        spec.main !== undefined ||
        (await cluster.status()).nodes.every(
          ({ status }) => status?.featureLevel === THIS_PROGRAM.featureLevel,
        ),
      { intervalMs: STATUS_EVERY_MS },
    );
    await body(cluster);
  } catch (error) {
    cluster.printOutput();
    throw error;
  } finally {
    await cluster.close();
  }
}

function isClient(greeting: Uint8Array): boolean {
  const preamble = parsePreamble(greeting, 0);
  return preamble.kind === "preamble" && preamble.role === "client";
}

async function startCluster(spec: ClusterSpec): Promise<TestCluster> {
  for (let attempt = 1; ; attempt++) {
    const cluster = await TestCluster.prepare(spec);
    try {
      await Promise.all(cluster.nodes.map((node) => node.start(spec.main)));
      return cluster;
    } catch (error) {
      await cluster.close();
      const portTaken = error instanceof Error && error.message.includes("listens there already");
      if (portTaken && attempt < PORT_ATTEMPTS) continue;
      cluster.printOutput();
      throw error;
    }
  }
}

export class TestCluster {
  nodes: readonly NodeProcess[];
  readonly #directory: string;
  /** By `from>to` for links, by node id for fronts. */
  readonly #proxies: ReadonlyMap<string, TcpProxy>;
  readonly #clients: Client[] = [];
  #observer: Client | undefined;
  #tls: ClientTls | undefined;

  private constructor(
    directory: string,
    nodes: readonly NodeProcess[],
    proxies: ReadonlyMap<string, TcpProxy>,
  ) {
    this.#directory = directory;
    this.nodes = nodes;
    this.#proxies = proxies;
  }

  /** Prepares a cluster and starts its proxies, but no node. */
  static async prepare(spec: ClusterSpec): Promise<TestCluster> {
    const count = spec.nodes ?? 3;
    const ports = freePorts(spec.http ? 2 * count : count);
    const httpPorts = ports.splice(count);
    const ids = ports.map((_, index) => `n${index + 1}`);
    const proxies = new Map<string, TcpProxy>();
    for (const [to, port] of ports.entries()) {
      if (spec.proxies === "front") proxies.set(ids[to]!, await TcpProxy.listen(port, FRONT_HOST, port));
      if (spec.proxies !== "links") continue;
      for (const from of ids) {
        if (from === ids[to]) continue;
        const link = await TcpProxy.listen(port);
        // Clients learn these addresses from the nodes. They have links of their own.
        link.spares = isClient;
        proxies.set(`${from}>${ids[to]}`, link);
      }
    }
    const directory = mkdtempSync(join(tmpdir(), "flotilla-test-"));
    const { shards = 8, groups = shards } = spec;
    const nodes = ids.map((id, index) => {
      // A node uses a proxy if it gets the proxy's address as that of its peer.
      const peers = ids.map((to, at) => {
        const link = proxies.get(`${id}>${to}`);
        if (link !== undefined) return `${to}=127.0.0.1:${link.port}`;
        return `${to}=${proxies.has(to) ? FRONT_HOST : "127.0.0.1"}:${ports[at]}`;
      });
      const args = [
        "--host",
        "127.0.0.1",
        "--data",
        join(directory, id),
        ...(shards === "default" ? [] : ["--shards", String(shards)]),
        ...(groups === "default" ? [] : ["--groups", String(groups)]),
        ...(spec.flags ?? []),
      ];
      if (spec.http) args.push("--http-port", String(httpPorts[index]));
      if (ids.length > 1 || spec.proxies !== undefined) args.push("--peers", peers.join(","));
      const disk = spec.diskBytes?.[id];
      const wrapper =
        disk === undefined ? (spec.wrappers?.[id] ?? []) : onSmallDisk(join(directory, id), disk);
      return new NodeProcess(id, ports[index]!, args, wrapper);
    });
    return new TestCluster(directory, nodes, proxies);
  }

  /**
   * The addresses for clients, by default of all nodes. A node with a front proxy has the proxy's address.
   */
  addresses(nodes: readonly NodeProcess[] = this.nodes): string[] {
    return nodes.map(({ id, port }) => `${this.#proxies.has(id) ? FRONT_HOST : "127.0.0.1"}:${port}`);
  }

  /**
   * Prepares another node, which joins when it is started. Only for clusters without proxies. `more` are
   * additional flags.
   */
  joiner(id: string, ...more: readonly string[]): NodeProcess {
    const [port] = freePorts(1) as [number];
    const seeds = this.nodes.map((node) => node.address).join(",");
    const args = ["--host", "127.0.0.1", "--data", join(this.#directory, id), "--join", seeds];
    const node = new NodeProcess(id, port, [...args, ...more]);
    this.nodes = [...this.nodes, node];
    return node;
  }

  /** The same node at another port. The old process must not run. `more` are additional flags. */
  moved(id: string, ...more: readonly string[]): NodeProcess {
    const [port] = freePorts(1) as [number];
    const args = ["--host", "127.0.0.1", "--data", join(this.#directory, id), ...more];
    const node = new NodeProcess(id, port, args);
    this.nodes = this.nodes.map((other) => (other.id === id ? node : other));
    return node;
  }

  /** The same node with other flags than before. The old process must not run. */
  withFlags(id: string, ...flags: readonly string[]): NodeProcess {
    const args = ["--host", "127.0.0.1", "--data", join(this.#directory, id), ...flags];
    const node = new NodeProcess(id, this.node(id).port, args);
    this.nodes = this.nodes.map((other) => (other.id === id ? node : other));
    return node;
  }

  /** Deletes the data of node `id`, which must not run. */
  wipe(id: string): void {
    rmSync(join(this.#directory, id), { recursive: true });
  }

  /** Connects a client. It is closed with the cluster at the latest. */
  async connect(options: Partial<ClientOptions> = {}): Promise<Client> {
    const client = await connect({ addresses: this.addresses(), ...laneTimeouts().client, ...options });
    this.#clients.push(client);
    return client;
  }

  node(id: string): NodeProcess {
    const node = this.nodes.find((candidate) => candidate.id === id);
    assert(node !== undefined, `there is a node ${id}`);
    return node;
  }

  others(node: NodeProcess): NodeProcess[] {
    return this.nodes.filter((other) => other !== node);
  }

  /** The cluster status from `node`, by default the first running one. */
  async status(node = this.nodes.find(({ isAlive }) => isAlive)): Promise<ClusterStatus> {
    assert(node !== undefined, "a node is alive");
    return await (await this.#observing()).status({ address: node.address });
  }

  /** From now on, this class looks at the cluster over TLS. */
  useTls(tls: ClientTls): void {
    this.#observer = undefined;
    this.#tls = tls;
  }

  async #observing(): Promise<Client> {
    const options = this.#tls === undefined ? {} : { tls: this.#tls };
    this.#observer ??= await this.connect({ requestTimeoutMs: 3_000, ...laneTimeouts().client, ...options });
    return this.#observer;
  }

  /** Waits until every shard has a leader among the running nodes and a majority follows it. */
  async untilServing(): Promise<ClusterStatus> {
    const alive = new Set<string>(this.nodes.filter(({ isAlive }) => isAlive).map(({ id }) => id));
    return await eventually(
      "every shard has a leader",
      async () => {
        const status = await this.status();
        const led = status.shards.every(({ leader }) => leader !== null && alive.has(leader));
        return led && status.available === 1 && status.shards.length > 0 ? status : undefined;
      },
      { intervalMs: STATUS_EVERY_MS },
    );
  }

  /** The running node that leads most shards. */
  async busiestLeader(): Promise<NodeProcess> {
    const status = await this.untilServing();
    const led = (id: string): number => status.shards.filter(({ leader }) => leader === id).length;
    return this.node([...this.nodes].sort((a, b) => led(b.id) - led(a.id))[0]!.id);
  }

  /**
   * Partitions a node from all others, or only from `other`, in both directions. `stall` loses all packets,
   * `cut` breaks connections.
   */
  isolate(node: NodeProcess, how: "stall" | "cut", other?: NodeProcess): void {
    for (const proxy of this.#linksOf(node, other)) proxy[how]();
  }

  /** Undoes `isolate`. */
  rejoin(node: NodeProcess): void {
    for (const proxy of this.#linksOf(node)) proxy.heal();
  }

  /** Passes all replies to callers through `filter`. */
  filterReplies(filter: ReplyFilter): void {
    assert(this.#proxies.size > 0, "the cluster has proxies");
    for (const proxy of this.#proxies.values()) proxy.replyFilter = filter;
  }

  /** Waits until `node` has applied everything that was committed when this was called. */
  async untilCaughtUp(node: NodeProcess): Promise<void> {
    const { shards } = await this.untilServing();
    await eventually(
      `${node.id} has applied what the leaders had committed`,
      async () => {
        const found = await (await this.#observing()).status({ scope: "node", address: node.address });
        return shards.every(({ shard, commitIndex }) => {
          const own = found.shards.find((status) => status.shard === shard);
          return own !== undefined && own.appliedIndex >= commitIndex;
        });
      },
      { intervalMs: STATUS_EVERY_MS },
    );
  }

  /** Writes the last lines that each node printed to this process's standard error. */
  printOutput(): void {
    for (const { lines } of this.nodes) console.error(lines.slice(-PRINTED_LINES_MAX).join("\n"));
  }

  /** Ends everything and removes the data. */
  async close(): Promise<void> {
    for (const client of this.#clients) client.close();
    await Promise.allSettled(this.nodes.map((node) => node.kill("SIGKILL")));
    await Promise.allSettled([...this.#proxies.values()].map((proxy) => proxy.close()));
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #linksOf({ id }: NodeProcess, other?: NodeProcess): TcpProxy[] {
    const links = [...this.#proxies].filter(([name]) => {
      const ends = name.split(">");
      return ends.includes(id) && (other === undefined || ends.includes(other.id));
    });
    assert(links.length > 0, "the cluster has a proxy for each link");
    return links.map(([, proxy]) => proxy);
  }
}

/**
 * A second address of this machine. A proxy there can have the same port as the node behind it, which
 * `--peers` requires.
 */
const FRONT_HOST = "127.0.0.2";
