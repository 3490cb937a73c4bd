import { afterEach, expect, spyOn, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { additions, block, connectTo } from "../../../test/support/server/text-client.ts";
import { Path } from "../../data/tree/path.ts";
import { seededRandom } from "../../lib/prng.ts";

const SEED = testSeed(import.meta.file);
const HOUR = 3_600_000;
/** Without the option, a blocked command would be repeated only after 30 seconds. */
const BLOCK = "BLOCK 20000";
let nodes: MemoryNode[] = [];
afterEach(() => Promise.all(nodes.map(({ node }) => node.stop())));

async function start(count = 1, groups = 1) {
  nodes = await startMemoryNodes(count, { shards: 2, groups, server: { stopMsMax: 200 } });
  return connectTo(nodes[0]!.port);
}

const pendingIn = (key: string, count = 1): string[] => [
  ...additions(count, "v", key),
  `XGROUP CREATE ${key} g 0`,
  ...Array(Math.ceil(count / 5000)).fill(`XREADGROUP GROUP g first COUNT 5000 STREAMS ${key} >`),
];
const idsIn = (reply: string): string[] => reply.match(/\b1-\d+/g) ?? [];

test.each([1, 2])("a blocked reader gets an entry once it is idle enough, with %d groups", async (groups) => {
  const redis = await start(1, groups);
  const [a, b] = keyPerShard(2) as [string, string];
  await redis(`XGROUP CREATE ${a} g 0 MKSTREAM`, ...pendingIn(b));
  const reply = await redis(
    `XCLAIM ${b} g first 0 1-0 IDLE ${HOUR - 200} JUSTID`,
    `XREADGROUP GROUP g c CLAIM ${HOUR} ${BLOCK} STREAMS ${a} ${b} > >`,
  );
  expect(reply).toMatch(new RegExp(`^${b} 1-0 f v 36\\d{5} 1$`));
});

test.each([1, 2])(
  "XNACK wakes a reader with CLAIM, but not one that has left, with %d groups",
  async (groups) => {
    const redis = await start(1, groups);
    const [a, b] = keyPerShard(2) as [string, string];
    await redis(...pendingIn(a), ...pendingIn(b));
    const read = (name: string, claim = `CLAIM ${HOUR} `) =>
      block(redis, `XREADGROUP GROUP g ${name} ${claim}${BLOCK} STREAMS ${a} ${b} > >`);
    const [plain, gone, present] = [await read("plain", ""), await read("gone"), await read("present")];
    gone.reply.catch(() => undefined);
    gone.client.raw.close();
    await eventually(
      "the client has left",
      async () => (await redis("CLIENT LIST")).split("flags=b").length === 3,
    );
    await redis(`XNACK ${b} g FAIL IDS 1 1-0`);
    expect(await present.reply).toMatch(new RegExp(`^${b} 1-0 f v \\d{13} 1$`));
    await redis(`XADD ${a} 2-0 f v`);
    expect(await plain.reply).toBe(`${a} 2-0 f v`);
  },
);

test("a blocked reader gets an entry that another consumer has taken meanwhile, also from the next leader", async () => {
  const first = await start(3);
  await first("XGROUP CREATE s g 0 MKSTREAM");
  const port = Number((await first("SENTINEL get-master-addr-by-name any")).split(" ")[1]);
  const leader = nodes.find((node) => node.port === port)!;
  nodes = nodes.filter((node) => node !== leader);
  const redis = await connectTo(nodes[0]!.port);
  const { reply } = await block(redis, `XREADGROUP GROUP g c CLAIM 1500 ${BLOCK} STREAMS s >`);
  await redis("MULTI", "XADD s 1-0 f v", "XREADGROUP GROUP g first STREAMS s >", "EXEC");
  await leader.node.stop();
  expect(await reply).toMatch(/^s 1-0 f v \d{4,5} 1$/);
});

test("a blocked reader finds the one idle entry behind many that are deleted or recent", async () => {
  const redis = await start();
  await redis(...pendingIn("s", 25_000), "XTRIM s MAXLEN 13000");
  await redis(`XCLAIM s g first 0 1-24999 IDLE ${HOUR} JUSTID`);
  expect(idsIn(await redis(`XREADGROUP GROUP g c CLAIM ${HOUR} ${BLOCK} STREAMS s >`))).toEqual(["1-24999"]);
  expect(idsIn(await redis(`XREADGROUP GROUP g c CLAIM 0 COUNT 1 ${BLOCK} STREAMS s >`))).toEqual([
    "1-12000",
  ]);
  using searches = spyOn(Path, "toKey");
  expect(idsIn(await redis("XREADGROUP GROUP g c CLAIM 0 COUNT 1 STREAMS s >"))).toEqual(["1-12001"]);
  expect(searches.mock.calls.length).toBeWithin(1, 50);
  const ids = idsIn(await redis("XREADGROUP GROUP g c CLAIM 0 COUNT 100000 STREAMS s >"));
  expect(ids.length).toBeWithin(4000, 4100);
  expect(new Set(ids).size).toBe(ids.length);
});

test("CLAIM finds exactly the pending entries after all kinds of removals", async () => {
  const redis = await start();
  const random = seededRandom(SEED);
  await redis(...pendingIn("s", 2000));
  for (let round = 0; round < 40; round++) {
    const ids = (count: number): string =>
      Array.from({ length: count }, () => `1-${random.below(2000)}`).join(" ");
    await redis(
      `XCLAIM s g leaving 0 ${ids(1 + random.below(80))} TIME ${random.below(1000)} JUSTID`,
      "XGROUP DELCONSUMER s g leaving",
      `XACK s g ${ids(3)}`,
      `XDELEX s DELREF IDS 2 ${ids(2)}`,
      `XTRIM s DELREF MINID 1-${round * 30 + random.below(60)}`,
    );
    const pending = idsIn(await redis("XPENDING s g - + 2000"));
    const claimed = idsIn(await redis("XREADGROUP GROUP g c CLAIM 0 STREAMS s >"));
    expect(claimed.toSorted()).toEqual(pending.toSorted());
  }
});
