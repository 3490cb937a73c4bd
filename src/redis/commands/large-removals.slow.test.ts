/** The commands that remove much of a collection or search all of it: their results, and their work. */
import { expect, spyOn, test } from "bun:test";
import { STEP_BYTES_MAX } from "../../../protocol/limits.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { connect } from "../../client/client.ts";
import { CpuLimitExceeded, WorkMeter } from "../../data/work-meter.ts";
import { seededRandom } from "../../lib/prng.ts";
import { GroupData } from "../../replica/state/group-data.ts";

const start = serverPerTest();
const times = <Item>(count: number, itemAt: (index: number) => Item): Item[] =>
  Array.from({ length: count }, (_, index) => itemAt(index));
const stringsOf = (reply: string): string[] => reply.split("\r\n").filter((line) => !/^[*$]/.test(line));
const idsOf = (reply: string): string[] => stringsOf(reply).filter((line) => /^\d+-1$/.test(line));
const padded = (index: number, length = 8): string => String(index).padStart(length, "0");

async function fill(client: RespClient, head: readonly string[], items: readonly string[][]): Promise<void> {
  for (let at = 0; at < items.length; at += 2000)
    expect(await client.call(...head, ...items.slice(at, at + 2000).flat())).toStartWith(":");
}

/** Creates the stream `k` with the ids from 1-1 on, and the group `g`. */
async function fillStream(client: RespClient, count: number): Promise<void> {
  const script = "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], i .. '-1', 'f', 'v') end";
  await client.call("EVAL", script, "1", "k", String(count));
  expect(await client.call("XGROUP", "CREATE", "k", "g", "0")).toBe("+OK");
}

function read(consumer: string, count: number): string[] {
  return ["XREADGROUP", "GROUP", "g", consumer, "COUNT", String(count), "STREAMS", "k", ">"];
}

test.each(["RANK", "SCORE", "LEX"])("ZREMRANGEBY%s removes exactly its range", async (kind) => {
  const random = seededRandom(testSeed("large-removals.slow.test.ts"));
  using client = await RespClient.connect((await start()).port);
  for (let round = 0; round < 12; round++) {
    // Many members share a score, and some share more than the prefix that a page holds of a long member.
    let model = times(1500, (index) => ({
      score: kind === "LEX" ? 0 : random.below(21) - 10,
      member: "m".repeat([0, 0, 0, 123, 124, 125, 300][random.below(7)]!) + index,
    })).sort((a, b) => a.score - b.score || (a.member < b.member ? -1 : 1));
    await client.call("DEL", "k");
    await fill(
      client,
      ["ZADD", "k"],
      model.map(({ score, member }) => [String(score), member]),
    );
    const members = model.map(({ member }) => member);
    const [from, to] = round === 0 ? [0, 1499] : times(2, () => random.below(1500)).sort((a, b) => a - b);
    const [first, last] = [model[from!]!, model[to!]!];
    const bounds = {
      RANK: [from, to],
      SCORE: [first.score, last.score],
      LEX: [`[${first.member}`, `[${last.member}`],
    };
    model = model.filter(({ score }, rank) =>
      kind === "SCORE" ? score < first.score || score > last.score : rank < from! || rank > to!,
    );
    const words = bounds[kind as keyof typeof bounds].map(String);
    expect(await client.call(`ZREMRANGEBY${kind}`, "k", ...words)).toBe(`:${1500 - model.length}`);
    expect(stringsOf(await client.call("ZRANGE", "k", "0", "-1"))).toEqual(model.map(({ member }) => member));
    expect(stringsOf(await client.call("ZMSCORE", "k", ...members))).toEqual(
      model.map(({ score }) => `${score}`),
    );
    expect(await client.call("EXISTS", "k")).toBe(model.length > 0 ? ":1" : ":0");
  }
});

test("SPOP of many members returns what it removes, in a random order", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const size of [300, 5000]) {
    const members = times(size, (index) => "m".repeat(index % 50 === 0 ? 300 : 1) + index);
    await fill(
      client,
      ["SADD", "k"],
      members.map((member) => [member]),
    );
    const stored = stringsOf(await client.call("SMEMBERS", "k"));
    const popped = stringsOf(await client.call("SPOP", "k", "100"));
    const left = stringsOf(await client.call("SPOP", "k", "5000"));
    expect(new Set(popped).size).toBe(100);
    expect(left).toEqual(stored.filter((member) => !popped.includes(member)));
    const ranks = popped.map((member) => stored.indexOf(member));
    expect(ranks.filter((rank, index) => rank < (ranks[index - 1] ?? 0)).length).toBeGreaterThan(25);
    expect(await client.call("EXISTS", "k")).toBe(":0");
  }
});

test("DELCONSUMER and DELREF leave exactly the other pending entries", async () => {
  const random = seededRandom(testSeed("large-removals.slow.test.ts"));
  using client = await RespClient.connect((await start()).port);
  await fillStream(client, 3000);
  const names = ["a", "ab", "b".repeat(600), `${"b".repeat(599)}c`];
  // The consumer `rare` has too few entries for a pass over all pending entries.
  const owners = times(3000, (index) => (index % 1000 === 7 ? "rare" : names[random.below(4)]!));
  await client.pipeline(owners.map((owner) => read(owner, 1)));
  let model = owners.map((owner, index) => ({ owner, id: `${index + 1}-1`, number: index + 1 }));
  const expectModel = async (): Promise<void> => {
    for (const name of [undefined, "rare", ...names]) {
      const reply = await client.call("XPENDING", "k", "g", "-", "+", "5000", ...(name ? [name] : []));
      expect(idsOf(reply)).toEqual(
        model.filter(({ owner }) => owner === (name ?? owner)).map(({ id }) => id),
      );
    }
  };
  for (const name of ["rare", "a", names[2]!]) {
    const { length } = model;
    model = model.filter(({ owner }) => owner !== name);
    expect(await client.call("XGROUP", "DELCONSUMER", "k", "g", name)).toBe(`:${length - model.length}`);
    await expectModel();
  }
  // An entry that XDEL has removed stays pending, because trimming does not meet it.
  const deleted = times(20, (index) => `${1001 + 40 * index}-1`);
  await client.call("XDEL", "k", ...deleted);
  for (const end of [900, 902, 2500]) {
    await client.call("XTRIM", "k", "MINID", String(end), "DELREF");
    model = model.filter(({ id, number }) => number >= end || deleted.includes(id));
    await expectModel();
  }
});

test.each(["RPUSH", "LPUSH"])(
  "a long search after %s reads ahead, and sees the newest pages",
  async (push) => {
    using client = await RespClient.connect((await start({}, { pageCacheBytes: 256 * 1024 })).port);
    // Every element has its own page, or shares one with three others.
    for (const length of [600, 500]) {
      const count = length === 600 ? 12_000 : 48_000;
      await client.call("DEL", "k");
      await fill(
        client,
        [push, "k"],
        times(count, (index) => [padded(index, length)]),
      );
      const element = (letter: string): string => letter.repeat(length);
      const changes = (letter: string, offset: number): string[][] =>
        times(50, (index) => ["LSET", "k", String(offset + (index * count) / 50), element(letter)]);
      // The first changes are applied but only in the cache of pages. The others are still pending.
      await client.pipeline(changes("a", 3));
      const search = ["LREM", "k", "1", element("x")];
      await client.pipeline(times(8, () => search));
      await client.pipeline(changes("a", 40));
      const removals = ["a", "b"].map((letter) => ["LREM", "k", "0", element(letter)]);
      const replies = await client.pipeline([["MULTI"], ...changes("b", 90), ...removals, ["EXEC"]]);
      expect(stringsOf(replies.at(-1)!).slice(-2)).toEqual([":100", ":50"]);
      using lookups = spyOn(GroupData.prototype, "findPage");
      expect(await client.call(...search)).toBe(":0");
      expect(lookups.mock.calls.length).toBeLessThan(4000);
    }
  },
);

const SIZE = 20_000;
const FILLS = {
  zset: (client: RespClient) =>
    fill(
      client,
      ["ZADD", "k"],
      times(SIZE, (index) => ["0", padded(index)]),
    ),
  list: (client: RespClient) =>
    fill(
      client,
      ["RPUSH", "k"],
      times(SIZE, (index) => [padded(index % 2)]),
    ),
  stream: async (client: RespClient) => {
    await fillStream(client, SIZE);
    await client.pipeline(times(40, (index) => read(index % 2 === 0 ? "c" : "d", SIZE / 40)));
  },
};

test.each([
  ["ZREMRANGEBYRANK k 0 17999", "zset", ":18000"],
  ["ZREMRANGEBYLEX k - (00006000", "zset", ":6000"],
  ["LREM k 1 absent", "list", ":0"],
  ["LREM k 0 00000001", "list", ":10000"],
  ["LREM k -9000 00000001", "list", ":9000"],
  ["LINSERT k BEFORE absent new", "list", ":-1"],
  ["XGROUP DELCONSUMER k g c", "stream", ":10000"],
  ["XTRIM k MAXLEN 1000 DELREF", "stream", ":19000"],
] as const)("%s works page by page", async (command, type, reply) => {
  using client = await RespClient.connect((await start()).port);
  await FILLS[type](client);
  // The meter is charged for each page, each search of the tree and each step of a command.
  using charges = spyOn(WorkMeter.prototype, "chargeBytes");
  expect(await client.call(...command.split(" "))).toBe(reply);
  expect(charges.mock.calls.length).toBeLessThan(SIZE / 5);
});

test("a bulk removal lowers the size of a limited database", async () => {
  const { port } = await start();
  using client = await RespClient.connect(port);
  using admin = await connect({ addresses: [`127.0.0.1:${port}`] });
  await client.call("SELECT", "1");
  await admin.limitKeyspace("1", { bytes: 64 * 1024 * 1024, whenFull: "refuse" });
  const untilBytes = (min: number, max: number): Promise<unknown> =>
    eventually(`the database has from ${min} to ${max} bytes`, async () => {
      const { bytes } = (await admin.keyspaceUsage()).find(({ name }) => name === "1")!;
      return bytes >= min && bytes <= max;
    });
  await FILLS.zset(client);
  await untilBytes(800_000, 1_400_000);
  await client.call("ZREMRANGEBYRANK", "k", "0", "17999");
  await untilBytes(80_000, 200_000);
  await client.call("ZREMRANGEBYRANK", "k", "0", "-1");
  await untilBytes(0, 0);
});

test("a removal that exceeds a limit changes nothing, and its error says how to divide it", async () => {
  using client = await RespClient.connect((await start()).port);
  await FILLS.zset(client);
  const before = await client.call("ZRANGE", "k", "0", "-1");
  // The command is interrupted while it drops leaves, while it filters them, and while it repairs the tree.
  for (const allowed of [100, 500, 900]) {
    let left = allowed;
    using _ = spyOn(WorkMeter.prototype, "chargeBytes").mockImplementation(() => {
      if (--left === 0) throw new CpuLimitExceeded("command", 900);
    });
    expect(await client.call("ZREMRANGEBYLEX", "k", "-", "(00018000")).toMatch(
      /^-ERR the command ran for .*\. Remove the members with ZREMRANGEBYRANK, at most 10000 at a time$/,
    );
    expect(await client.call("ZRANGE", "k", "0", "-1")).toBe(before);
  }
  expect(await client.call("ZREMRANGEBYLEX", "k", "-", "(00018000")).toBe(":18000");
});

test("an oversized transaction or script gets no advice about the command that happens to reach the limit", async () => {
  using client = await RespClient.connect((await start()).port);
  const script = "for i = 1, 70 do redis.call('XADD', '{s}' .. i, '*', 'f', string.rep('v', 400000)) end";
  const tooLarge =
    /^-ERR the writes and replies .* Divide the work into commands with fewer elements\. To allow more, raise --step-mib, which is \d+ on n1( script:|$)/;
  expect(await client.call("EVAL", script, "1", "{s}")).toMatch(tooLarge);
  const add = ["XADD", "{s}", "*", "f", "v".repeat(200)];
  const edits = times(4, (i) => ["SETRANGE", `{s}${i}`, String(STEP_BYTES_MAX / 4 - 1), "v"]);
  await client.call(...add);
  expect((await client.pipeline([["MULTI"], ...edits, add, ["EXEC"]])).at(-1)).toMatch(
    /^-ERR the edited values .*; nothing was changed\. To allow more, raise --step-mib, which is \d+ on n1$/,
  );
});
