/** What the measurements need from three servers on slow links, and how Flotilla provides it. */
import type { Client } from "../../src/client/client.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import { type NodeOptions, startFlotilla } from "../harness/nodes.ts";
import { redisClient, type ServerProcess, type Servers } from "../harness/servers.ts";
import { SlowLinks } from "../harness/slow-links.ts";

export interface Cluster extends AsyncDisposable {
  readonly servers: Servers;
  readonly links: SlowLinks;
  /** With `isStale`, the server answers reads from its own replica. */
  connect(server: ServerProcess, isStale?: boolean): Promise<Session>;
  /** The server's replicas, in the same order on all servers. */
  replicas(server: ServerProcess): Promise<readonly Replica[]>;
  /** Starts an empty server that takes the place of a dead one. */
  replace(dead: ServerProcess): Promise<ServerProcess>;
}

interface Replica {
  readonly term: number;
  readonly appliedIndex: number;
}

/** One connection, which never repeats a request. */
export interface Session extends Disposable {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
}

export async function flotillaCluster(options: NodeOptions): Promise<Cluster> {
  await using stack = new AsyncDisposableStack();
  const links = stack.use(new SlowLinks());
  const nodes = stack.use(await startFlotilla(3, { ...options, links }));
  const observer = stack.use(await nodes.connect());
  const resources = stack.move();
  return {
    servers: nodes,
    links,
    async connect({ port }, isStale) {
      const client = redisClient(port, nodes.access);
      await client.send(isStale ? "READONLY" : "PING", []);
      return client;
    },
    replicas: (server) => replicasOf(observer, server),
    replace: (dead) => nodes.join("--replaces", (dead as NodeProcess).id),
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** A node's replicas, in the same order on all nodes. */
export async function replicasOf(observer: Client, { port }: ServerProcess): Promise<readonly Replica[]> {
  const address = `127.0.0.1:${port}`;
  const systemGroup = await observer.groupLog({ address, limit: 0 });
  return [systemGroup, ...(await observer.status({ scope: "node", address })).shards];
}

/** The leader, and then the followers. */
export async function byRole({ servers }: Cluster): Promise<[ServerProcess, ServerProcess, ServerProcess]> {
  const leader = await servers.leader();
  const [first, second] = servers.processes.filter((server) => server !== leader);
  return [leader, first!, second!];
}
