import { expect, spyOn, test } from "bun:test";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { connectTo, type TextClient } from "../../../test/support/server/text-client.ts";
import { systemClock } from "../../env/system-clock.ts";
import { TransactionWrites } from "../../replica/write/transaction-writes.ts";

const start = serverPerTest();

const tracked = async (redis: TextClient, key = "s"): Promise<string | undefined> =>
  /pids-tracked (\d+) iids-tracked (\d+)/
    .exec(await redis(`XINFO STREAM ${key}`))
    ?.slice(1)
    .join();

async function dump(redis: TextClient, key: string): Promise<Buffer> {
  return Buffer.from((await redis.client.call("DUMP", key)).replace(/^.*\r\n/, ""), "latin1");
}

/** A node whose wall clock moves only when the test changes `time.ms`. */
async function startWithTime() {
  const time = { ms: Date.now() };
  const clock = systemClock();
  spyOn(clock, "wallMs").mockImplementation(() => time.ms);
  return { time, redis: await connectTo((await start({}, { clock })).port) };
}

test("a record expires after its duration, and not before", async () => {
  const { time, redis } = await startWithTime();
  const id = await redis("XADD s IDMP p 1 * f v");
  time.ms += 99_999;
  expect([await redis("XADD s IDMP p 1 * f v"), await tracked(redis)]).toEqual([id, "1,1"]);
  time.ms += 1;
  expect(await redis("XADD s * f v", "XINFO STREAM s PRODUCERS ")).toBe("");
  expect(await tracked(redis)).toBe("0,0");
  const next = await redis("XADD s IDMP p 1 * f v");
  expect([await redis("XLEN s"), await redis("XINFO STREAM s PRODUCERS ")]).toEqual(["3", `p 1 ${next}`]);
});

test.each([
  ["new producers", (n: number) => `p${n} 1`],
  ["one producer", (n: number) => `p ${n}`],
])("the records of %s take bounded space", async (_name, names) => {
  const { time, redis } = await startWithTime();
  const sizes: number[] = [];
  for (let round = 0; round < 20; round++) {
    const adds = Array.from(
      { length: 300 },
      (_, i) => `XADD s MAXLEN 0 IDMP ${names(300 * round + i)} * f v`,
    );
    sizes.push(Number(await redis(...adds, "MEMORY USAGE s")));
    time.ms += 100_000;
  }
  expect(sizes.at(-1)).toBeLessThan(3 * sizes[0]!);
});

test("a steady producer removes the records of those that have stopped", async () => {
  const { time, redis } = await startWithTime();
  const add = (names: string): string => `XADD s MAXLEN 0 IDMP ${names} * f v`;
  const before = await redis(
    ...Array.from({ length: 50 }, (_, i) => add(`${"p".repeat(4000)}${i} 1`)),
    "MEMORY USAGE s",
  );
  time.ms += 100_000;
  const after = await redis(...Array.from({ length: 500 }, (_, i) => add(`q ${i}`)), "MEMORY USAGE s");
  expect(Number(after)).toBeLessThan(Number(before) / 8);
});

test("records move to another group, and survive DUMP and RESTORE", async () => {
  const redis = await connectTo((await start({}, { shards: 2, groups: 2 })).port);
  const [a, b] = keyPerShard(2) as [string, string];
  const id = await redis(`XADD ${a} MAXLEN 0 IDMPAUTO p * f v`);
  const info = await redis(
    `XGROUP CREATE ${a} g 0`,
    `XGROUP CREATECONSUMER ${a} g c`,
    `XINFO STREAM ${a} FULL`,
  );
  await redis.client.call("RESTORE", "restored", "0", await dump(redis, a));
  expect(await redis("XINFO STREAM restored FULL")).toBe(info);
  await redis(`COPY ${a} ${b}`, `DEL ${a}`, `RENAME ${b} ${a}`);
  for (const key of [a, "restored"]) expect(await redis(`XADD ${key} IDMPAUTO p * f v`)).toBe(id);
});

test("the next leader and a restarted node recognize a duplicate", async () => {
  const nodes = await startMemoryNodes(3, { server: { stopMsMax: 200 } });
  try {
    const first = await connectTo(nodes[0]!.port);
    const id = await first("XADD s IDMP p 1 * f v");
    const port = Number((await first("SENTINEL get-master-addr-by-name any")).split(" ")[1]);
    await nodes
      .splice(
        nodes.findIndex((node) => node.port === port),
        1,
      )[0]!
      .node.stop();
    expect(await (await connectTo(nodes[0]!.port))("XADD s IDMP p 1 * f v")).toBe(id);
  } finally {
    await Promise.all(nodes.map(({ node }) => node.stop()));
  }
  const [single] = await startMemoryNodes(1, { server: { stopMsMax: 200 } });
  const id = await (await connectTo(single!.port))("XADD s IDMP p 1 * f v");
  await single!.node.stop();
  expect(await (await connectTo((await start({}, { fs: single!.fs })).port))("XADD s IDMP p 1 * f v")).toBe(
    id,
  );
});

test("FORCE records a deleted entry, and replaces a record", async () => {
  const redis = await connectTo((await start()).port);
  await redis("XADD s IDMP p 1 * f v", "XIDMPRECORD s p 1 9000000000000-7 FORCE");
  expect([await redis("XADD s IDMP p 1 * f v"), await tracked(redis)]).toEqual(["9000000000000-7", "1,1"]);
});

test("no new format is stored while a node of the previous release is a member", async () => {
  const redis = await connectTo((await start()).port);
  await redis("XADD other IDMP p 1 * f v", "XADD s 1-1 f v", "XGROUP CREATE s g 0");
  const [withRecords, before] = [await dump(redis, "other"), await dump(redis, "s")];
  const { begin } = TransactionWrites.prototype;
  using begins = spyOn(TransactionWrites.prototype, "begin");
  begins.mockImplementation(function (this: TransactionWrites, revision, policy) {
    begin.call(this, revision, { ...policy, hasLevel10: () => false });
  });
  for (const words of [
    "XADD s IDMP p 1 * f v".split(" "),
    "XCFGSET s IDMP-MAXSIZE 5".split(" "),
    "XIDMPRECORD s p 1 1-1".split(" "),
    "XREADGROUP GROUP g c CLAIM 5 STREAMS s >".split(" "),
    ["RESTORE", "s", "0", withRecords, "REPLACE"],
  ])
    for (const command of [words, ["EVAL", "return redis.pcall(unpack(ARGV))", "0", ...words]])
      expect(await redis.client.call(...command)).toContain("needs Flotilla 0.10.0 on all nodes");
  expect(await dump(redis, "s")).toEqual(before);
  expect(await redis("XADD s 2-0 f v")).toBe("2-0");
});
