/**
 * Every command on several keys or on a whole database: what it does with keys of different shards.
 */
import { expect, test } from "bun:test";
import { keyPerShard } from "../support/server/groups.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { commandPaths } from "./command-paths.ts";
import { COMMAND_SAMPLES } from "./command-samples.ts";
import { contentsOf, createKey, type KeyType } from "./key-types.ts";

const start = serverPerTest();
const SHARDS = 4;
/** Their shards stay together in a cluster of two groups. */
const [A, B] = keyPerShard(SHARDS) as [string, string];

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
    commands: [
      ...(sample.command.name === "ts.deleterule"
        ? [["TS.CREATERULE", A, B, "AGGREGATION", "sum", "10"]]
        : []),
      ...commandsFor(sample.args({ keys: [A, B], prefix: "k", channel: "c" })),
    ],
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
