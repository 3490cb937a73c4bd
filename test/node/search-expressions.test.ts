/** Expressions, and the definitions of indexes that 0.8.0 has stored, have the meaning of Redis. */
import { afterEach, expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

/** FT.CREATE refuses the FILTER of `odd`. */
const STORED: Readonly<Record<string, string>> = {
  either: "PREFIX 1 e: FILTER @paid==1||@trial==1 SCHEMA paid NUMERIC trial NUMERIC",
  open: "PREFIX 1 e: FILTER !@state=='done' SCHEMA state TAG",
  odd: "PREFIX 1 e: FILTER (startswith)(@paid'1'); SCHEMA paid NUMERIC",
  active: "ON JSON FILTER @isActive SCHEMA $.isActive AS isActive TAG",
  short: "ON JSON SCHEMA $isActive AS isActive TAG",
  plain: "PREFIX 1 e: SCHEMA paid NUMERIC",
};

let running: MemoryNode | undefined;
afterEach(() => running?.node.stop());

async function start(options: MemoryNodeOptions = {}): Promise<SearchClient> {
  [running] = await startMemoryNodes(1, options);
  return SearchClient.connect(running!.port);
}

async function load(redis: SearchClient): Promise<void> {
  await redis.run("HSET e:1 trial 1 state open");
  await redis.run("HSET e:2 paid 1 state done");
  await redis.run("JSON.SET j:1 $", '{"isActive":true}');
  await redis.run("JSON.SET j:2 $", '{"isActive":false}');
  await redis.run("JSON.SET j:3 $", '{"isActive":"0"}');
}

async function restoreIndexes(): Promise<void> {
  const store = await connect(`127.0.0.1:${running!.port}`);
  try {
    const catalog = {
      ...{ shards: 1, isPinned: false, nextKeyspace: keyspaceId(1), keyspaces: [], users: [], libraries: [] },
      indexes: Object.entries(STORED).map(([name, args]) => ({ id: name, name, args: args.split(" ") })),
    };
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    await target.begin(catalog, 0);
    await target.addKeyspaces(catalog);
    await target.finish(catalog, false);
  } finally {
    await store.close();
  }
}

test("the indexes in a backup of 0.8.0 find the keys that Redis finds, also after a restart", async () => {
  const answersOf = async (redis: SearchClient) => ({
    either: await redis.found("either", "*"),
    open: await redis.found("open", "*"),
    odd: await redis.found("odd", "*"),
    active: await redis.found("active", "*"),
    short: await redis.found("short", "@isActive:{true}"),
    quotient: await redis.run("FT.AGGREGATE plain @paid:[1] APPLY @paid/0 AS x"),
  });
  const likeRedis = {
    ...{ either: "1 2", open: "1", odd: "2", active: "1 3", short: "1" },
    quotient: ["1", ["paid", "1", "x", "inf"]],
  };
  using redis = await start();
  await restoreIndexes();
  await load(redis);
  expect(await answersOf(redis)).toEqual(likeRedis);
  await expect(redis.run(`FT.CREATE new ${STORED.odd}`)).rejects.toThrow("Syntax error");

  await running!.node.stop();
  using restarted = await start({ fs: running!.fs });
  expect(await answersOf(restarted)).toEqual(likeRedis);
});

test("an aggregation prints integers beyond 2^53 in full", async () => {
  using redis = await start();
  await redis.run("FT.CREATE ticks SCHEMA n NUMERIC");
  const ticks = ["638400000000000000", "638400000000064000"];
  for (const n of ticks) await redis.run(`HSET ${n} n ${n}`);
  const reply = await redis.run("FT.AGGREGATE ticks * GROUPBY 1 @n REDUCE MAX 1 @n AS max SORTBY 1 @n");
  expect(reply).toEqual(["2", ...ticks.map((n) => ["n", n, "max", n])]);
});
