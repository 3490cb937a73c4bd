/** Three nodes beside a Redis primary with two replicas, and beside three members of etcd. */

import { counted } from "../../src/lib/counted.ts";
import { type Effort, flotillaSides, type Row, runSuite, type Sides } from "../harness/harness.ts";
import type { NodeOptions } from "../harness/nodes.ts";
import { startEtcd, startRedis, WAIT_AND_WAITAOF, WAITAOF } from "../harness/peers.ts";
import { isInstalled } from "../harness/programs.ts";
import type { Measured } from "../harness/turns.ts";
import { BULLMQ_ROW } from "../load/bullmq.ts";
import { clusterRow } from "../load/cluster-load.ts";
import { HTTP_ROWS } from "../load/http-rows.ts";
import { type RedisCase, redisRow } from "../load/redis-rows.ts";

export interface ClusterEffort extends Effort {
  /** This many shards, each with its own Raft group. `undefined`: the default cluster. */
  readonly shards?: number | undefined;
}

export const CLUSTER_TURN_SECONDS = 1.5;
/** Either way to wait for the replicas can be the faster one, so each is a side. */
const [PLAIN_WAIT, DOUBLE_WAIT] = ["redis, WAITAOF", "redis, WAIT and WAITAOF"];

export function besideReplicatedRedis(effort: ClusterEffort): Promise<Measured[]> {
  return onThreeNodes([redisRow({ name: "SET" }), redisRow({ name: "HSET" })], redisSides(false), effort);
}

/** The setup that the manual recommends: both stores require TLS and a login. */
export function besideSecuredRedis(effort: ClusterEffort): Promise<Measured[]> {
  const cases: readonly RedisCase[] = [
    { name: "SET" },
    { name: "GET", except: [DOUBLE_WAIT] },
    { name: "SET", pipeline: 16 },
    { name: "GET", pipeline: 16, except: [DOUBLE_WAIT] },
    // With WAITAOF alone, a single client would wait a second for each write.
    { name: "SET", clients: 1, except: [PLAIN_WAIT] },
    { name: "HSET", keys: 1 },
    // A replica of Redis refuses writes, and its reads may be stale.
    { name: "SET", isOnFollower: true, except: [PLAIN_WAIT, DOUBLE_WAIT] },
    { name: "GET", isOnFollower: true, except: [DOUBLE_WAIT] },
  ];
  // BullMQ never waits for the replicas of Redis, so both sides of Redis would be the same.
  const jobs = { ...BULLMQ_ROW, except: [DOUBLE_WAIT] };
  return onThreeNodes([...cases.map(redisRow), jobs], redisSides(true), effort, { tls: true, users: true });
}

/** Flotilla's binary protocol beside etcd's gRPC. Without etcd, only the baseline is compared. */
export function besideEtcd(effort: ClusterEffort): Promise<Measured[]> {
  const rows = [clusterRow("put", 64), clusterRow("put", 256), clusterRow("get", 64)];
  return onThreeNodes(rows, { etcd: isInstalled("etcd") ? startEtcd : undefined }, effort);
}

export function besideEtcdGateway(effort: ClusterEffort): Promise<Measured[]> {
  return onThreeNodes(HTTP_ROWS, { etcd: startEtcd }, effort, { http: true });
}

export function onThreeNodes(
  rows: readonly Row[],
  peers: Sides,
  effort: ClusterEffort,
  options: NodeOptions = {},
): Promise<Measured[]> {
  const sides = { ...flotillaSides(3, effort, { ...options, shards: effort.shards }), ...peers };
  const title = `${options.http ? "HTTP, " : ""}${nameOfCluster(effort)}`;
  return runSuite({ sides, rows, title, turnSeconds: CLUSTER_TURN_SECONDS }, effort);
}

export function nameOfCluster({ shards }: ClusterEffort): string {
  return shards === undefined ? "three nodes" : `three nodes, ${counted(shards, "shard")}`;
}

function redisSides(isSecured: boolean): Sides {
  return {
    [PLAIN_WAIT]: () => startRedis({ replicas: 2, isSecured, afterWrites: WAITAOF }),
    [DOUBLE_WAIT]: () => startRedis({ replicas: 2, isSecured, afterWrites: WAIT_AND_WAITAOF }),
  };
}
