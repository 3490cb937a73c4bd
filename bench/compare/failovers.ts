/**
 * The time from the loss of the leader until every key is writable. Both clusters have default timeouts. Only
 * writes that start after the signal count.
 */

import { within } from "../../test/support/eventually.ts";
import { keyPerShard } from "../../test/support/server/groups.ts";
import { isSelected } from "../harness/harness.ts";
import { Nodes, startFlotilla } from "../harness/nodes.ts";
import { startEtcd } from "../harness/peers.ts";
import type { Servers } from "../harness/servers.ts";
import { timeMs } from "../harness/timing.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";
import { createDriver, startLoad } from "../load/cluster-load.ts";
import { type ClusterEffort, nameOfCluster } from "./three-nodes.ts";

const LOAD_CLIENTS = 16;
/** Long enough for a restarted node to get its leaderships back. */
const LOAD_MS = 4000;
/** Long enough for Flotilla's groups to stop their heartbeats. */
const IDLE_MS = 4000;
const ETCD_PROBE_MS = 5;
const FAILOVER_MS_MAX = 30_000;

/** A frozen process keeps its connections open, like a machine that has lost its power or its network. */
const LOSSES = [
  { name: "kill -9 of the leader", signal: "kill", isIdle: false },
  { name: "silent leader, under load", signal: "pause", isIdle: false },
  { name: "silent leader, idle", signal: "pause", isIdle: true },
] as const;

/** A client that is connected before the loss. */
interface Probe extends Disposable {
  /** Resolves when every key is writable. */
  write(): Promise<unknown>;
}

/** The samples are milliseconds. */
export async function measureFailovers(kills: number, effort: ClusterEffort): Promise<Measured<number>[]> {
  const results: Measured<number>[] = [];
  for (const loss of LOSSES) {
    const what = `${nameOfCluster(effort)}: ${loss.name}`;
    if (!isSelected(what, effort)) continue;
    await using ours = await startFlotilla(3, { shards: effort.shards });
    await using etcd = await startEtcd();
    const measure = (servers: Servers): Promise<number> => timeFailover(servers, loss, effort);
    results.push(await takeTurns(what, { ours, etcd }, { rounds: kills }, measure));
  }
  return results;
}

async function timeFailover(
  servers: Servers,
  { signal, isIdle }: (typeof LOSSES)[number],
  { scale, shards }: ClusterEffort,
): Promise<number> {
  const load = await startLoad(servers, { workload: "put", clients: LOAD_CLIENTS });
  // A single group has no leaderships to balance, so the restarted node only has to catch up.
  await Bun.sleep(shards === undefined ? (LOAD_MS / 2) * Math.min(1, scale) : LOAD_MS);
  using probe = await (servers instanceof Nodes ? probeFlotilla(servers) : probeEtcd(servers));
  const leader = await servers.leader();
  if (isIdle) {
    load[Symbol.dispose]();
    await Bun.sleep(IDLE_MS);
  }
  const elapsedMs = await timeMs(() => {
    void leader[signal]();
    if (!isIdle) load[Symbol.dispose]();
    return within("a write after the loss", probe.write());
  });
  await leader.kill();
  await leader.start();
  return elapsedMs;
}

/** Writes one key of each shard with the client library, which has to find the new leader by itself. */
async function probeFlotilla(nodes: Nodes): Promise<Probe> {
  const client = await nodes.connect();
  const keys = keyPerShard((await client.topology()).shards.length, "probe");
  const write = (): Promise<unknown> => Promise.all(keys.map((key) => client.put(key, "probe")));
  await write();
  return { write, [Symbol.dispose]: () => client.close() };
}

/**
 * A put that an etcd follower has forwarded to the dead leader waits seconds for its timeout. So the probe
 * keeps sending new puts to both survivors, and the first success counts.
 */
async function probeEtcd(etcd: Servers): Promise<Probe> {
  const leader = await etcd.leader();
  const ports = etcd.ports.filter((port) => port !== leader.port);
  const driver = createDriver({ ...etcd, ports }, { clients: FAILOVER_MS_MAX / ETCD_PROBE_MS });
  const written = Promise.withResolvers<unknown>();
  await driver.open({ succeeded: written.resolve, failed() {} });
  return {
    write() {
      let client = 0;
      const timer = setInterval(() => driver.submit(client++, "put", 0, 0, performance.now()), ETCD_PROBE_MS);
      return written.promise.finally(() => clearInterval(timer));
    },
    [Symbol.dispose]: () => driver.close(),
  };
}
