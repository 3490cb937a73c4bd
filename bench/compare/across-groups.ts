/**
 * Three nodes with eight Raft groups, beside the same nodes with one group, beside etcd, and beside the
 * baseline with eight groups.
 */
import { randomInt } from "node:crypto";
import { equalBytes, utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../../test/support/eventually.ts";
import { keyPerShard } from "../../test/support/server/groups.ts";
import { type Effort, flotillaSides, isSelected, type Row, runSuite } from "../harness/harness.ts";
import { closedLoop, type Sample } from "../harness/meter.ts";
import { Nodes, startFlotilla } from "../harness/nodes.ts";
import { startEtcd } from "../harness/peers.ts";
import { isInstalled } from "../harness/programs.ts";
import { redisClient, type Servers, type Words } from "../harness/servers.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";
import { BULLMQ_ROW } from "../load/bullmq.ts";
import { loadRedis, REDIS_CLIENTS } from "../load/redis-load.ts";
import { redisRow, VALUE } from "../load/redis-rows.ts";
import { connectEtcd } from "../watch/etcd-store.ts";
import { connectFlotilla } from "../watch/store.ts";
import { CLUSTER_TURN_SECONDS } from "./three-nodes.ts";

const GROUPS = 8;
const KEYS = 100_000;
const TRANSFER_CLIENTS = 64;

const LOAD_MS = 1000;
const PROBE_MS = 5;

export function compareAcrossGroups(effort: Effort): Promise<Measured[]> {
  const sides = {
    ...flotillaSides(3, effort, { groups: GROUPS }),
    "one group": () => startFlotilla(3),
    etcd: isInstalled("etcd") ? startEtcd : undefined,
  };
  const commands = [
    ...(["SET", "GET", "MSET of 10 keys", "MGET of 10 keys"] as const).map((name) => redisRow({ name })),
    { ...redisRow({ name: "HSET", keys: 1000 }), what: `HSET, ${REDIS_CLIENTS} clients` },
  ];
  const rows: Row[] = [
    ...commands.map((row) => ({ ...row, except: effort.checkout ? ["etcd", "one group"] : ["etcd"] })),
    { ...BULLMQ_ROW, except: ["etcd"] },
    { what: `transfers, ${TRANSFER_CLIENTS} clients`, measure: measureTransfers },
  ];
  return runSuite({ sides, rows, title: `${GROUPS} groups`, turnSeconds: CLUSTER_TURN_SECONDS }, effort);
}

/**
 * Kills the coordinator under load, and times the first MSET across all groups and the first SET in each
 * group.
 */
export async function compareCoordinatorFailovers(
  kills: number,
  effort: Effort,
): Promise<Measured<number>[]> {
  const what = `${GROUPS} groups: MSET after kill -9 of the coordinator`;
  if (!isSelected(what, effort)) return [];
  await using nodes = await startFlotilla(3, { groups: GROUPS });
  const times = (await takeTurns(what, { nodes }, { rounds: kills }, timeCoordinatorFailover)).samples.nodes!;
  return [
    { what, samples: { ours: times.map(([across]) => across), SET: times.map(([, within]) => within) } },
  ];
}

async function timeCoordinatorFailover(servers: Nodes): Promise<readonly [across: number, within: number]> {
  using library = await servers.connect();
  const { shards } = await eventually("all groups have leaders", async () => {
    const status = await library.status();
    return status.shards.every(({ leader }) => leader !== null) && status;
  });
  const coordinator = servers.processes.find(({ id }) => id === shards[0]!.leader)!;
  const { port } = servers.processes.find((node) => node !== coordinator)!;
  const mset = (prefix: string): Words => [
    "MSET",
    ...keyPerShard(shards.length, prefix).flatMap((key) => [key, VALUE]),
  ];
  const [loaded, probed] = [mset("load"), mset("across")];
  const load = loadRedis(servers, { ports: [port], seconds: (2 * LOAD_MS) / 1000, command: loaded }).catch(
    () => {},
  );
  await Bun.sleep(LOAD_MS);
  const startMs = performance.now();
  const killed = coordinator.kill();
  const time = async (commands: readonly Words[]): Promise<number> => {
    using client = redisClient(port);
    const send = (): Promise<unknown> =>
      Promise.all(commands.map(([name, ...args]) => client.send(name, args)));
    await eventually("a write after the kill", send, { intervalMs: PROBE_MS });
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
async function measureTransfers(servers: Servers, seconds: number): Promise<Sample> {
  using store = await (servers instanceof Nodes ? connectFlotilla(servers) : connectEtcd(servers));
  const nextKey = (): Uint8Array => utf8(`account:${randomInt(KEYS)}`);
  return await closedLoop(servers, { clients: TRANSFER_CLIENTS, seconds }, async () => {
    const [from, to] = [nextKey(), nextKey()];
    return Number(!equalBytes(from, to) && (await store.transfer(from, to)));
  });
}
