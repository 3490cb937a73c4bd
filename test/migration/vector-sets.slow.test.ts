/** Vector sets on their way from Redis 8.8 and back. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { MANAGED_OPTIONS, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { expectEnd, flotilla } from "../support/in-process-cli.ts";
import { startNode, type TestNode } from "../support/module-keys.ts";
import { embeddings } from "../support/search/embeddings.ts";
import { testSeed } from "../support/seed.ts";
import { DEADLINE_MS, type Peer, peerNamed, run, startPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";

const program = peerNamed("Redis 8.8");
const next = embeddings(testSeed(import.meta.file), 70);
const draw = (): Word[] => ["FP32", new Uint8Array(next().map((number) => 30 * number).buffer)];
/** By key: its size, and the options of VADD before the vector and after it. */
const SETS: Readonly<Record<string, readonly [number, string[], string[]]>> = {
  codes: [1500, [], ["M", "8"]],
  floats: [1200, [], ["NOQUANT"]],
  bits: [30, [], ["BIN"]],
  small: [2, [], []],
  reduced: [5, ["REDUCE", "9"], []],
};

function adding(key: string, name: string, vector = draw()): Word[] {
  const [, before, after] = SETS[key]!;
  return ["VADD", key, ...before, ...vector, name, ...after];
}

function fill(client: RespClient): Promise<string[]> {
  const commands = Object.entries(SETS).flatMap(([key, [size]]) =>
    Array.from({ length: size }, (_, n) => [
      ...adding(key, `${n}`),
      ...(n % 2 ? ["SETATTR", `{"n":${n}}`] : []),
    ]),
  );
  const zeros = adding("floats", "zeros", ["FP32", new Uint8Array(4 * 70)]);
  return run(client, [...commands, zeros, ["PEXPIREAT", "codes", `${DEADLINE_MS}`]]);
}

const connectTo = (node: TestNode) => RespClient.connect(Number(node.address.split(":")[1]));

/** The stored bytes of the first elements. */
async function expectSame(node: TestNode, redis: Peer): Promise<void> {
  using client = await connectTo(node);
  const reads = Object.keys(SETS).flatMap((key) => [
    ["VRANGE", key, "-", "+"],
    ["PEXPIRETIME", key],
    ...["0", "1", "new"].flatMap((name) => [
      ["VEMB", key, name, "RAW"],
      ["VGETATTR", key, name],
    ]),
  ]);
  expect(await run(client, reads)).toEqual(await run(redis.client, reads));
  expectEnd(await flotilla(node, ["compare", redis.url]), 0);
}

describe.skipIf(program === undefined)("with Redis 8.8", () => {
  test.each(["server", "file"])("an import from a %s keeps every byte", async (source) => {
    await using node = await startNode();
    await using redis = await startPeer(program!);
    await fill(redis.client);
    expectEnd(await flotilla(node, ["import", source === "file" ? await redis.save() : redis.url]), 0);
    await expectSame(node, redis);
  });

  test("compare notices a small change of one number, of a length, and of attributes", async () => {
    await using node = await startNode();
    await using redis = await startPeer(program!);
    await fill(redis.client);
    const values = next();
    const write = (key: string, vector: Float32Array) =>
      adding(key, "0", ["FP32", new Uint8Array(vector.buffer)]);
    await run(redis.client, [write("floats", values), write("codes", values)]);
    expectEnd(await flotilla(node, ["import", redis.url]), 0);
    await run(redis.client, [
      write("floats", values.with(69, values[69]! + 0.0001)),
      write(
        "codes",
        values.map((number) => 1.0001 * number),
      ),
      ["VSETATTR", "bits", "1", "{}"],
    ]);
    const { code, text } = await flotilla(node, ["compare", redis.url]);
    expect([code, ...Object.keys(SETS).filter((key) => text.includes(key))]).toEqual([
      1,
      "codes",
      "floats",
      "bits",
    ]);
  });

  test.each([
    ["the snapshot", true],
    ["the stream", false],
  ])(
    "import --follow gets the updates that Redis does not propagate, of sets from %s",
    async (_, isEarly) => {
      await using node = await startNode({ shards: 2, groups: 2 });
      await using redis = await startPeer(program!, ...SOURCE_OPTIONS);
      if (isEarly) await fill(redis.client);
      const write = async (): Promise<void> => {
        if (!isEarly) await fill(redis.client);
        const others = [["VREM", "bits", "0"], ["VSETATTR", "bits", "1", "{}"], adding("bits", "new")];
        await run(redis.client, [
          ...Object.keys(SETS).map((key) => adding(key, "1")),
          ...(isEarly ? [] : others),
        ]);
      };
      expectEnd(await flotilla(node, ["import", redis.url, "--follow"], write), 0);
      await expectSame(node, redis);
    },
  );

  test.each([
    ["import", SOURCE_OPTIONS, []],
    ["import --follow", SOURCE_OPTIONS, ["--follow"]],
    ["a mirror", MANAGED_OPTIONS, ["--follow"]],
  ])("%s and compare name a set whose attributes Redis leaves out of DUMP", async (_, options, flags) => {
    await using node = await startNode();
    await using redis = await startPeer(program!, ...options);
    await run(redis.client, [adding("small", "0"), adding("bits", "0")]);
    await run(redis.client, [[...adding("small", "1"), "CAS", "SETATTR", "not JSON"]]);
    const importing = ["import", redis.url, ...flags];
    for (const args of [importing, ["compare", redis.url]]) {
      const ended = await flotilla(node, args);
      expectEnd(ended, 1, /"small".*CAS/);
      expect(ended.text).not.toContain("bits");
    }
    await run(redis.client, [[...adding("small", "temporary"), "SETATTR", "{}"]]);
    expectEnd(await flotilla(node, flags.length > 0 ? importing : [...importing, "--replace"]), 0);
    expect(await node.client.command<string>(["VGETATTR", "small", "1"])).toBe("not JSON");
  });

  test("the cut-over keeps the attributes that only the stream has told", async () => {
    await using node = await startNode();
    await using redis = await startPeer(program!, ...SOURCE_OPTIONS);
    const write = () =>
      run(redis.client, [adding("small", "0"), [...adding("small", "1"), "CAS", "SETATTR", "{}"]]);
    const ended = await flotilla(node, ["import", redis.url, "--follow", "--accept", "unchecked"], write);
    expect(await node.client.command<string>(["VGETATTR", "small", "1"])).toBe("{}");
    expectEnd(ended, 0, /"small".*CAS/);
  });

  test("export --follow builds sets that Redis can search, and names one with REDUCE", async () => {
    await using node = await startNode();
    await using redis = await startPeer(program!);
    using client = await connectTo(node);
    await fill(client);
    const write = () => run(client, [adding("codes", "1"), ["VREM", "bits", "0"]]);
    const ended = await flotilla(node, ["export", redis.url, "--follow"], write);
    expectEnd(ended, 1, /skipped key "reduced": .*REDUCE/);
    expect(ended.text.match(/skipped key/g)).toHaveLength(1);
    expectEnd(await flotilla(node, ["compare", redis.url, "--exclude", "reduced"]), 0);
    expect(await redis.client.call("EXISTS", "reduced")).toBe(":0");
    const search = ["VSIM", "codes", "ELE", "1", "COUNT", "3", "EF", "1000", "WITHATTRIBS"];
    expect(await redis.client.call(...search)).toBe(await client.call(...search));
  });

  test("Redis gets no set without a graph, through DUMP or through an RDB file", async () => {
    await using node = await startNode();
    await using redis = await startPeer(program!);
    await node.client.commandBytes(adding("small", "a"));
    const payload = await node.client.commandBytes<Uint8Array>(["DUMP", "small"]);
    expect(await redis.client.call("RESTORE", "small", "0", payload)).toStartWith("-ERR");
    const path = join(await redis.save(), "../export.rdb");
    expectEnd(await flotilla(node, ["export", path]), 1, /skipped key "small": .*export --follow/);
  });
});
