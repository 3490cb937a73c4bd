/**
 * The time from the loss of the leader until every key is writable. Both clusters have default timeouts. Only
 * writes that start after the signal count.
 */
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { connect } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { eventually, within } from "../../test/support/eventually.ts";
import { type ClusterLoad, createDriver, KEY_NAMES, startLoad } from "./cluster-load.ts";
import { type FailoverResult, spreadOf } from "./report.ts";
import {
  type FlotillaServers,
  mainLeader,
  type ServerProcess,
  type Servers,
  startEtcd,
  startFlotilla,
} from "./servers.ts";
import { type Effort, NODES, nameOfCluster } from "./subjects.ts";

const LOAD_CLIENTS = 16;
/** Long enough for a restarted node to get its leaderships back. */
const LOAD_MS = 4000;
const ETCD_PROBE_MS = 5;
const FAILOVER_MS_MAX = 30_000;
/** Long enough for Flotilla's groups to stop their heartbeats. */
const IDLE_MS = 4000;

/** A frozen process keeps its connections open, like a machine that has lost its power or its network. */
const LOSSES = [
  { name: "kill -9 of the leader", signal: "kill", isIdle: false },
  { name: "silent leader, under load", signal: "pause", isIdle: false },
  { name: "silent leader, idle", signal: "pause", isIdle: true },
] as const;

/** A client that is connected before the loss. */
interface Probe extends Disposable {
  readonly leader: ServerProcess;
  /** Resolves when every key is writable. */
  write(): Promise<unknown>;
}

export async function compareFailovers(kills: number, effort: Effort): Promise<FailoverResult[]> {
  const results: FailoverResult[] = [];
  for (const [shards, loss] of effort.shards.flatMap((shards) =>
    LOSSES.map((loss) => [shards, loss] as const),
  )) {
    const what = `${nameOfCluster(shards)}: ${loss.name}`;
    if (!effort.rows.test(what)) continue;
    await using flotilla = await startFlotilla(NODES, { shards });
    await using etcd = await startEtcd(NODES);
    const ours: number[] = [];
    const peers: number[] = [];
    for (let kill = 1; kill <= kills; kill++) {
      effort.tell(`${what}: ${kill} of ${kills}`);
      peers.push(await timeFailover(etcd, "etcd", loss, () => probeEtcd(etcd)));
      ours.push(await timeFailover(flotilla, "binary", loss, () => probeFlotilla(flotilla)));
    }
    results.push({ what, peer: "etcd", oursMs: spreadOf(ours), peersMs: spreadOf(peers) });
  }
  return results;
}

async function timeFailover(
  servers: Servers,
  protocol: ClusterLoad["protocol"],
  { signal, isIdle }: (typeof LOSSES)[number],
  openProbe: () => Promise<Probe>,
): Promise<number> {
  const load = await startLoad(servers, { protocol, workload: "put", clients: LOAD_CLIENTS });
  await Bun.sleep(LOAD_MS);
  using probe = await openProbe();
  if (isIdle) {
    load[Symbol.dispose]();
    await Bun.sleep(IDLE_MS);
  }
  const startMs = performance.now();
  const killed = probe.leader[signal]();
  if (!isIdle) load[Symbol.dispose]();
  await within("a write after the kill", probe.write());
  const elapsedMs = performance.now() - startMs;
  await (killed ?? probe.leader.kill());
  await probe.leader.start();
  return elapsedMs;
}

/** Writes one key of each shard with the client library, which has to find the new leader by itself. */
async function probeFlotilla({ processes }: FlotillaServers): Promise<Probe> {
  const client = await connect({ addresses: processes.map(({ address }) => address) });
  const { shards } = await client.topology();
  const keys = new Map(KEY_NAMES.map((key) => [shardOfSlot(slotOf(utf8(key)), shards.length), key]));
  const write = (): Promise<unknown> =>
    Promise.all([...keys.values()].map((key) => client.put(key, "probe")));
  await write();
  return { leader: await mainLeader(client, processes), write, [Symbol.dispose]: () => client.close() };
}

/**
 * A put that an etcd follower has forwarded to the dead leader waits seconds for its timeout. So the probe
 * keeps sending new puts to both survivors, and the first success counts.
 */
async function probeEtcd({ ports, processes }: Servers): Promise<Probe> {
  const leaderPort = await eventually("etcd has a leader", async () => {
    return ports[(await Promise.all(ports.map(isEtcdLeader))).indexOf(true)];
  });
  const survivors = ports.filter((port) => port !== leaderPort);
  const driver = createDriver(survivors, { protocol: "etcd", clients: FAILOVER_MS_MAX / ETCD_PROBE_MS });
  const written = Promise.withResolvers<unknown>();
  await driver.open({ succeeded: written.resolve, failed() {} });
  return {
    leader: processes[ports.indexOf(leaderPort)]!,
    write() {
      let client = 0;
      const timer = setInterval(() => driver.submit(client++, "put", 0, 0, performance.now()), ETCD_PROBE_MS);
      return written.promise.finally(() => clearInterval(timer));
    },
    [Symbol.dispose]: () => driver.close(),
  };
}

async function isEtcdLeader(port: number): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${port}/v3/maintenance/status`, {
    method: "POST",
    body: "{}",
    keepalive: false,
  });
  const { leader, header } = (await response.json()) as { leader?: string; header: { member_id: string } };
  return leader === header.member_id;
}
