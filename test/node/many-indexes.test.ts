/** The work of a node must not grow with the number of indexes that have nothing to do. */
import { afterAll, expect, mock, spyOn, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import { NO_SESSION } from "../../protocol/messages.ts";
import { GroupIndex } from "../../src/replica/search/group-index.ts";
import { NodeIndexes } from "../../src/replica/search/node-indexes.ts";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const TENANTS = 100;
const GROUPS = 2;

const { node, port, handler } = (await startMemoryNodes(1, { shards: GROUPS, groups: GROUPS }))[0]!;
const { searches } = node.components!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

const untilBuilt = () => eventually("no index is being built", () => searches.indexes.status?.building === 0);
for (let tenant = 0; tenant < TENANTS; tenant++)
  await redis.run(`FT.CREATE t${tenant} PREFIX 1 t${tenant}: SCHEMA n NUMERIC`);
await redis.run("FT.CREATE sevens PREFIX 3 t7 t77: other: SCHEMA n NUMERIC");
await untilBuilt();

test.each([
  ["t5x", []],
  ["t5", []],
  ["t5:a", ["t5"]],
  ["t77:b", ["t77", "sevens"]],
  ["other:c", ["sevens"]],
])("a write of %s concerns only the indexes %j", async (key, names) => {
  using noted = spyOn(GroupIndex.prototype, "noteChange");
  await redis.run(`HSET ${key} n 1`);
  expect(noted).toHaveBeenCalledTimes(names.length);
  for (const name of names) expect(await redis.search(name, "*", "NOCONTENT")).toContain(key);
});

test("a write concerns no index of another database, and none that was dropped", async () => {
  using other = await SearchClient.connect(port);
  await other.run("SELECT 1");
  await redis.run("FT.DROPINDEX t9");
  using noted = spyOn(GroupIndex.prototype, "noteChange");
  await other.run("HSET t5:a n 1");
  await redis.run("HSET t9:a n 1");
  expect(noted).not.toHaveBeenCalled();
});

test("maintenance and the build of another index do not visit a complete part", async () => {
  await untilBuilt();
  const { host, membership } = node.components!;
  const { index } = searches.indexes.find(
    host.replicaOf(shardId(0))!.machine!.data,
    membership.metadata.indexes!.live[0]!.id,
  )!;
  const visit = mock(() => true);
  Object.defineProperty(index, "isComplete", { get: visit, configurable: true });
  await redis.run("FT.CREATE last PREFIX 1 last: SCHEMA n NUMERIC");
  searches.maintain();
  await untilBuilt();
  Reflect.deleteProperty(index, "isComplete");
  expect(visit).not.toHaveBeenCalled();
});

test("building all indexes again visits each part a few times", async () => {
  using visited = spyOn(NodeIndexes.prototype, "isUsable");
  using listed = spyOn(GroupIndex.prototype, "extend");
  // Unlike FLUSHDB, this request empties the indexes, and does not drop them.
  for (let shard = 0; shard < GROUPS; shard++)
    await handler.send(
      { kind: "clear", stamp: NO_SESSION, keyspace: undefined, shard: shardId(shard) },
      "boolean",
    );
  await eventually("all parts are built", () => listed.mock.calls.length >= TENANTS * GROUPS);
  expect(visited.mock.calls.length).toBeLessThan(10 * TENANTS * GROUPS);
});
