/** The library and Redis' key listings on the keys of collections, with real nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { slotOf } from "../../protocol/slots.ts";
import { laneTimeouts } from "../../test/support/lanes.ts";
import { type MemoryNode, startMemoryNodes } from "../../test/support/server/memory-node.ts";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { type Client, connect, type ScanOptions } from "./client.ts";

describe.each([1, 2])("with %d groups", (groups) => {
  let nodes: MemoryNode[];
  let client: Client;
  let redis: RespClient;

  beforeAll(async () => {
    nodes = await startMemoryNodes(2, { shards: 4, groups, preset: "cluster" });
    client = await connect(`127.0.0.1:${nodes[0]!.port}`, laneTimeouts().client);
    // With this preset, SELECT creates no database.
    for (const name of ["1", "2"]) await client.createKeyspace(name, { mode: "raft", colocated: true });
    redis = await RespClient.connect(nodes[1]!.port);
    await redis.pipeline([
      ["HSET", "{k}h", "f", "v"],
      ["RPUSH", "{k}l", "a"],
      ["SET", "{k}s", "v"],
      ["SADD", "set", "m"],
    ]);
  });
  afterAll(async () => {
    client.close();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  });

  async function scanned(options: ScanOptions, from = client): Promise<string[]> {
    const entries = await Array.fromAsync(from.scan(options));
    return entries.map(({ key, value, type }) => `${fromUtf8(key)}:${type ?? ""}=${fromUtf8(value)}`);
  }

  test.each([false, true])(
    "a scan returns the types of collections, unless it is told to skip them, snapshot: %p",
    async (snapshot) => {
      expect(await scanned({ snapshot, withTypes: false })).toEqual(["{k}s:=v"]);
      const all = ["set:set=", "{k}h:hash=", "{k}l:list=", "{k}s:=v"];
      expect(await scanned({ snapshot })).toEqual(all);
    },
  );

  test("Redis' listings include every type", async () => {
    const call = (command: string) => redis.call(...command.split(" "));
    expect(await call("DBSIZE")).toBe(":4");
    expect(await call("KEYS *")).toStartWith("*4\r\n");
    expect(await call("SCAN 0 TYPE HASH")).toEndWith("*1\r\n$4\r\n{k}h");
    expect(await call("SCAN 0 TYPE string")).toEndWith("*1\r\n$4\r\n{k}s");
    expect(await call("SCANPREFIX {k}")).toBe("*2\r\n$4\r\n{k}s\r\n$1\r\nv");
    expect(await call(`CLUSTER COUNTKEYSINSLOT ${slotOf(utf8("k"))}`)).toBe(":3");
    expect(await call("MEMORY USAGE {k}s")).toBe(":5");
    expect(await call("MEMORY USAGE {k}h SAMPLES 0")).toMatch(/^:\d+$/);
  });

  test("a scan in a transaction treats pending collections alike", async () => {
    const commands = ["SELECT 2", "SET a 1", "MULTI", "DEL a", "SADD a m", "KEYS *", "SCANPREFIX a", "EXEC"];
    const replies = await redis.pipeline([...commands, "SELECT 0"].map((command) => command.split(" ")));
    expect(replies.at(-2)).toBe("*4\r\n:1\r\n:1\r\n*1\r\n$1\r\na\r\n*0");
  });

  test("a scan finds the string behind more collections than one turn skips", async () => {
    const members = Array.from({ length: 12 }, (_, i) => String(i).padEnd(200));
    const writes = Array.from({ length: 1200 }, (_, i) => ["SADD", `a${i}`, ...members]);
    await redis.pipeline([["SELECT", "1"], ...writes, ["SET", "c", "v"], ["SELECT", "0"]]);
    const database = await client.keyspace("1");
    expect(await scanned({}, database)).toHaveLength(1201);
    for (const snapshot of [false, true])
      expect(await scanned({ snapshot, withTypes: false }, database)).toEqual(["c:=v"]);
  });

  test("requests for a string fail, and the others treat all types alike", async () => {
    await redis.pipeline(["a", "b", "c"].map((key) => ["SADD", key, "m"]));
    const refusal = { code: "WRONG_TYPE", outcome: "notDone", retryable: false };
    await expect(client.get("a")).rejects.toMatchObject(refusal);
    await expect(client.increment("a")).rejects.toMatchObject(refusal);
    await expect(client.compareAndSet("a", undefined, "v")).rejects.toMatchObject(refusal);
    expect(await client.getMany(["a", "{k}s"])).toEqual([undefined, utf8("v")]);
    expect(await client.explain("a")).toMatchObject({ type: "set" });
    expect(await client.put("a", "v", { condition: "ifAbsent" })).toBe(false);
    expect([await client.exists("a"), await client.expire("a", 1e6)]).toEqual([true, true]);
    expect(await client.ttl("a")).toBeWithin(1, 1e6 + 1);
    await client.put("a", "v", { keepTtl: true });
    await client.batch([["b", "v"]]);
    expect(await client.getMany(["a", "b"])).toEqual([utf8("v"), utf8("v")]);
    expect(await client.deleteMany(["a", "b", "c"])).toBe(3);
  });
});
