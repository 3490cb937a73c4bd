/**
 * Three nodes with eight Raft groups, beside the same nodes with one group, beside etcd, and beside the
 * baseline with eight groups.
 */
import { RedisClient } from "bun";
import { connect } from "../../src/client/client.ts";
import { equalBytes, utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../../test/support/eventually.ts";
import { keyPerShard } from "../../test/support/server/groups.ts";
import { connectEtcd } from "../watch/etcd-store.ts";
import { connectFlotilla, type Store } from "../watch/store.ts";
import { runJobs } from "./bullmq.ts";
import { startCpuMeter } from "./cpu-meter.ts";
import { loadRedis, REDIS_CLIENTS, type Words } from "./redis-load.ts";
import { type Comparison, type FailoverResult, type Sample, spreadOf } from "./report.ts";
import { type FlotillaServers, type Servers, startEtcd, startFlotilla } from "./servers.ts";
import { CLUSTER_SECONDS, compareClusters, type Effort, NODES } from "./subjects.ts";

const GROUPS = 8;
const KEYS = 100_000;
const TRANSFER_CLIENTS = 64;
const JOBS = 1500;
const VALUE = "x".repeat(100);
const LOAD_MS = 1000;
const PROBE_MS = 5;

export async function compareAcrossGroups(effort: Effort): Promise<Comparison[]> {
  const seconds = CLUSTER_SECONDS * effort.scale;
  const random = seededRandom(1);
  const key = (): string => `key:${random.below(KEYS)}`;
  const tenKeys = (): string[] => Array.from({ length: 10 }, key);
  const load = (next: () => Words) => (servers: Servers) =>
    loadRedis(servers, servers.ports[0]!, seconds, () => [next()]);
  const selected = (
    measures: Record<string, (servers: Servers) => Promise<Sample>>,
  ): [string, (servers: Servers) => Promise<Sample>][] =>
    Object.entries(measures)
      .map(([name, measure]): [string, typeof measure] => [`${GROUPS} groups: ${name}`, measure])
      .filter(([what]) => effort.rows.test(what));
  const commands = selected({
    [`SET, ${REDIS_CLIENTS} clients`]: load(() => ["SET", key(), VALUE]),
    [`GET, ${REDIS_CLIENTS} clients`]: load(() => ["GET", key()]),
    [`HSET, ${REDIS_CLIENTS} clients`]: load(() => [
      "HSET",
      `hash:${random.below(1000)}`,
      `field:${random.below(100)}`,
      VALUE,
    ]),
    [`MSET of 10 keys, ${REDIS_CLIENTS} clients`]: load(() => [
      "MSET",
      ...tenKeys().flatMap((name) => [name, VALUE]),
    ]),
    [`MGET of 10 keys, ${REDIS_CLIENTS} clients`]: load(() => ["MGET", ...tenKeys()]),
  });
  const jobs = selected({ "BullMQ jobs, 50 at a time": (servers) => runJobs(servers, JOBS * effort.scale) });
  const transfers = selected({
    [`transfers, ${TRANSFER_CLIENTS} clients`]: async (servers) => {
      using store = await (servers === etcd ? connectEtcd : connectFlotilla)(servers);
      return await measureTransfers(store, seconds, () => utf8(`account:${random.below(KEYS)}`));
    },
  });
  if (commands.length + jobs.length + transfers.length === 0) return [];
  const checkout = effort.baseline;
  await using ours = await startFlotilla(NODES, { groups: GROUPS });
  await using oneGroup = await startFlotilla(NODES);
  await using baseline =
    checkout === undefined ? undefined : await startFlotilla(NODES, { groups: GROUPS, checkout });
  await using etcd =
    transfers.length === 0 || Bun.which("etcd") === null ? undefined : await startEtcd(NODES);
  return [
    ...(await compareClusters(
      commands,
      baseline === undefined ? { ours, "one group": oneGroup } : { ours, baseline },
      effort,
    )),
    ...(await compareClusters(jobs, { ours, "one group": oneGroup }, effort)),
    ...(await compareClusters(transfers, { ours, "one group": oneGroup, etcd }, effort)),
  ];
}

/**
 * Kills the coordinator under load, and times the first MSET across all groups and the first SET in each
 * group.
 */
export async function compareCoordinatorFailovers(kills: number, effort: Effort): Promise<FailoverResult[]> {
  const what = `${GROUPS} groups: MSET after kill -9 of the coordinator`;
  if (!effort.rows.test(what)) return [];
  await using servers = await startFlotilla(NODES, { groups: GROUPS });
  const samples: (readonly [across: number, within: number])[] = [];
  for (let kill = 1; kill <= kills; kill++) {
    effort.tell(`${what}: ${kill} of ${kills}`);
    samples.push(await timeCoordinatorFailover(servers));
  }
  const [oursMs, peersMs] = [
    spreadOf(samples.map(([across]) => across)),
    spreadOf(samples.map(([, within]) => within)),
  ];
  return [{ what, peer: "SET", oursMs, peersMs }];
}

async function timeCoordinatorFailover(
  servers: FlotillaServers,
): Promise<readonly [across: number, within: number]> {
  const library = await connect(servers.processes.map(({ address }) => address));
  const { shards } = await eventually("all groups have leaders", async () => {
    const status = await library.status();
    return status.shards.every(({ leader }) => leader !== null) && status;
  }).finally(() => library.close());
  const coordinator = servers.processes.find(({ id }) => id === shards[0]!.leader)!;
  const { port } = servers.processes.find((node) => node !== coordinator)!;
  const mset = (prefix: string): Words => [
    "MSET",
    ...keyPerShard(shards.length, prefix).flatMap((key) => [key, VALUE]),
  ];
  const [loaded, probed] = [mset("load"), mset("across")];
  const load = loadRedis(servers, port, (2 * LOAD_MS) / 1000, () => [loaded]).catch(() => {});
  await Bun.sleep(LOAD_MS);
  const startMs = performance.now();
  const killed = coordinator.kill();
  const time = async (commands: readonly Words[]): Promise<number> => {
    const client = new RedisClient(`redis://127.0.0.1:${port}`);
    const send = (): Promise<unknown> =>
      Promise.all(commands.map(([name, ...args]) => client.send(name, args)));
    await eventually("a write after the kill", send, { intervalMs: PROBE_MS }).finally(() => client.close());
    return performance.now() - startMs;
  };
  const times = await Promise.all([
    time([probed]),
    time(keyPerShard(shards.length, "within").map((key) => ["SET", key, VALUE])),
  ]);
  await Promise.all([killed, load]);
  await coordinator.start();
  return times;
}

/** A closed loop in which each client reads two random keys, and writes both if neither has changed. */
async function measureTransfers(store: Store, seconds: number, nextKey: () => Uint8Array): Promise<Sample> {
  const cpuPer = startCpuMeter(store.servers);
  const startMs = performance.now();
  let count = 0;
  const loop = async (): Promise<void> => {
    while (performance.now() < startMs + seconds * 1000) {
      const [from, to] = [nextKey(), nextKey()];
      if (!equalBytes(from, to) && (await store.transfer(from, to))) count++;
    }
  };
  await Promise.all(Array.from({ length: TRANSFER_CLIENTS }, loop));
  return { opsPerSecond: (count * 1000) / (performance.now() - startMs), ...cpuPer(count) };
}
