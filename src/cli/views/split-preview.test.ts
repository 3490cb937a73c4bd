import { afterAll, expect, spyOn, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { connect } from "../../client/client.ts";
import { Repl } from "../repl.ts";
import { splitPreviewReply } from "./split-preview.ts";

const look = { tables: false, colors: false };
const nodes = await startMemoryNodes(3, {
  shards: 2,
  groups: 1,
  allowAnonymous: true,
  secrets: () => ["s".repeat(32)],
});
const address = `127.0.0.1:${nodes[0]!.port}`;
const store = await connect(address);
afterAll(async () => {
  store.close();
  for (const { node } of nodes) await node.stop();
});

async function dryRun(): Promise<string> {
  const lines: string[] = [];
  const print = (text: string) => void lines.push(text);
  const parts = { address, look, connect: async () => store, nowMs: Date.now, print, printError: print };
  await new Repl({ ...parts, ask: undefined }).run("split --dry-run");
  return lines.join("\n");
}

test("an idle cluster shows its data, and that it has no traffic to judge", async () => {
  expect(await dryRun()).toMatch(
    /would have 2 groups\n\n.*\nn1 +100(\.0)?% .* 100(\.0)?% [\s\S]*no command has used a key/,
  );
});

test("the commands of all nodes count, if their step or pipeline would span groups", async () => {
  for (const { server } of nodes) spyOn(server.sampler, "isDue").mockReturnValue(true);
  using first = await RespClient.connect(nodes[0]!.port);
  using third = await RespClient.connect(nodes[2]!.port);
  const [a, b] = keyPerShard(2, "cart:") as [string, string];
  for (let i = 0; i < 3; i++) {
    await first.call("MSET", a, "1", b, "1");
    for (const line of ["MULTI", `INCR ${a}`, `INCR ${b}`, `INCR ${a}`, "EXEC"])
      await third.call(...line.split(" "));
    await third.pipeline(
      [a, b].flatMap((key) => [
        ["INCR", key],
        ["INCR", key],
      ]),
    );
    await first.call("MSET", `{${a}}1`, "1", `{${a}}2`, "1");
    await first.call("SET", b, "1");
  }
  await first.call("SELECT", "1");
  await first.call("MSET", a, "1", b, "1");
  const { traffic, missing } = await store.previewSplit(1);
  expect(missing).toEqual([]);
  expect(traffic).toEqual({
    commands: 31,
    spanning: 18,
    kinds: [
      { name: "MULTI", commands: 9 },
      { name: "pipeline", commands: 6 },
      { name: "MSET", commands: 3 },
    ],
    prefixes: [{ keyspace: "default", prefix: "cart:", commands: 18 }],
  });
  expect(await dryRun()).toMatch(
    /58(\.1)?% of about 31 commands.*\n.* MULTI \(50(\.0)?%\), pipeline.*\n.*"?cart:"? \(100%\)$/,
  );
  expect((await store.topology()).groups).toHaveLength(1);
});

test("a user sees only the prefixes whose keys they may list, and needs the permission for a split", async () => {
  using admin = await RespClient.connect(nodes[0]!.port);
  await admin.call("ACL", "SETUSER", "ops", "on", ">secret", "~other:*", "+@all");
  await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@read");
  const as = (user: string) => connect({ addresses: [address], user, password: "secret" });
  using ops = await as("ops");
  using app = await as("app");
  const { traffic } = await eventually("all nodes know the user", async () => {
    const preview = await ops.previewSplit(1);
    return preview.missing.length === 0 && preview;
  });
  expect([traffic.spanning, traffic.prefixes]).toEqual([18, []]);
  expect(await app.previewSplit(1).catch((error) => error.code)).toBe("DENIED");
});

test("a prefix stays text, and a silent node is named", async () => {
  await nodes.pop()!.node.stop();
  const preview = await store.previewSplit(1);
  const prefixes = [{ keyspace: "default", prefix: "\x1b[2J", commands: 1 }];
  const text = splitPreviewReply({ ...preview, traffic: { ...preview.traffic, prefixes } }).text(look);
  expect(text).not.toContain("\x1b");
  expect(text).toContain("the commands of n3 are missing");
});
