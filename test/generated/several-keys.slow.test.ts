/**
 * Every command on several keys or on a whole database: what it does with keys of different shards, and
 * whether it pins the group.
 */
import { expect, test } from "bun:test";
import { keyPerShard, split } from "../support/server/groups.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { commandPaths } from "./command-paths.ts";
import { COMMAND_SAMPLES } from "./command-samples.ts";
import { contentsOf, createKey, type KeyType } from "./key-types.ts";

const start = serverPerTest();
const SHARDS = 4;
/** Their shards stay together in a cluster of two groups. */
const [A, B] = keyPerShard(SHARDS) as [string, string];
/** Stated independently of the command table. */
const WORKS_ACROSS_GROUPS =
  /^(mget|mset|del|unlink|exists|touch|flushdb|delete|scan(range|prefix)?|keys|dbsize|randomkey)$/;

const CASES = COMMAND_SAMPLES.filter(
  ({ command, keyUses, text }) =>
    command.isScriptable &&
    !text.includes(" DB ") &&
    (keyUses.length > 1 || (keyUses.length === 0 && (command.isRead || command.isWrite))),
).flatMap((sample) =>
  Object.entries(commandPaths(A)).map(([path, commandsFor]) => ({
    name: `${sample.text} (${path})`,
    path,
    type: sample.type,
    hasKeys: sample.keyUses.length > 0,
    pins: path !== "alone" || !WORKS_ACROSS_GROUPS.test(sample.command.name),
    commands: commandsFor(sample.args({ keys: [A, B], prefix: "k", channel: "c" })),
  })),
);

async function run(client: RespClient, commands: readonly (readonly Word[])[], type: KeyType) {
  await client.pipeline([...createKey(type, A, "7"), ...createKey(type, B, "2")]);
  const before = await contentsOf(client, [A, B]);
  const reply = (await client.pipeline(commands)).at(-1)!;
  return { reply, before, values: await contentsOf(client, [A, B]) };
}

test.each([
  ["of the only group", 1],
  ["of one of two groups", 2],
  ["of different groups", SHARDS],
])("two shards %s behave like one shard", async (_name, groups) => {
  using client = await RespClient.connect((await start({}, { shards: SHARDS, groups })).port);
  using reference = await RespClient.connect((await start()).port);
  for (const { name, commands, type } of CASES) {
    const [found, expected] = await Promise.all([
      run(client, commands, type),
      run(reference, commands, type),
    ]);
    expect(found.reply, name).not.toMatch(/^-/m);
    // The order of the shards decides these replies.
    if (/^(scan|randomkey) /.test(name)) expect(found.reply, name).toMatch(new RegExp(`${A}|${B}`));
    else expect(found, name).toEqual(expected);
  }
});

test("steps that can be divided do not pin the group", async () => {
  const node = await start({}, { shards: SHARDS, groups: 1 });
  using client = await RespClient.connect(node.port);
  for (const { commands, pins, type } of CASES) if (!pins) await run(client, commands, type);
  const replies = await client.pipeline([
    ["WATCH", A, B],
    ["UNWATCH"],
    ...[A, B].flatMap((key) =>
      Object.values(commandPaths(key)).flatMap((path) => path(["APPEND", key, "x"])),
    ),
    ["SELECT", "1"],
    ...commandPaths(A).multi(["MSET", A, "1", B, "2"]),
  ]);
  expect(replies.join("\n")).not.toMatch(/^-/m);
  await split(node, 1);
});

test("the other steps pin it", async () => {
  const cases = CASES.filter(
    ({ pins, path, name }) => pins && (path === "alone" || /^(mget|flushdb) /.test(name)),
  );
  const watching = [["WATCH", B], ...commandPaths(A).multi(["GET", A])];
  await Promise.all(
    [...cases, { name: "a watched key", commands: watching, type: "string" as const }].map(
      async ({ name, commands, type }) => {
        const node = await start({}, { shards: SHARDS, groups: 1 });
        using client = await RespClient.connect(node.port);
        await run(client, commands, type);
        expect(await split(node, 1).catch(String), name).toMatch(/pinned/);
      },
    ),
  );
});

test.each([1, SHARDS])(
  "with %d groups, a user needs permission for the keys of every shard",
  async (groups) => {
    const node = await start({}, { shards: SHARDS, groups });
    using admin = await RespClient.connect(node.port);
    using client = await RespClient.connect(node.port);
    await admin.call("MSET", A, "1", B, "2");
    expect(await admin.call("ACL", "SETUSER", "limited", "on", ">password", `~${A}`, "+@all")).toBe("+OK");
    expect(await client.call("AUTH", "limited", "password")).toBe("+OK");
    for (const { name, commands, hasKeys } of CASES) {
      if (hasKeys) expect((await client.pipeline(commands)).join(), name).toMatch(/No permissions/);
    }
    expect(await admin.call("MGET", A, B)).toBe("*2\r\n$1\r\n1\r\n$1\r\n2");
    // A denied step does not pin.
    if (groups === 1) await split(node, 1);
  },
);

test("--redirect moved allows one slot, even with one group", async () => {
  const { port } = await start({}, { shards: SHARDS, groups: 1, redirect: "moved" });
  using client = await RespClient.connect(port);
  for (const { name, commands, hasKeys, path } of CASES) {
    if (hasKeys && path !== "script")
      expect((await client.pipeline(commands)).join(), name).toContain("-CROSSSLOT");
  }
  expect((await client.pipeline([["MULTI"], ["GET", A], ["GET", B], ["EXEC"]]))[3]).toStartWith("-CROSSSLOT");
});
