/** Expressions and the FILTER of an index get Redis' meaning when the feature level rises to 9. */
import { afterEach, expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

const LEVEL_8 = { program: { version: "0.8.0", featureLevel: 8 } };
const EITHER = "PREFIX 1 e: FILTER @paid==1||@trial==1 SCHEMA paid NUMERIC trial NUMERIC";

let running: MemoryNode | undefined;
afterEach(() => running?.node.stop());

async function start(options: MemoryNodeOptions = {}): Promise<SearchClient> {
  [running] = await startMemoryNodes(1, options);
  return SearchClient.connect(running!.port);
}

const membership = () => running!.node.components!.membership;
const idsOf = () => Object.fromEntries(membership().metadata.indexes!.live.map(({ name, id }) => [name, id]));

async function load(redis: SearchClient): Promise<void> {
  await redis.run("HSET e:1 trial 1 state open");
  await redis.run("HSET e:2 paid 1 state done");
  await redis.run("JSON.SET j:1 $", '{"isActive":true}');
  await redis.run("JSON.SET j:2 $", '{"isActive":false}');
  await redis.run("JSON.SET j:3 $", '{"isActive":"0"}');
}

test("an index with a FILTER is built again, and another index stays", async () => {
  const shape = { shards: 4, groups: 2 };
  const answersOf = async (redis: SearchClient) => ({
    either: await redis.found("alias", "*"),
    open: await redis.found("open", "*"),
    odd: await redis.found("odd", "*"),
    active: await redis.found("active", "*"),
    quotient: await redis.run("FT.AGGREGATE plain @paid:[1] APPLY @paid/0 AS x"),
  });
  using redis = await start({ ...shape, ...LEVEL_8 });
  await redis.run(`FT.CREATE either ${EITHER}`);
  await redis.run("FT.ALIASADD alias either");
  await redis.run("FT.CREATE open PREFIX 1 e: FILTER !@state=='done' SCHEMA state TAG");
  await redis.run("FT.CREATE odd PREFIX 1 e: FILTER (startswith)(@paid'1'); SCHEMA paid NUMERIC");
  await redis.run("FT.CREATE active ON JSON FILTER @isActive SCHEMA $.isActive AS isActive TAG");
  await redis.run("FT.CREATE plain PREFIX 1 e: SCHEMA paid NUMERIC");
  await load(redis);
  expect(await answersOf(redis)).toEqual({
    ...{ either: "2", open: "", odd: "2", active: "1 2 3" },
    quotient: ["1", ["paid", "1", "x", "nan"]],
  });
  const before = idsOf();

  // The node keeps running, as all but the last node of a rolling upgrade do. A restart would build anyway.
  for (const program of membership().programs.values()) Object.assign(program!, { featureLevel: 9 });
  await eventually("the level has risen", () => membership().metadata.featureLevel.level === 9);
  const likeRedis = {
    ...{ either: "1 2", open: "1", odd: "2", active: "1 3" },
    quotient: ["1", ["paid", "1", "x", "inf"]],
  };
  expect(await answersOf(redis)).toEqual(likeRedis);
  expect(Object.keys(before).filter((name) => idsOf()[name] === before[name])).toEqual(["plain"]);

  await running!.node.stop();
  using restarted = await start({ ...shape, fs: running!.fs });
  expect(await answersOf(restarted)).toEqual(likeRedis);
});

test.each([
  ["8 at level 9", {}, {}, "1 2"],
  ["9 at level 8", { grammar: 2 }, LEVEL_8, "2"],
])("an index from a backup of level %s gets the grammar of the cluster", async (_, saved, options, keys) => {
  using redis = await start(options);
  const store = await connect(`127.0.0.1:${running!.port}`);
  try {
    const catalog = {
      ...{ shards: 1, isPinned: false, nextKeyspace: keyspaceId(1), keyspaces: [], users: [], libraries: [] },
      indexes: [{ id: "a", name: "either", args: EITHER.split(" "), ...saved }],
    };
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    await target.begin(catalog, 0);
    await target.addKeyspaces(catalog);
    await target.finish(catalog, false);
  } finally {
    await store.close();
  }
  await load(redis);
  expect(await redis.found("either", "*")).toBe(keys);
});

test("an aggregation prints integers beyond 2^53 in full, also at level 8", async () => {
  using redis = await start(LEVEL_8);
  await redis.run("FT.CREATE ticks SCHEMA n NUMERIC");
  const ticks = ["638400000000000000", "638400000000064000"];
  for (const n of ticks) await redis.run(`HSET ${n} n ${n}`);
  const reply = await redis.run("FT.AGGREGATE ticks * GROUPBY 1 @n REDUCE MAX 1 @n AS max SORTBY 1 @n");
  expect(reply).toEqual(["2", ...ticks.map((n) => ["n", n, "max", n])]);
});
