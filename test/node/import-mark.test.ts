/** IMPORTMARK, with which `import --follow` stores its position, on real nodes in this process. */

import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { type CopyState, encodeMark } from "../../src/migration/import/follow/marks.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { codeOf } from "../support/outcome.ts";
import { keyPerShard, split } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

/** Two groups: A and A2 share one. */
const [A, A2, B] = keyPerShard(4) as [string, string, string];
const PAST = "1000";
let node: MemoryNode;
let client: RespClient;

beforeAll(async () => {
  [node] = (await startMemoryNodes(1, { shards: 4, groups: 2 })) as [MemoryNode];
  client = await RespClient.connect(node.port);
});
beforeEach(async () => expect(await client.call("FLUSHALL")).toBe("+OK"));
afterAll(async () => {
  client[Symbol.dispose]();
  await node.node.stop();
});

const markOf = async (key: string): Promise<string> =>
  (await client.call("IMPORTMARK", key, "GET")).split("\r\n")[1] ?? "";
const block = async (key: string, version: string, mark: string, ...commands: string[][]): Promise<string> =>
  (await client.pipeline([["MULTI"], ["IMPORTMARK", key, "SET", version, mark], ...commands, ["EXEC"]])).at(
    -1,
  )!;

test.each([A, B])(
  "a block that also writes %s takes effect once, and not at all after an error",
  async (other) => {
    expect(await block(A, "", "v1 first", ["INCR", A], ["INCR", other])).toStartWith("*3");
    expect(await block(A, "", "v1 first", ["INCR", A], ["INCR", other])).toContain("another version");
    expect(await block(A, "v1", "v2", ["INCR", A], ["LPUSH", other, "x"])).toContain(
      "command 2 of the import failed: WRONGTYPE",
    );
    expect(await markOf(A)).toBe("v1 first");
    expect(await client.call("GET", A)).toEndWith(other === A ? "2" : "1");
    expect(await client.call("DBSIZE")).toBe(other === A ? ":1" : ":2");
  },
);

test("a block lists the keys of its shard with their types, also expired ones", async () => {
  await block(A, "", "v1", ["SET", A, "5", "PXAT", PAST], ["SADD", `{${A}}:set`, "m"], ["SET", B, "1"]);
  const listed = await block(A, "v1", "v2", ["IMPORTMARK", A, "LIST", ""]);
  expect(listed.split("\r\n").filter((line) => !/^[*$]/.test(line))).toEqual([
    "+OK",
    A,
    "+string",
    `{${A}}:set`,
    "+set",
  ]);
  expect(await client.call("IMPORTMARK", A, "LIST", "~")).toBe("*0");
});

test("watchers learn the real type of a key whose count an import caches", async () => {
  using library = await connect(`127.0.0.1:${node.port}`);
  await client.call("PFADD", A, "element");
  using watcher = library.watch({ prefix: A });
  await watcher.ready;
  await block(A, "", "v1", ["PFCOUNT", A]);
  expect((await watcher[Symbol.asyncIterator]().next()).value).toMatchObject({ type: "string" });
});

test("a marked shard hides expired keys and keeps them for the import, until the mark goes", async () => {
  using events = await RespClient.connect(node.port);
  await events.call("SUBSCRIBE", "__keyevent@0__:expired");
  await block(B, "", "v1", ["SET", B, "5", "PXAT", PAST]);
  await block(A, "", "v1", ["SET", A, "5", "PXAT", PAST]);
  expect(await client.pipeline([["GET", B], ["DBSIZE"]])).toEqual(["$-1", ":0"]);
  // This proves that the leader has searched for expired keys since.
  await client.call("SET", A2, "1", "PX", "1");
  expect(await events.next()).toEndWith(A2);
  const warns = async (): Promise<boolean> =>
    (await cli([`127.0.0.1:${node.port}`], "doctor")).output.includes("--detach");
  expect(await warns()).toBe(true);
  expect(await block(A, "v1", "v2", ["INCR", A], ["INCR", B], ["PERSIST", B])).toBe(
    "*4\r\n+OK\r\n:6\r\n:6\r\n:1",
  );
  expect(await client.call("GET", B)).toBe("$1\r\n6");
  await block(B, "v1", "");
  await block(A, "v2", "");
  expect(await events.next()).toEndWith(A);
  await eventually("the end of the warning", async () => !(await warns()));
});

test("with read-only marks, only the steps of the import write, and a refused step leaves no trace", async () => {
  using admin = await connect({ addresses: [`127.0.0.1:${node.port}`] });
  const keys = keyPerShard(4);
  await client.call("HSET", A, "f", "1");
  for (const key of keys) await block(key, "", "read-only:1");
  const script = "return redis.pcall('incr', KEYS[1])";
  for (const command of [
    ["HINCRBY", A, "f", "1"],
    ["SET", B, "v"],
    ["MSET", A2, "v", B, "v"],
    ["EVAL", script, "1", B],
    ["DEL", A],
    ["FLUSHDB"],
    ["FLUSHALL"],
  ])
    expect(await client.call(...command), command[0]).toStartWith(
      "-READONLY You can't write against a read only",
    );
  expect(await codeOf(admin.put(B, "v"))).toBe("READ_ONLY_COPY notDone");
  expect(await codeOf(admin.command(["INCR", B]))).toBe("READ_ONLY_COPY notDone");
  const own = [["MULTI"], ["IMPORTMARK", A, "SET", "read-only:1", "read-only:2"], ["HINCRBY", A, "f", "1"]];
  const replies = await client.pipeline([...own, ["INCR", B], ["EXEC"], ["INCR", A2], ["DBSIZE"]]);
  expect(replies.slice(-3)).toEqual(["*3\r\n+OK\r\n:2\r\n:1", expect.stringMatching(/^-READONLY/), ":2"]);
  for (const key of keys) await block(key, await markOf(key), "");
  expect(await client.call("MSET", A2, "v", B, "v")).toBe("+OK");
});

test("status and doctor show an import, and warn once it has stopped saving", async () => {
  const shown = async (command: string) => await cli([`127.0.0.1:${node.port}`], command);
  const save = async (key: string, savedMs: number) =>
    block(
      key,
      (await markOf(key)).split(" ")[0]!,
      `read-only:1 ${encodeMark({ state: { savedMs } as CopyState, applied: [] })}`,
    );
  for (const key of keyPerShard(4)) await save(key, Date.now() - 600_000);
  const stopped = /no progress for 10.*other writes are refused.*--detach/s;
  expect((await shown("status")).output).toMatch(stopped);
  expect((await shown("doctor")).output).toMatch(/warning[^\n]*\n[^\n]*no progress for 10/);
  await save(A2, Date.now());
  for (const command of ["status", "doctor"])
    expect((await shown(command)).output).toContain("--follow is running");
  for (const key of keyPerShard(4)) await block(key, "read-only:1", "");
  expect((await shown("status")).output).not.toContain("--follow");
});

test("a user who may not flush cannot set or delete a mark", async () => {
  await block(A, "", "v1");
  await client.call("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@write", "-flushdb");
  using app = await RespClient.connect(node.port);
  expect(await app.call("AUTH", "app", "secret")).toBe("+OK");
  expect(await app.call("IMPORTMARK", B, "SET", "", "v1")).toStartWith("-NOPERM");
  expect(await app.call("IMPORTMARK", A, "SET", "v1", "")).toStartWith("-NOPERM");
  expect([await markOf(A), await markOf(B)]).toEqual(["v1", ""]);
});

test("the commands after a block see the real time", async () => {
  const commands = [
    ["MULTI"],
    ["IMPORTMARK", A, "SET", "", "v1"],
    ["SET", A, "5", "PXAT", PAST],
    ["EXEC"],
    ["INCR", A],
  ];
  expect((await client.pipeline(commands)).at(-1)).toBe(":1");
});

test.each(["FLUSHDB", "FLUSHALL"])("%s deletes the marks, and CLEAR keeps them", async (flush) => {
  await block(B, "", "v1", ["SET", B, "1"]);
  await block(A, "", "v1", ["SET", A, "1"], ["IMPORTMARK", A, "CLEAR"], ["IMPORTMARK", B, "CLEAR"]);
  expect([await client.call("DBSIZE"), await markOf(A), await markOf(B)]).toEqual([":0", "v1", "v1"]);
  await client.call(flush);
  expect([await markOf(A), await markOf(B)]).toEqual(["", ""]);
});

test("a mark stays with its shard in a split", async () => {
  await block(A2, "", "v1");
  await split(node, 1);
  await eventually("the new group serves", async () => (await markOf(A2)) === "v1");
});
