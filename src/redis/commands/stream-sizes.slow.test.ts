/** What depends on the size of a stream's entries: approximate trimming, and the length of a reply. */
import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { systemClock } from "../../env/system-clock.ts";
import { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";

const start = serverPerTest();
const entriesIn = (reply: string): number => reply.match(/\r\n\d+-\d+\r\n/g)?.length ?? 0;

/** Adds entries with the given options of XADD, and returns the length after each. */
async function lengthsAfterAdding(
  client: RespClient,
  count: number,
  options: string,
  bytes: number,
): Promise<number[]> {
  const add = ["XADD", "s", ...options.split(" "), "f", "v".repeat(bytes)];
  const replies = await client.pipeline(Array.from({ length: count }, () => [add, ["XLEN", "s"]]).flat());
  return replies.filter((reply) => reply.startsWith(":")).map((reply) => Number(reply.slice(1)));
}

// The last column is the greatest length that the stream reaches in Redis 7.2.
test.each([
  ["MAXLEN ~ 5 LIMIT 50 *", 100, 40],
  ["MAXLEN ~ 5 LIMIT 4 *", 1000, 8],
  ["MAXLEN ~ 30 *", 80, 73],
  ["MAXLEN ~ 30 *", 5, 129],
])("%s keeps a stream of %d-byte values about as short as Redis does", async (options, bytes, longest) => {
  using client = await RespClient.connect((await start()).port);
  const lengths = await lengthsAfterAdding(client, 500, options, bytes);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(longest + 2 + longest / 10);
});

test.each([1, 8])("a stream of %d-byte values loses 100 entries at a time, as in Redis", async (bytes) => {
  using client = await RespClient.connect((await start()).port);
  const lengths = await lengthsAfterAdding(client, 400, "MAXLEN ~ 5 *", bytes);
  expect([Math.max(...lengths), lengths.at(-1)]).toEqual([104, 100]);
});

test("LIMIT trims a stream whose small pending entries make its average item short", async () => {
  using client = await RespClient.connect((await start()).port);
  await lengthsAfterAdding(client, 2000, "*", 1);
  await client.call("XGROUP", "CREATE", "s", "g", "0");
  await client.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">");
  await client.call("XTRIM", "s", "MAXLEN", "0");
  expect(
    Math.max(...(await lengthsAfterAdding(client, 200, "MAXLEN ~ 5 LIMIT 5 *", 1000))),
  ).toBeLessThanOrEqual(12);
});

test.each([0, 1])(
  "XREADGROUP returns COUNT entries of one stream beside 300 with %d entries",
  async (others) => {
    using client = await RespClient.connect((await start()).port);
    const keys = ["s", ...Array.from({ length: 300 }, (_, i) => `{s}${i}`)];
    await client.pipeline(keys.map((key) => ["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"]));
    await lengthsAfterAdding(client, 100, "*", 1000);
    if (others > 0) await client.pipeline(keys.slice(1).map((key) => ["XADD", key, "*", "f", "v"]));
    const read = [
      "XREADGROUP",
      "GROUP",
      "g",
      "c",
      "COUNT",
      "100",
      "STREAMS",
      ...keys,
      ...keys.map(() => ">"),
    ];
    expect(entriesIn(await client.call(...read))).toBe(100 + 300 * others);
  },
);

test("a stream that fills the reply of XREADGROUP does not starve the next one", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const key of ["s", "{s}next"]) await client.call("XGROUP", "CREATE", key, "g", "0", "MKSTREAM");
  await lengthsAfterAdding(client, 130, "*", 100_000);
  await client.pipeline(Array(100).fill(["XADD", "{s}next", "*", "f", "v"]));
  const reply = await client.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "{s}next", ">", ">");
  expect(reply.split("{s}next").map(entriesIn)).toEqual([21, 100]);
});

test.each([
  [1000, 5000],
  [500, 10_000],
  [2, 3_000_000],
])("a consumer reads, rereads and claims %d entries of %d bytes in one call each", async (count, bytes) => {
  using client = await RespClient.connect((await start()).port);
  await lengthsAfterAdding(client, count + 1, "1-*", bytes);
  await client.call("XGROUP", "CREATE", "s", "g", "0");
  for (const line of [
    `XREADGROUP GROUP g c COUNT ${count} STREAMS s >`,
    `XREADGROUP GROUP g c COUNT ${count} STREAMS s 0`,
    `XAUTOCLAIM s g d 0 - COUNT ${count}`,
  ])
    expect([...(await client.call(...line.split(" "))).match(/^1-\d+/gm)!]).toEqual(
      Array.from({ length: count }, (_, at) => `1-${at}`),
    );
});

test("several reads of a long backlog fit into one transaction", async () => {
  using client = await RespClient.connect((await start()).port);
  await lengthsAfterAdding(client, 100, "*", 100_000);
  const reads = ["g", "h"].flatMap((group) => [
    ["XGROUP", "CREATE", "s", group, "0"],
    ["XREADGROUP", "GROUP", group, "c", "COUNT", "100", "STREAMS", "s", ">"],
  ]);
  expect(entriesIn((await client.pipeline([["MULTI"], ...reads, ["EXEC"]])).at(-1)!)).toBe(42);
});

test("beyond 2 MiB, the number of entries limits the work of XREADGROUP", async () => {
  using client = await RespClient.connect((await start()).port);
  await lengthsAfterAdding(client, 3000, "*", 1000);
  await client.call("XGROUP", "CREATE", "s", "g", "0");
  expect(entriesIn(await client.call(..."XREADGROUP GROUP g c COUNT 3000 STREAMS s >".split(" ")))).toBe(
    2801,
  );
});

test.each([
  ["XREADGROUP GROUP g c COUNT 40 STREAMS key 0", 1],
  ["XREADGROUP GROUP g c COUNT 40 STREAMS key 0", 2],
  ["XAUTOCLAIM key g c 0 - COUNT 40", 1],
])("of two concurrent calls of %s in %d groups, one exceeds 2 MiB", async (line, groups) => {
  const clock = systemClock();
  const { port, handler } = await start({}, { shards: 2, groups, clock });
  using a = await RespClient.connect(port);
  using b = await RespClient.connect(port);
  for (const key of ["a", "b"]) {
    await a.pipeline(Array(40).fill(["XADD", key, "*", "f", "v".repeat(100_000)]));
    await a.call("XGROUP", "CREATE", key, "g", "0");
    await a.call("XREADGROUP", "GROUP", "g", "c", "COUNT", "40", "STREAMS", key, ">");
  }
  // Without a time limit on the turn, the second call runs before the first is applied.
  using _ = spyOn(clock, "nowMs").mockReturnValue(clock.nowMs());
  handler.held = [];
  const replies = Object.entries({ a, b }).map(([key, client]) =>
    client.call(...line.replace("key", key).split(" ")),
  );
  await eventually("both calls have arrived", () => handler.held!.length === 2);
  for (const request of handler.held) handler.release(request);
  handler.held = undefined;
  expect((await Promise.all(replies)).map((reply) => reply.match(/v+/g)!.length).sort()).toEqual([21, 40]);
});

test("a node whose clients use much memory delivers 2 MiB", async () => {
  using open = spyOn(MemoryAccount.prototype, "open");
  using client = await RespClient.connect((await start()).port);
  await lengthsAfterAdding(client, 40, "*", 100_000);
  await client.call("XGROUP", "CREATE", "s", "g", "0");
  const memory = open.mock.contexts[0] as MemoryAccount;
  memory.add(USE.output, memory.maxBytes / 2);
  expect(entriesIn(await client.call(..."XREADGROUP GROUP g c COUNT 40 STREAMS s >".split(" ")))).toBe(21);
});
