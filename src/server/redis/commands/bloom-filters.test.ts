import { afterAll, beforeEach, expect, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { bytesLoggedDuring } from "../../../../test/support/server/logged-bytes.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient, type Word } from "../../../../test/support/server/resp-client.ts";
import { encodeLayout, type Layout, newLayout, type Subfilter } from "../../../data/bloom/layout.ts";
import { seededRandom } from "../../../lib/prng.ts";

const MIB = 1024 * 1024;
const { node, port } = (await startMemoryNodes(1))[0]!;
const client = await RespClient.connect(port);
beforeEach(() => client.call("FLUSHALL"));
afterAll(() => {
  client.raw.close();
  return node.stop();
});

const send = (line: string): Promise<string> => client.call(...line.split(" "));
/** The lengths vary, because the hash functions treat the last bytes of an item specially. */
const itemsOf = (count: number, from = 0): string[] =>
  Array.from({ length: count }, (_, i) => `${"é".repeat((from + i) % 9)}${from + i}`);
const countFound = async (key: string, items: readonly Word[]): Promise<number> =>
  (await client.call("BF.MEXISTS", key, ...items)).split(":1").length - 1;

async function chunksOf(key: string): Promise<[iterator: number, data: Buffer][]> {
  const chunks: [number, Buffer][] = [];
  for (;;) {
    const reply = await client.call("BF.SCANDUMP", key, `${chunks.at(-1)?.[0] ?? 0}`);
    const [, iterator, data] = /^\*2\r\n:(\d+)\r\n\$\d+\r\n(.*)$/s.exec(reply)!;
    if (iterator === "0") return chunks;
    chunks.push([Number(iterator), Buffer.from(data!, "latin1")]);
  }
}

async function digestOf(key: string): Promise<string> {
  const hasher = new Bun.CryptoHasher("sha1");
  for (const [iterator, data] of await chunksOf(key)) hasher.update(`${iterator} `).update(data);
  return hasher.digest("hex");
}

/** The header of a filter for 50 items, with some parameters replaced. */
function headerWith(filter: Partial<Layout>, subfilter: Partial<Subfilter> = {}): Uint8Array {
  const layout = newLayout({ capacity: 50, errorRate: 0.01, expansion: 2, isScaling: true })!;
  return encodeLayout({ ...layout, subfilters: [{ ...layout.subfilters[0]!, ...subfilter }], ...filter });
}

// RedisBloom 8.8.0 on Redis 8.8 produced the digests of the next two tests, and the replies of the third.
test.each([
  ["0.01 100", "823dfa65f06f32935a4116e634077173ed7abf08"],
  ["0.5 7 EXPANSION 1", "22147c00c62e0935269634b58772d0a3ff27cd14"],
  ["1e-12 1 EXPANSION 30", "95fdc43b0bab4c2db252d8a2ff12470e7c708c1b"],
  ["0.001 1500 NONSCALING", "09c79a62e29bc19ac0a41c6fe7adfb9068adb607"],
  ["0.0137 123457", "e01e8cdd83d6107d7f6a7a67fc71ad44e86a09e4"],
])("a filter reserved with %s has the header and the bits of Redis", async (settings, digest) => {
  await send(`BF.RESERVE f ${settings}`);
  const items = itemsOf(2000);
  for (let at = 0; at < items.length; at += 100)
    await client.call("BF.MADD", "f", ...items.slice(at, at + 100));
  expect(await digestOf("f")).toBe(digest);
});

test.each([
  ["32-bit hashes", 0, 0, "47d6a86862cdeac64b7296062720a6aee8cd1287"],
  ["32-bit hashes and 2^10 bits", 0, 10, "7571f9d3084347ac98d3740bda1eb01f1adb0e55"],
  ["64-bit hashes and 2^10 bits", 4, 10, "31886003af27cdacc7261322b83490a623773378"],
])("an old filter with %s grows as in Redis", async (_what, options, power, digest) => {
  await client.call("BF.LOADCHUNK", "f", "1", headerWith({ options }, { bytes: 136, power }));
  await client.call("BF.MADD", "f", ...itemsOf(2000));
  expect(await digestOf("f")).toBe(digest);
});

const WRONG_TYPE = "-WRONGTYPE Operation against a key holding the wrong kind of value";
const REPLIES = `
  SET text a => +OK
  BF.RESERVE f x 1 => -ERR bad error rate
  BF.RESERVE f 1 1 => -ERR error rate must be in the range (0.000000, 1.000000)
  BF.RESERVE f 0.1 1.5 => -ERR bad capacity
  BF.RESERVE f 0.1 1073741825 => -ERR capacity must be in the range [1, 1073741824]
  BF.RESERVE f 0.1 1 EXPANSION => -ERR no expansion
  BF.RESERVE f 0.1 1 EXPANSION x => -ERR bad expansion
  BF.RESERVE f 0.1 1 EXPANSION 32769 => -ERR expansion must be in the range [0, 32768]
  BF.RESERVE f 0.1 1 EXPANSION 2 NONSCALING => -Nonscaling filters cannot expand
  BF.RESERVE f 5e-324 1 => -ERR could not create filter
  BF.INSERT f ERROR 0 ITEMS a => -Bad error rate
  BF.INSERT f CAPACITY 0 ITEMS a => -Bad capacity
  BF.INSERT f EXPANSION -1 ITEMS a => -Bad expansion
  BF.INSERT f SOON ITEMS a => -Unknown argument received
  BF.INSERT f NOCREATE ITEMS => -ERR wrong number of arguments for 'bf.insert' command
  BF.INSERT f NOCREATE ITEMS a => -ERR not found
  BF.INFO f => -ERR not found
  BF.LOADCHUNK f 9 12345678 => -ERR not found
  BF.LOADCHUNK f 1 12345678 => -ERR received bad data
  BF.CARD f => :0
  EXISTS f => :0
  BF.ADD text a => ${WRONG_TYPE}
  BF.RESERVE text 0.1 1 => ${WRONG_TYPE}
  BF.CARD text => ${WRONG_TYPE}
  BF.MEXISTS text a => *1 :0
  BF.INSERT f CAPACITY 1 EXPANSION 0 ITEMS a a b c => *3 :1 :0 -ERR non scaling filter is full
  BF.ADD f b => -ERR non scaling filter is full
  BF.RESERVE f 0.1 1 => -ERR item exists
  BF.INFO f => *10 +Capacity :1 +Size :104 +Number of filters :1 +Number of items inserted :1 +Expansion rate $-1
  BF.INFO f bits => -Invalid information value
  BF.LOADCHUNK f 1 12345678 => -ERR received bad data
  BF.LOADCHUNK f 10 1 => -ERR invalid offset - no link found
  BF.LOADCHUNK f 10 12 => -ERR invalid chunk - Too big for current filter
  BF.SCANDUMP f x => -Second argument must be numeric
  BF.INSERT tiny ERROR 1e-323 CAPACITY 1 ITEMS a b a => *3 :1 -ERR problem inserting into filter :0
  HELLO 3
  BF.ADD g a => #t
  BF.MADD g a b => *2 #f #t
  BF.EXISTS g c => #f
  BF.INFO g ITEMS => %1 +Number of items inserted :2
  BF.INFO f EXPANSION => %1 +Expansion rate _
  EVAL return(type(redis.call('BF.EXISTS',KEYS[1],'a'))) 1 g => $6 number
  EVAL redis.setresp(3)return(type(redis.call('BF.EXISTS',KEYS[1],'a'))) 1 g => $7 boolean`;

test("replies and errors", async () => {
  using own = await RespClient.connect(port);
  for (const line of REPLIES.trim().split(/\n */)) {
    const [command, expected] = line.split(" => ");
    const reply = await own.call(...command!.split(" "));
    if (expected !== undefined) expect(`${command} => ${reply.replaceAll("\r\n", " ")}`).toBe(line);
  }
});

test("an import goes on after an item that a full filter refuses, because Redis replicates that command", async () => {
  await send("BF.INSERT f CAPACITY 1 NONSCALING ITEMS a");
  const replies = await client.pipeline([
    ["MULTI"],
    ["IMPORTMARK", "f", "SET", "", ""],
    ["BF.ADD", "f", "b"],
    ["BF.MADD", "f", "a", "b"],
    ["BF.ADD", "g", "a"],
    ["EXEC"],
  ]);
  expect(replies.at(-1)!.replaceAll("\r\n", " ")).toBe("*4 +OK :0 *2 :0 :0 :1");
});

test("a growing filter misses no item, and stays near its error rate", async () => {
  await send("BF.RESERVE f 0.01 500");
  let accepted = 0;
  for (let count = 0; count < 8000; count += 1000)
    accepted += (await client.call("BF.MADD", "f", ...itemsOf(1000, count))).split(":1").length - 1;
  expect(
    await client.pipeline([
      ["BF.INFO", "f", "FILTERS"],
      ["BF.CARD", "f"],
    ]),
  ).toEqual(["*1\r\n:5", `:${accepted}`]);
  expect(await countFound("f", itemsOf(8000))).toBe(8000);
  expect(await countFound("f", itemsOf(5000, 8000))).toBeWithin(25, 65);
});

test("random chunks give the bytes of a plain array, and only bytes that are not zero take space", async () => {
  const random = seededRandom(testSeed("chunks of a filter"));
  // The second subfilter begins within a block, and is dumped in several chunks.
  const [small, large] = [136, 1.25 * MIB];
  const [first] = newLayout({ capacity: 50, errorRate: 0.01, expansion: 2, isScaling: true })!.subfilters;
  const subfilters = [small, large].map((bytes) => ({ ...first!, bytes }));
  await client.call("BF.LOADCHUNK", "f", "1", headerWith({ subfilters }));
  const model = Buffer.alloc(small + large);
  const load = async (start: number, data: Buffer): Promise<void> => {
    expect(await client.call("BF.LOADCHUNK", "f", `${1 + start + data.length}`, data)).toBe("+OK");
    model.set(data, start);
  };
  const expectModel = async (): Promise<void> => {
    const found = Buffer.alloc(model.length);
    for (const [iterator, data] of (await chunksOf("f")).slice(1)) {
      expect(data.length).toBeLessThanOrEqual(MIB);
      found.set(data, iterator - 1 - data.length);
    }
    expect(found.equals(model)).toBeTrue();
  };
  for (let round = 0; round < 8; round++) {
    for (let i = 0; i < 20; i++) {
      const start = random.below([small, 1000, 50_000, model.length][random.below(4)]!);
      const length = Math.min(
        1 + random.below(3 ** random.below(9)),
        (start < small ? small : model.length) - start,
      );
      await load(start, Buffer.from(Array.from({ length }, i % 3 === 0 ? () => 0 : () => random.below(256))));
    }
    await expectModel();
  }
  // No gap is long enough to end a chunk.
  for (let end = model.length; end > small; end -= 15_000) await load(end - 1, Buffer.of(1));
  await expectModel();
  await load(small, Buffer.alloc(large));
  await expectModel();
  expect(Number((await send("MEMORY USAGE f")).slice(1))).toBeLessThan(5000);
});

test("a filter for a billion items takes the space of its items, also in BF.SCANDUMP", async () => {
  const items = itemsOf(30);
  await send("BF.RESERVE f 0.01 1000000000");
  await client.call("BF.MADD", "f", ...items);
  expect(await send("BF.INFO f SIZE")).toBe("*1\r\n:1378469280");
  expect(Number((await send("MEMORY USAGE f")).slice(1))).toBeLessThan(50_000);
  expect(await send("DUMP f")).toEndWith("use SCANDUMP");
  const chunks = await chunksOf("f");
  expect(chunks.reduce((sum, [, data]) => sum + data.length, 0)).toBeLessThan(100_000);
  await client.pipeline(chunks.map(([iterator, data]) => ["BF.LOADCHUNK", "copy", `${iterator}`, data]));
  expect([await countFound("copy", items), await countFound("copy", itemsOf(30, 30))]).toEqual([30, 0]);
  expect(await send("BF.DEBUG copy")).toBe(await send("BF.DEBUG f"));
});

test("a filter stops growing at its size limit, and keeps its items", async () => {
  await client.call("BF.LOADCHUNK", "f", "1", headerWith({}, { bytes: 2 ** 40, capacity: 1 }));
  expect(await send("BF.MADD f a b a")).toBe("*3\r\n:1\r\n-ERR problem inserting into filter\r\n:0");
});

test.each([100, 1000, 20_000])("BF.ADD logs only its bits, in a filter for %d items", async (capacity) => {
  await send(`BF.RESERVE f 0.01 ${capacity}`);
  await client.call("BF.MADD", "f", ...itemsOf(capacity / 10));
  const bytes = await bytesLoggedDuring(async () => expect(await send("BF.ADD f new")).toBe(":1"));
  expect(bytes).toBeWithin(50, 400);
});

test.each([
  ["no subfilter", headerWith({ subfilters: [] })],
  ["an unknown option", headerWith({ options: 16 })],
  ["no bits", headerWith({}, { bytes: 0 })],
  ["too many bits", headerWith({}, { bytes: 2 ** 40 + 8 })],
  ["more used bits than bits", headerWith({}, { power: 10 })],
  ["no hashes", headerWith({}, { hashes: 0, bitsPerItem: 0 })],
  ["a billion hashes", headerWith({}, { hashes: 693_147_181, bitsPerItem: 1e9 })],
  ["an error rate that is not a number", headerWith({}, { errorRate: Number.NaN })],
  ["too many items", headerWith({}, { items: 2 ** 60 })],
])("a header with %s is refused", async (_what, header) => {
  expect(
    await client.pipeline([
      ["BF.LOADCHUNK", "f", "1", header],
      ["EXISTS", "f"],
    ]),
  ).toEqual(["-ERR received bad data", ":0"]);
});

test("a damaged header is refused, or gives a filter that works", async () => {
  const random = seededRandom(testSeed("damaged headers"));
  await client.call("BF.MADD", "f", ...itemsOf(150));
  const [, header] = (await chunksOf("f"))[0]!;
  const outcomes = new Set<string>();
  for (let round = 0; round < 200; round++) {
    const damaged = Buffer.from(
      header.subarray(0, round % 20 === 0 ? random.below(header.length) : undefined),
    );
    for (let i = random.below(2); i < 2; i++) damaged[random.below(damaged.length + 1)] = random.below(256);
    const [, loaded, exists] = await client.pipeline([
      ["DEL", "g", "copy"],
      ["BF.LOADCHUNK", "g", "1", damaged],
      ["EXISTS", "g"],
    ]);
    outcomes.add(`${loaded} ${exists}`);
    if (exists === ":0") continue;
    const added = await send("BF.ADD g a");
    expect(added).toMatch(/^:1|is full|problem inserting/);
    const chunks = await chunksOf("g");
    await client.pipeline(chunks.map(([iterator, data]) => ["BF.LOADCHUNK", "copy", `${iterator}`, data]));
    expect(await send("BF.EXISTS copy a")).toBe(added === ":1" ? ":1" : ":0");
  }
  expect([...outcomes].sort()).toEqual(["+OK :1", "-ERR received bad data :0"]);
});

test("RESTORE takes a payload of Redis, and DUMP returns the same filter", async () => {
  // RedisBloom 8.8.0 wrote this payload after the same two commands. Its second subfilter is compressed.
  const payload = await Bun.file(
    `${import.meta.dir}/../../../redis/rdb/testdata/redisbloom-8.8.dump`,
  ).bytes();
  await send("BF.RESERVE f 0.01 10 EXPANSION 5000");
  await client.call("BF.MADD", "f", ...itemsOf(14));
  const dumped = await send("DUMP f");
  await client.call("RESTORE", "theirs", "0", payload);
  await client.call("RESTORE", "ours", "0", Buffer.from(dumped.slice(dumped.indexOf("\n") + 1), "latin1"));
  const digest = await digestOf("f");
  expect([await digestOf("theirs"), await digestOf("ours")]).toEqual([digest, digest]);
});
