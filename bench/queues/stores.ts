/** The two stores on which the job queues run. Each has three servers, and clients find one by Sentinel. */
import { eventually } from "../../test/support/eventually.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { startRedis } from "../harness/peers.ts";
import { callRedis, type ServerProcess, type Servers } from "../harness/servers.ts";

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
  readonly leader: ServerProcess;
  readonly followers: readonly ServerProcess[];
}

/** Three nodes with the default settings. */
export async function startFlotillaStore(): Promise<Store> {
  const servers = await startFlotilla(SERVERS);
  return storeOf(servers, servers.ports, async () => true);
}

/** A master and two replicas that sync every write, and three sentinels that no fault affects. */
export async function startRedisStore(): Promise<Store> {
  const servers = await startRedis({ replicas: SERVERS - 1, sentinels: SERVERS });
  return storeOf(servers, servers.ports.slice(SERVERS), async (port, views) => {
    const replication = await callRedis<string>(port, ["INFO", "replication"]);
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
      sentinelPorts.map((port) => callRedis<SentinelView>(port, ["SENTINEL", "MASTER", "mymaster"])),
    );
    const leaderPort = Number(views[0]!.port);
    const agree = views.every((view) => Number(view.port) === leaderPort && view.flags === "master");
    if (!agree || !(await isComplete(leaderPort, views))) return undefined;
    const leader = servers.processes[servers.ports.indexOf(leaderPort)]!;
    const followers = servers.processes.slice(0, SERVERS).filter((server) => server !== leader);
    return { leader, followers };
  };
  return {
    sentinelPorts,
    healthy: () => eventually("the store is healthy", roles, { intervalMs: LOOK_EVERY_MS }),
    [Symbol.asyncDispose]: () => servers[Symbol.asyncDispose](),
  };
}
