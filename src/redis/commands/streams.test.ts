import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { additions, block, connectTo, type TextClient } from "../../../test/support/server/text-client.ts";
import { Cursor } from "../../data/tree/cursor.ts";
import { Path } from "../../data/tree/path.ts";
import { seededRandom } from "../../lib/prng.ts";

const SEED = testSeed(import.meta.file);
const start = serverPerTest();

const connect = async (port?: number): Promise<TextClient> => connectTo(port ?? (await start()).port);

test("an automatic id has the current time, and follows a greater last id", async () => {
  const redis = await connect();
  const before = Date.now();
  const [ms, sequence] = (await redis("XADD s * f v")).split("-").map(Number);
  expect([ms! >= before, ms! <= Date.now(), sequence]).toEqual([true, true, 0]);
  expect(await redis("XADD s 9007199254740993-255 f v", "XADD s * f v")).toBe("9007199254740993-256");
  expect(await redis("XSETID s 9007199254740993-18446744073709551615", "XADD s * f v")).toBe(
    "9007199254740994-0",
  );
});

test("approximate trimming removes whole batches, which are smaller for large entries", async () => {
  const redis = await connect();
  expect(await redis(...additions(450), "XTRIM s MAXLEN ~ 351")).toBe("0");
  expect(await redis("XTRIM s MAXLEN 420", "XTRIM s MAXLEN ~ 300")).toBe("70");
  expect(await redis("XTRIM s MAXLEN ~ 0 LIMIT 150")).toBe("100");
  expect(await redis("XTRIM s MINID ~ 1-399")).toBe("100");
  expect(await redis("XADD s MAXLEN ~ 0 2-0 f v", "XLEN s")).toBe("0");
  expect(await redis("TYPE s")).toBe("stream");
  expect(await redis("DEL s", ...additions(10, "v".repeat(9000)), "XTRIM s MAXLEN ~ 3")).toBe("7");
});

test("only entries that have been idle long enough are listed and claimed", async () => {
  const redis = await connect();
  await redis(...additions(3), "XGROUP CREATE s g 0", "XREADGROUP GROUP g a STREAMS s >");
  await redis("XCLAIM s g a 0 1-1 IDLE 500000", `XCLAIM s g a 0 1-2 TIME ${Date.now() - 200_000}`);
  expect(await redis("XPENDING s g IDLE 100000 - + 9")).toMatch(/^1-1 a 5\d{5} 2 1-2 a 2\d{5} 2$/);
  expect(await redis("XCLAIM s g b 300000 1-0 1-1 1-2 JUSTID")).toBe("1-1");
  expect(await redis("XAUTOCLAIM s g c 100000 -")).toBe("0-0 1-2 f v");
  expect(await redis("XPENDING s g IDLE 100000 - + 9")).toBe("");
});

test("a consumer that finds nothing is seen once a second, and does not become active", async () => {
  const redis = await connect();
  const poll = () => redis("XREADGROUP GROUP g a STREAMS s >", "XINFO STREAM s FULL");
  await redis("XGROUP CREATE s g $ MKSTREAM");
  const seenMs = (info: string) => Number(/seen-time (\d+) active-time -1/.exec(info)![1]);
  const first = seenMs(await poll());
  const second = await eventually("it is seen again", async () => seenMs(await poll()) - first || false, {
    deadlineMs: 4000,
  });
  expect(second).toBeGreaterThanOrEqual(1000);
  await redis(...additions(1));
  expect(await poll()).toMatch(/seen-time (\d+) active-time \1/);
});

test("a backlog beyond the size of a transaction is delivered in parts", async () => {
  const redis = await connect();
  for (const line of additions(14, "v".repeat(2 ** 20))) await redis(line);
  await redis("XGROUP CREATE s g 0");
  const ids: string[] = [];
  for (let reply = ""; reply !== "nil"; reply = await redis("XREADGROUP GROUP g a STREAMS s >"))
    ids.push(...(reply.match(/1-\d+/g) ?? []));
  expect(ids.length).toBe(14);
  expect(await redis("XGROUP DELCONSUMER s g a")).toBe("14");
});

test("input beyond the limits is refused", async () => {
  const redis = await connect();
  const half = "v".repeat(2 ** 22);
  expect(await redis(`XADD s * a ${half} b ${half}`)).toStartWith("-ERR the entry has");
  expect(await redis("XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 9007199254740992")).toContain("out of range");
  expect(await redis("XREADGROUP NOACK GROUP g streams STREAMS s >")).toContain("must be the first option");
  expect(await redis("EXISTS s")).toBe("0");
});

test("ACKED trims around pending and unread entries, and DELREF also removes them from the groups", async () => {
  const redis = await connect();
  await redis(...additions(5000), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 4000 STREAMS s >");
  const done = Array.from({ length: 4000 }, (_, i) => `1-${i}`).filter((_, i) => i % 1000 !== 7);
  expect(await redis(`XACK s g ${done.join(" ")}`, "XTRIM s MAXLEN ~ 0 LIMIT 250 ACKED")).toBe("200");
  expect(await redis("XTRIM s MAXLEN 0 ACKED", "XRANGE s - + COUNT 5")).toBe(
    ["7", "1007", "2007", "3007", "4000"].map((n) => `1-${n} f v`).join(" "),
  );
  expect(await redis("XTRIM s MINID 1-2008 DELREF", "XPENDING s g")).toBe("1 1-3007 1-3007 c 1");
});

const idsBelow = (count: number): string[] => Array.from({ length: count }, (_, i) => `1-${i}`);
const groupsAt = (id: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `XGROUP CREATE s g${i} ${id}`);

/** Counts the searches of trees and the steps of cursors. */
async function workOf(redis: TextClient, line: string) {
  using byKey = spyOn(Path, "toKey");
  using byRank = spyOn(Path, "toRank");
  using next = spyOn(Cursor.prototype, "next");
  const reply = await redis(line);
  return {
    reply,
    searches: byKey.mock.calls.length + byRank.mock.calls.length,
    steps: next.mock.calls.length,
  };
}

test("trimming with ACKED does not search for each pending entry", async () => {
  const redis = await connect();
  await redis(...additions(10_000), "XGROUP CREATE s stalled 0", "XREADGROUP GROUP stalled c STREAMS s >");
  await redis(...groupsAt("$", 10), "XACK s stalled 1-9000");
  const skipped = await workOf(redis, "XTRIM s ACKED MAXLEN ~ 10 LIMIT 100");
  expect(skipped.reply).toBe("1");
  expect(skipped.searches + skipped.steps).toBeLessThan(2000);
  await redis("XDEL s 1-9999");
  const merged = await workOf(redis, "XTRIM s ACKED MAXLEN ~ 10 LIMIT 100");
  expect(merged.reply).toBe("0");
  expect(merged.searches).toBeLessThan(100);
  expect(merged.steps).toBeLessThan(21_000);
});

test("ACKED trims exactly the entries between long runs of pending and deleted ones", async () => {
  const random = seededRandom(SEED);
  const redis = await connect();
  const ids = idsBelow(1000);
  for (let round = 0; round < 20; round++) {
    await redis("DEL s", ...additions(ids.length), ...groupsAt("0", 2));
    const pending = new Set<string>();
    for (const [group, oneIn] of [
      ["g0", 50],
      ["g1", 1 + random.below(2)],
    ] as const) {
      const done = new Set(ids.filter(() => random.below(oneIn) === 0));
      await redis(
        `XREADGROUP GROUP ${group} c STREAMS s >`,
        `XACK s ${group} 0-1 ${[...done].join(" ")}`.trim(),
      );
      for (const id of ids) if (!done.has(id)) pending.add(id);
    }
    const deleted = ids.slice(0, random.below(ids.length)).filter(() => random.below(50) === 0);
    const entries = ids.filter((id) => !deleted.includes(id));
    const excess = 1 + random.below(25);
    const removed = entries.filter((id) => !pending.has(id)).slice(0, excess);
    await redis(`XDEL s 0-1 ${deleted.join(" ")}`.trim(), `XTRIM s ACKED MAXLEN ${entries.length - excess}`);
    expect((await redis("XRANGE s - +")).match(/1-\d+/g)).toEqual(
      entries.filter((id) => !removed.includes(id)) as never,
    );
  }
});

test.each([
  ["XDELEX s ACKED", "2"],
  ["XDELEX s DELREF", "1"],
  ["XACKDEL s all ACKED", "2"],
  ["XACKDEL s all DELREF", "1"],
])("%s does not search each group for each id", async (command, first) => {
  const redis = await connect();
  await redis(...additions(500), ...groupsAt("0", 100));
  for (let i = 0; i < 100; i++)
    await redis(`XREADGROUP GROUP g${i} c COUNT 1 STREAMS s >`, `XGROUP SETID s g${i} $`);
  await redis("XGROUP CREATE s all 0", "XREADGROUP GROUP all c STREAMS s >");
  if (command.startsWith("XDELEX")) await redis("XGROUP DESTROY s all");
  const { reply, searches } = await workOf(redis, `${command} IDS 500 ${idsBelow(500).join(" ")}`);
  expect(reply).toBe(first + " 1".repeat(499));
  expect(searches).toBeLessThan(5000);
});

test.each([
  ["XDELEX s ACKED IDS 2 1-0 1-9", "2 2"],
  ["XTRIM s ACKED MAXLEN 0", "0"],
])("%s looks at no further group once one keeps the entries", async (line, expected) => {
  const redis = await connect();
  await redis(...additions(10), ...groupsAt("0", 100));
  const { reply, searches, steps } = await workOf(redis, line);
  expect(reply).toBe(expected);
  expect(searches + steps).toBeLessThan(30);
});

test("an entry that XNACK has released can be claimed at once", async () => {
  const redis = await connect();
  await redis(...additions(2), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >");
  expect(await redis("XNACK s g FATAL IDS 1 1-1", "XAUTOCLAIM s g d 3600000 0 JUSTID")).toBe("0-0 1-1");
  expect(await redis("XPENDING s g - + 1 d")).toEndWith(` ${Number.MAX_SAFE_INTEGER}`);
});

test("the entries that XNACK has released count for no consumer", async () => {
  const redis = await connect();
  await redis(...additions(3), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS s >");
  expect(await redis("XNACK s g FAIL IDS 1 1-1", "XPENDING s g")).toBe("2 1-0 1-1 c 1");
  expect(await redis("XREADGROUP GROUP g  STREAMS s >", "XPENDING s g")).toBe("3 1-0 1-2  1 c 1");
  expect(await redis("XINFO STREAM s FULL")).toContain("pel-count 3 nacked-count 1 ");
});

test("deleting the consumer with the empty name keeps the entries that XNACK has released", async () => {
  const redis = await connect();
  await redis(...additions(3), "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS s >");
  await redis("XREADGROUP GROUP g  STREAMS s >", "XNACK s g FAIL IDS 1 1-1");
  expect(await redis("XGROUP DELCONSUMER s g ")).toBe("1");
  expect(await redis("XAUTOCLAIM s g d 0 0 JUSTID")).toBe("0-0 1-0 1-1");
  expect(await redis("XGROUP DELCONSUMER s g ", "XGROUP CREATECONSUMER s g ")).toBe("1");
});

test("all readers get an entry after `$`, but only one consumer of each group", async () => {
  const redis = await connect();
  await redis("XADD s 1 f old", "XGROUP CREATE s g $", "XGROUP CREATE s h $");
  const waiters = [];
  for (const reader of ["XREAD", "XREAD"])
    waiters.push(await block(redis, `${reader} BLOCK 0 STREAMS t s $ $`));
  for (const name of ["g a", "h a", "g b", "g c"])
    waiters.push(await block(redis, `XREADGROUP GROUP ${name} BLOCK 0 STREAMS s >`));
  const replies = waiters.map(({ reply }) => reply);
  await redis("SET t text", "XADD s 2 f new");
  expect(await Promise.all(replies.slice(0, 4))).toEqual(Array(4).fill("s 2-0 f new"));
  await redis("XADD s 3 f newer");
  expect(await replies[4]).toBe("s 3-0 f newer");
  await redis("XGROUP DESTROY s g");
  expect(await replies[5]).toStartWith("-NOGROUP");
});

test("commands report the keyspace events of Redis", async () => {
  const redis = await connect();
  const { client: listener } = await connect(redis.port);
  await listener.call("SUBSCRIBE", "__keyspace@0__:s");
  const steps = [
    ["XGROUP CREATE s g 0 MKSTREAM", "xgroup-create"],
    ["XADD s MAXLEN 1 1 f v", "xadd"],
    ["XADD s MAXLEN 1 2 f v", "xadd", "xtrim"],
    ["XREADGROUP GROUP g a STREAMS s >", "xgroup-createconsumer"],
    ["XCLAIM s g b 0 2", "xgroup-createconsumer"],
    ["XAUTOCLAIM s g a 0 -"],
    ["XACK s g 2"],
    ["XGROUP CREATECONSUMER s g c", "xgroup-createconsumer"],
    ["XGROUP DELCONSUMER s g c", "xgroup-delconsumer"],
    ["XGROUP DELCONSUMER s g c"],
    ["XGROUP SETID s g 0", "xgroup-setid"],
    ["XGROUP DESTROY s g", "xgroup-destroy"],
    ["XDEL s 1"],
    ["XDEL s 2", "xdel"],
    ["XTRIM s MAXLEN 0"],
    ["XADD s 3 f v", "xadd"],
    ["XTRIM s MAXLEN 0", "xtrim"],
    ["XSETID s 4", "xsetid"],
  ];
  for (const [line, ...events] of steps) {
    await redis(line!);
    for (const event of events) expect(await listener.next(), line).toEndWith(`\n${event}`);
  }
});

test("long entries of many streams, or of many claims, are delivered in several calls", async () => {
  const redis = await connect();
  const keys = ["a", "b", "c", "d"];
  const value = "v".repeat(3_200_000);
  const entriesIn = (reply: string): number => reply.split(" f v").length - 1;
  for (const key of keys) await redis(`XGROUP CREATE ${key} g 0 MKSTREAM`, `XADD ${key} 1-0 f ${value}`);
  const read = `XREADGROUP GROUP g first STREAMS ${keys.join(" ")} > > > >`;
  expect([entriesIn(await redis(read)), entriesIn(await redis(read))]).toEqual([3, 1]);
  for (const id of [2, 3, 4])
    await redis(`XADD a ${id}-0 f ${value}`, "XREADGROUP GROUP g first STREAMS a >");
  const claimed = await redis("XAUTOCLAIM a g second 0 -");
  expect([claimed.slice(0, 3), entriesIn(claimed)]).toEqual(["2-0", 1]);
});

test("XREAD with + waits while its streams are empty, and then returns the last entry", async () => {
  const redis = await connect((await start({}, { shards: 64, groups: 8 })).port);
  await redis("XADD a 5-0 f deleted", "XDEL a 5-0");
  const { reply } = await block(redis, "XREAD BLOCK 0 STREAMS a b + +");
  await redis("MULTI", "XADD b 1-0 f first", "XADD b 2-0 f last", "EXEC");
  expect(await reply).toBe("b 2-0 f last");
});
