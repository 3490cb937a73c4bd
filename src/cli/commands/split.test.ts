/** The tests follow one cluster from a single group to four. */
import { afterAll, expect, test } from "bun:test";
import { onePerGroup, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { connect } from "../../client/client.ts";
import { Repl } from "../repl.ts";
import { ringReply } from "../views/ring.ts";
import { statusReply } from "../views/status.ts";
import { doctorReply } from "./doctor.ts";

const look = { tables: false, colors: false };
const nodes = await startMemoryNodes(3, { shards: 64, groups: 1 });
const address = `127.0.0.1:${nodes[0]!.port}`;
const store = await connect(address);
const redis = new Bun.RedisClient(`redis://${address}`);
afterAll(async () => {
  redis.close();
  store.close();
  for (const { node } of nodes) await node.stop();
});

/** Runs a line at a prompt. `answer` replies to every question; without it there is no terminal. */
async function run(line: string, answer?: string): Promise<string> {
  const lines: string[] = [];
  const print = (text: string): void => void lines.push(text);
  const ask = (question: string): Promise<string> => {
    print(question);
    return Promise.resolve(answer!);
  };
  const parts = {
    address,
    look,
    connect: () => Promise.resolve(store),
    nowMs: Date.now,
    print,
    printError: print,
  };
  await new Repl({ ...parts, ask: answer === undefined ? undefined : ask }).run(line);
  return lines.join("\n");
}

function shows(line: string, pattern: RegExp): Promise<boolean> {
  return eventually(`${line} to show ${pattern}`, async () => pattern.test(await run(line)));
}

/** Waits until all nodes report these groups. */
async function expectGroups(labels: string): Promise<void> {
  for (const { port } of nodes) {
    await eventually(`the groups ${labels}`, async () => {
      const { shards } = await store.status({ address: `127.0.0.1:${port}` });
      return onePerGroup(shards).map(shardsLabel).join(" ") === labels;
    });
  }
}

test("text shows a group once, and JSON has a row per shard", async () => {
  await shows("status", /all 3 replicas work/);
  const text = await run("status");
  expect(text).toContain("groups: 1, so every atomic step takes one commit");
  expect(text).toMatch(/ 1 \(100%\)/);
  expect(text).toMatch(/\nshards +leader.*\n +0-63 +n\d.*$/);
  expect(await run("info")).toMatch(/\nsystem .*\n +0-63 .*$/);
  expect(await run("ring")).toMatch(/^64 shards of 256 slots in 1 Raft group\n.* 0-63 +0-16383 /s);
  expect(await run("explain a")).toContain("60 of 64, in the Raft group of shards 0-63");
  expect(await run("log 5")).toStartWith("shards 0-63 on n");
  expect(await run("members")).toStartWith("2 groups with a leader");
  expect(await redis.send("STATUS", [])).toMatch(/groups: 1, .*\nshards [^\n]*\n0-63 [^\n]*\n$/s);
  expect(await redis.send("INFO", ["replication"])).toMatch(/shards_held:64\r.*groups_held:1\r/s);
  const rows = Array.from({ length: 64 }, (_, shard) => ({ shard, group: { first: 0, end: 64 } }));
  expect((await store.status()).shards).toMatchObject(rows);
  expect((await store.status({ scope: "node" })).shards).toMatchObject([{ shard: -1 }, ...rows]);
  expect(await store.groupLog({ shard: 5 })).toMatchObject(rows[5]!);
});

test.each([
  ["split 5", "is not a range of several shards"],
  ["split 9-3", "is not a range of several shards"],
  ["split 0-31", "shards 0-31 are not one group"],
  ["split 0-64", "only the shards 0-63"],
  ["split --at 64", "only the shards 0-63"],
  ["split --at 0", "at least 1"],
  ["split 0-63 --at 8", "exclude each other"],
])("%s is refused", async (line, reason) => {
  expect(await run(line)).toContain(reason);
});

test("auto-split cannot be turned on, because the number of groups is fixed", async () => {
  expect(await run("auto-split on")).toContain("would have no effect");
});

test("leaving one group needs a confirmation", async () => {
  await run("mput a 1 b 2 --atomic");
  expect(await run("split", "n")).toMatch(/cannot be undone.*\nContinue\? .*\nnothing was changed$/);
  await expectGroups("0-63");
  expect(await run("split", "y")).toEndWith("split shards 0-63 into shards 0-31 and shards 32-63");
  await expectGroups("0-31 32-63");
});

test("later splits ask nothing, and repeating a command does not split again", async () => {
  expect(await run("split 32-63", "n")).toBe("split shards 32-63 into shards 32-47 and shards 48-63");
  expect(await run("split --at 1", "n")).toBe("split shards 0-31 into shard 0 and shards 1-31");
  await expectGroups("0 1-31 32-47 48-63");
  for (const line of ["split", "split 32-63", "split --at 1"])
    expect(await run(line)).toStartWith("already split");
  expect(await run("status")).toContain(
    "groups: 4, so atomic steps are fastest on keys with the same {hash tag}",
  );
});

test("split without arguments says how to split further", async () => {
  expect(await run("split")).toBe(
    "already split into 4 groups; to split further, name one, such as: split 1-31",
  );
});

test("commands accept a group as status shows it", async () => {
  await shows("log 32-47", /^shards 32-47 on n/);
  await shows("transfer-leader n2 32-47", /^OK$/);
  await shows("status", /32-47 +n2 /);
});

test.each(["log 32-63", "log 64-70", "transfer-leader n2 32-40", "member demote n2 0-63"])(
  "%s is refused, because those shards are not one group",
  async (line) => expect(await run(line)).toContain("are not one group"),
);

test("ring lists the groups even if there are too many for status", async () => {
  const groups = Array.from({ length: 32 }, (_, index) => shardId(index * 2));
  expect(ringReply({ ...(await store.topology()), groups }).text(look)).toMatch(/62-63 +15872-16383/);
});

test("an atomic write takes keys of several groups", async () => {
  await run("mput a 1 b 2 --atomic");
  expect([await store.getText("a"), await store.getText("b")]).toEqual(["1", "2"]);
});

test("status and doctor warn if a snapshot of the largest group would not fit", async () => {
  const measured = await store.status();
  const withFree = (freeKiB: number): ClusterStatus => ({
    ...measured,
    nodes: measured.nodes.map((node) => {
      const disk = { freeBytes: freeKiB * 1024, totalBytes: 100 * 1024 };
      const storage = { ...node.status!.storage, tableBytes: 64 * 1024, memtableBytes: 0, disk };
      return { ...node, status: { ...node.status!, storage } };
    }),
  });
  for (const reply of [statusReply, (status: ClusterStatus) => doctorReply(status, 0)]) {
    expect(reply(withFree(31)).text(look)).not.toContain("no room");
    expect(reply(withFree(30)).text(look)).toContain(
      "n2: no room for a snapshot of shards 1-31 (about 31.0 KiB, 30.0 KiB free)",
    );
  }
});

test("a stopped node counts once per group, and prevents a split", async () => {
  await nodes.pop()!.node.stop();
  await shows("status", /4 of 12 replicas missing/);
  await shows("doctor", /4 of 12 replicas missing/);
  expect(await run("split 32-47")).toBe("a split needs all replicas of the group; start or replace n3");
});
