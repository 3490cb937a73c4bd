import { afterAll, expect, spyOn, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, server: { connectionsMax: 2 } }))[0]!;
const client = await RespClient.connect(port);
afterAll(() => {
  client[Symbol.dispose]();
  return node.stop();
});

async function fields(section: string): Promise<Record<string, string>> {
  const lines = (await client.call("INFO", section)).matchAll(/^(\w+):(.*)\r$/gm);
  return Object.fromEntries(Array.from(lines, ([, name, value]) => [name!, value!]));
}

test("the key counts of a small store are current, also in a pipeline", async () => {
  for (let n = 1; n <= 5; n++) {
    const [, info] = await client.pipeline([
      ["SET", `key${n}`, "v"],
      ["INFO", "keyspace"],
    ]);
    expect(info).toContain(`db0:keys=${n},`);
  }
});

test("INFO and CONFIG GET read only the figures that they show", async () => {
  const { engine, keyspaceMeter } = node.components!;
  using measures = spyOn(keyspaceMeter, "status");
  using scans = spyOn(engine, "iterate");
  await client.pipeline([
    ["INFO", "server", "memory", "replication"],
    ["CONFIG", "GET", "*"],
  ]);
  expect([measures.mock.calls, scans.mock.calls]).toEqual([[], []]);
  expect(await fields("replication")).toMatchObject({ flotilla_shards_led: "4", flotilla_groups_held: "4" });
});

test("Errorstats counts error replies by their code", async () => {
  await client.call("CONFIG", "RESETSTAT");
  await client.pipeline([
    ["NOPE"],
    ["EVALSHA", "0".repeat(40), "0"],
    ["EVAL", "return redis.error_reply('MINE oh')", "0"],
    ["SET", "text", "v"],
    ["MULTI"],
    ["INCR", "text"],
    ["EXEC"],
  ]);
  expect(await fields("errorstats")).toEqual({
    errorstat_ERR: "count=2",
    errorstat_MINE: "count=1",
    errorstat_NOSCRIPT: "count=1",
  });
  expect((await fields("stats")).total_error_replies).toBe("4");
  await client.call("CONFIG", "RESETSTAT");
  expect(await fields("errorstats")).toEqual({});
});

test("INFO counts rejected connections", async () => {
  using second = await RespClient.connect(port);
  await second.call("PING");
  using third = await RespClient.connect(port);
  expect(await third.call("PING")).toStartWith("-ERR max number of clients");
  expect((await fields("stats")).rejected_connections).toBe("1");
});

test("subexpiry counts the hashes in which a field expires, also among many other keys", async () => {
  const strings = Array.from({ length: 200 }, (_, i) => `SET string${i} v`);
  const hashes = [
    "HSETEX one EX 100 FIELDS 2 a 1 b 2",
    "HSETEX two EX 100 FIELDS 1 a 1",
    "HSET two b 2",
    "HSET plain a 1",
  ];
  const run = (...commands: string[]) => client.pipeline(commands.map((command) => command.split(" ")));
  const untilCounted = (count: number) =>
    eventually(
      `subexpiry is ${count}`,
      async () => (await fields("keyspace")).db3 === `keys=203,expires=0,avg_ttl=0,subexpiry=${count}`,
    );
  await run("SELECT 3", ...strings, ...hashes, "ACL SETUSER app on >a-long-password");
  await untilCounted(2);
  await run("HPERSIST two FIELDS 1 a");
  await untilCounted(1);
});
