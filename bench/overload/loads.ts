/** The loads of the workload `overload`, with their sizes at scale 1. */
import { fillRedis, numbered, type RawCommand } from "../load/redis-load.ts";
import { measureBulkLoad, measureConnections, measureExpiry } from "./bursts.ts";
import { measureCrowd } from "./crowd.ts";
import { measureFanOut } from "./fan-out.ts";
import { measureSurge } from "./surge.ts";
import type { Load, Trial } from "./trial.ts";
import { pipelines, reads, scaled, scripts, VALUE } from "./work.ts";

export const LOADS = {
  bulk: {
    what: "300,000 SET through one connection",
    measure: (trial) => measureBulkLoad(trial, 300_000),
  },
  pipelines: {
    what: "200 pipelines of 2,000 SET",
    measure: (trial) => measureCrowd(trial, 200, pipelines(trial, 2000)),
  },
  scripts: {
    what: "400 clients with scripts of 15 ms",
    measure: async (trial) => measureCrowd(trial, 400, await scripts(trial, 15)),
  },
  hgetall: {
    what: "200 clients with HGETALL of 10,000 fields",
    async measure(trial) {
      await fillRedis(trial.servers, scaled(trial, 10_000), (i) => ["HSET", "large", numbered("", i), VALUE]);
      return await measureCrowd(trial, 200, reads(["HGETALL", "large"]));
    },
  },
  keys: {
    what: "50 clients with KEYS on 50,000 keys",
    measure: onKeys(50, ["KEYS", "*00"]),
  },
  scan: {
    what: "500 clients with SCAN COUNT 1000",
    measure: onKeys(500, ["SCAN", "0", "COUNT", "1000"]),
  },
  "script-surge": {
    what: "a surge of scripts of 5 ms",
    measure: async (trial) => measureSurge(trial, await scripts(trial, 5)),
  },
  "pipeline-surge": {
    what: "a surge of pipelines of 500 SET",
    measure: (trial) => measureSurge(trial, pipelines(trial, 500)),
  },
  connections: {
    what: "5,000 connections with AUTH",
    security: "login",
    measure: (trial) => measureConnections(trial, 5000),
  },
  "tls-connections": {
    what: "5,000 connections with TLS and AUTH",
    security: "tls",
    measure: (trial) => measureConnections(trial, 5000),
  },
  expiry: {
    what: "200,000 keys that expire together",
    measure: (trial) => measureExpiry(trial, 200_000),
  },
  "fan-out": {
    what: "20 publishers with pipelines of 200 PUBLISH, and 2,000 subscribers",
    measure: measureFanOut,
  },
} satisfies Record<string, Load>;
export type LoadName = keyof typeof LOADS;

function onKeys(clients: number, command: RawCommand): Load["measure"] {
  return async (trial: Trial) => {
    await fillRedis(trial.servers, scaled(trial, 50_000), (i) => ["SET", numbered("key:", i), VALUE]);
    return await measureCrowd(trial, clients, reads(command));
  };
}
