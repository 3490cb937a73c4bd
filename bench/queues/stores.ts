/** The two stores on which the job queues run. Each has three servers, and clients find one by Sentinel. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RedisClient } from "bun";
import { connect } from "../../src/client/client.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { type ServerProcess, type Servers, startFlotilla, startPrograms } from "../compare/servers.ts";
import { LIBRARIES } from "./libraries.ts";

const SERVERS = 3;
const LOOK_EVERY_MS = 200;

/** The reply to `SENTINEL MASTER`. */
type SentinelView = Readonly<Record<string, string>>;

export interface Store extends AsyncDisposable {
  readonly sentinelPorts: readonly number[];
  /** Waits until all sentinels name the same master and all servers follow it. */
  healthy(): Promise<Roles>;
}

export interface Roles {
  readonly leaderPort: number;
  readonly leader: ServerProcess;
  readonly followers: readonly ServerProcess[];
}

/** Three nodes with the settings of the manual. */
export async function startFlotillaStore(): Promise<Store> {
  const servers = await startFlotilla(SERVERS, { flags: ["--redis-outage", "reconnect"] });
  try {
    for (const { database } of LIBRARIES) await redeliver(servers, database);
  } catch (error) {
    await servers[Symbol.asyncDispose]();
    throw error;
  }
  return storeOf(servers, servers.ports, async () => true);
}

/** The same as `flotilla keyspace change <database> --redeliver`. */
export async function redeliver({ ports }: Servers, database: number): Promise<void> {
  const client = await connect({ addresses: ports.map((port) => `127.0.0.1:${port}`) });
  // A new cluster needs a moment to reach the feature level of redelivery.
  await eventually("redelivery is on", () =>
    client.setRedelivery(String(database), true).then(() => true),
  ).finally(() => client.close());
}

/**
 * A master and two replicas that sync every write, and three sentinels that no fault affects. All have
 * configuration files, in which they keep their roles across restarts.
 */
export async function startRedisStore(): Promise<Store> {
  const ports = freePorts(2 * SERVERS);
  const master = `127.0.0.1 ${ports[0]}`;
  const server = ['save ""', "appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0"];
  const sentinel = [
    `sentinel monitor mymaster ${master} 2`,
    "sentinel down-after-milliseconds mymaster 1000",
    "sentinel failover-timeout mymaster 5000",
  ];
  const servers = await startPrograms(ports, (directory) =>
    ports.map((port, i) => {
      const home = join(directory, String(port));
      const file = join(home, "redis.conf");
      const role = i >= SERVERS ? sentinel : i === 0 ? server : [...server, `replicaof ${master}`];
      mkdirSync(home);
      writeFileSync(file, [`port ${port}`, "bind 127.0.0.1", `dir "${home}"`, ...role, ""].join("\n"));
      return ["redis-server", file, ...(i >= SERVERS ? ["--sentinel"] : [])];
    }),
  );
  return storeOf(servers, ports.slice(SERVERS), async (port, views) => {
    const replication = await call<string>(port, 0, "INFO", "replication");
    const counts = views.flatMap((view) => [view["num-slaves"], view["num-other-sentinels"]].map(Number));
    return [replication.match(/state=online/g)?.length, ...counts].every((count) => count === SERVERS - 1);
  });
}

function storeOf(
  servers: Servers,
  sentinelPorts: readonly number[],
  isComplete: (masterPort: number, views: readonly SentinelView[]) => Promise<boolean>,
): Store {
  const roles = async (): Promise<Roles | undefined> => {
    const views = await Promise.all(
      sentinelPorts.map((port) => call<SentinelView>(port, 0, "SENTINEL", "MASTER", "mymaster")),
    );
    const leaderPort = Number(views[0]!.port);
    const agree = views.every((view) => Number(view.port) === leaderPort && view.flags === "master");
    if (!agree || !(await isComplete(leaderPort, views))) return undefined;
    const leader = servers.processes[servers.ports.indexOf(leaderPort)]!;
    const followers = servers.processes.slice(0, SERVERS).filter((server) => server !== leader);
    return { leaderPort, leader, followers };
  };
  return {
    sentinelPorts,
    healthy: () => eventually("the store is healthy", roles, { intervalMs: LOOK_EVERY_MS }),
    [Symbol.asyncDispose]: () => servers[Symbol.asyncDispose](),
  };
}

/** Sends one command on a new connection. */
export async function call<Reply>(
  port: number,
  database: number,
  command: string,
  ...args: string[]
): Promise<Reply> {
  const client = new RedisClient(`redis://127.0.0.1:${port}/${database}`, { autoReconnect: false });
  try {
    return await client.send(command, args);
  } finally {
    client.close();
  }
}
