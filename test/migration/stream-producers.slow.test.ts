/**
 * Every way of moving a stream between Redis 8.8 and Flotilla keeps the records of its idempotent producers.
 */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { mirrorImport, type Start } from "../../src/migration/mirror/mirror-import.ts";
import { cli } from "../support/cli.ts";
import { ExportProcess, FollowProcess, MANAGED_OPTIONS, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { expectEnd, flotilla as inProcess } from "../support/in-process-cli.ts";
import { startNode } from "../support/module-keys.ts";
import { empty } from "../support/redis-round-trip.ts";
import { testSeed } from "../support/seed.ts";
import { type Peer, peerNamed, run, startPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { serverAt, testJob } from "../support/test-job.ts";

const random = seededRandom(testSeed(import.meta.file));
const program = peerNamed("Redis 8.8");
const cluster = sharedCluster({ nodes: 1, shards: 2 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-producers-"));
afterEach(() => empty(cluster()));
afterAll(() => rmSync(directory, { recursive: true }));

const noise = (length: number): Uint8Array => Uint8Array.from({ length }, () => random.below(256));
/** The hash of IDMPAUTO has another algorithm for each of several ranges of lengths. */
const LENGTHS = [...Array(260).keys(), 1015, 1016, 1017, 1080, 1081, 2040, 2041, 5000];
const KEYS = ["small", "large"];
/** The large stream is read and written in parts. Trimming removes entries, but not their records. */
const SETUP: Word[][] = KEYS.flatMap((key) => [
  ["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"],
  ["XCFGSET", key, "IDMP-DURATION", "5000", "IDMP-MAXSIZE", "900"],
]);
const MESSAGES: Word[][] = [
  ...LENGTHS.map((length) => ["XADD", "small", "MAXLEN", "9", "IDMPAUTO", "p", "*", "", noise(length)]),
  ["XADD", "small", "MAXLEN", "0", "IDMPAUTO", noise(9), "*", "a", "1", noise(300), "2", "a", "1"],
  ...Array.from({ length: 3200 }, (_, i) => [
    ...["XADD", "large", "MAXLEN", "3000", "IDMP", `p${i % 4}`, `${i}`, "*", "f"],
    noise(3000),
  ]),
];

const FUTURE_ID = "9000000000000-1";
const ENTRY = ["XADD", "s", FUTURE_ID, "f", "v"];

const connect = (): Promise<RespClient> => RespClient.connect(cluster().nodes[0]!.port);

async function flotilla(...args: string[]): Promise<string> {
  const { code, errors } = await cli(cluster().addresses(), ...args);
  expect(code, errors).toBe(0);
  return errors;
}

async function fill(client: RespClient): Promise<string[]> {
  await run(client, SETUP);
  return run(client, MESSAGES);
}

async function expectRecords(client: RespClient, ids: readonly string[]): Promise<void> {
  expect(await run(client, MESSAGES)).toEqual([...ids]);
  for (const key of KEYS)
    expect(await client.call("XINFO", "STREAM", key)).toMatch(/duration\r\n:5000\r\n.*\r\n.*size\r\n:900\r/);
}

describe.skipIf(program === undefined)("the records of idempotent producers", () => {
  const start = (...options: string[]): Promise<Peer> => startPeer(program!, ...options);

  test.each(["server", "file"])("are imported from a %s", async (kind) => {
    await using redis = await start();
    const ids = await fill(redis.client);
    await flotilla("import", kind === "file" ? await redis.save() : redis.url);
    using client = await connect();
    await expectRecords(client, ids);
  });

  test("are reported as missing if the server refuses DUMP", async () => {
    await using redis = await start("--rename-command", "DUMP", "");
    await fill(redis.client);
    const { code, errors } = await cli(cluster().addresses(), "import", redis.url);
    expect([code, errors.match(/altered key .* idempotent producers/g)?.length], errors).toEqual([1, 2]);
  });

  test("are reported once by a mirror that cannot use DUMP, and not by compare", async () => {
    await using node = await startNode();
    await using redis = await start(...MANAGED_OPTIONS, "--rename-command", "DUMP", "");
    const add = (message: string): Word[] => ["XADD", "s", "IDMP", "p", message, "*", "f", "v"];
    await run(redis.client, [["SELECT", "3"], add("1")]);
    const write = () => run(redis.client, [add("2")]);
    const { code, text } = await inProcess(node, ["import", redis.url, "--follow"], write);
    expect([code, text.match(/altered .*?:(?= the records)/g)], text).toEqual([
      1,
      ['altered keyspace 3, key "s":'],
    ]);
    expect(await inProcess(node, ["compare", redis.url])).toMatchObject({ code: 0 });
  });

  test("are followed by a mirror after commands that send no notification", async () => {
    await using node = await startNode();
    await using redis = await start(...MANAGED_OPTIONS);
    await run(
      redis.client,
      ["configured", "recorded"].map((key) => ["XADD", key, "9000000000000-1", "f", "v"]),
    );
    const write = () =>
      run(redis.client, [
        ["XCFGSET", "configured", "IDMP-DURATION", "777"],
        ["XIDMPRECORD", "recorded", "p", "1", "9000000000000-1"],
      ]);
    expect(await inProcess(node, ["import", redis.url, "--follow"], write)).toMatchObject({ code: 0 });
    using client = await RespClient.connect(Number(node.address.split(":")[1]));
    expect(await client.call("XINFO", "STREAM", "configured")).toContain("idmp-duration\r\n:777");
    expect(await client.call("XINFO", "STREAM", "recorded")).toContain("iids-tracked\r\n:1");
  });

  test("are followed by a mirror when a record displaces another one", async () => {
    await using node = await startNode();
    await using redis = await start(...MANAGED_OPTIONS);
    const record = (message: string): Word[] => ["XIDMPRECORD", "s", "p", message, FUTURE_ID];
    await run(redis.client, [ENTRY, ["XCFGSET", "s", "IDMP-MAXSIZE", "1"], record("1")]);
    const write = () => run(redis.client, [record("2")]);
    expectEnd(await inProcess(node, ["import", redis.url, "--follow"], write), 0);
    expect(await node.client.command<string>(["XADD", "s", "IDMP", "p", "2", "*", "f", "v"])).toBe(FUTURE_ID);
  });

  test.each([
    [["XCFGSET", "s", "IDMP-DURATION", "777"], { "idmp-duration": 777 }],
    [["XCFGSET", "s", "IDMP-MAXSIZE", "7"], { "idmp-maxsize": 7 }],
    [["XIDMPRECORD", "s", "p", "1", FUTURE_ID], { "iids-tracked": 1 }],
  ])("differ after %j, which a mirror finds when it starts again", async (command, info) => {
    await using node = await startNode();
    await using redis = await start(...MANAGED_OPTIONS);
    await run(redis.client, [ENTRY]);
    const mirror = (kind: Start, signal: string) => {
      const job = testJob();
      return mirrorImport(job, node.client, kind, {
        ...serverAt(redis.url),
        mayEmpty: async () => false,
        caughtUp: async () => job.stop.abort(new Error("interrupted", { cause: signal })),
      });
    };
    await expect(mirror("empty", "SIGTERM")).rejects.toThrow("interrupted");
    await run(redis.client, [command]);
    const compared = await inProcess(node, ["compare", redis.url]);
    await mirror("continue", "SIGINT");
    expect(await node.client.command<object>(["XINFO", "STREAM", "s"])).toMatchObject(info);
    expectEnd(compared, 1, /"s".* its idempotent producers/);
    expectEnd(await inProcess(node, ["compare", redis.url]), 0);
  });

  test("do not keep an export from a server with other defaults", async () => {
    await using node = await startNode();
    await using redis = await start("--stream-idmp-duration", "777");
    await node.client.command(ENTRY);
    expectEnd(await inProcess(node, ["export", redis.url, "--follow"]), 0);
  });

  test("are compared if Redis refuses DUMP, but only by their settings", async () => {
    await using node = await startNode();
    await using redis = await start("--rename-command", "DUMP", "");
    await run(redis.client, [["XADD", "s", "IDMP", "p", "1", "*", "f", "v"]]);
    expectEnd(await inProcess(node, ["import", await redis.save()]), 0);
    expectEnd(await inProcess(node, ["compare", redis.url]), 0);
    await run(redis.client, [["XCFGSET", "s", "IDMP-MAXSIZE", "7"]]);
    expectEnd(await inProcess(node, ["compare", redis.url]), 1, /idempotent producers/);
  });

  test.each([
    ["a snapshot", SOURCE_OPTIONS, true],
    ["the replication stream", SOURCE_OPTIONS, false],
    ["a mirror", MANAGED_OPTIONS, false],
  ])("are followed through %s", async (_name, options, isEarly) => {
    await using redis = await start(...options);
    const early = isEarly ? await fill(redis.client) : undefined;
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.caughtUp();
    const ids = early ?? (await fill(redis.client));
    await run(redis.client, MESSAGES.slice(0, 5));
    await follow.complete();
    using client = await connect();
    await expectRecords(client, ids);
  });

  test("are exported to JSON Lines, to an RDB file and to a server", async () => {
    using client = await connect();
    const ids = await fill(client);
    const lines = join(directory, "all.jsonl");
    await flotilla("export", lines);
    await run(client, [["FLUSHALL"]]);
    await flotilla("import", lines);
    await expectRecords(client, ids);

    expect(await flotilla("export", join(directory, "dump.rdb"))).toContain("needs Redis 8.6");
    await using loaded = await start("--dir", directory);
    await expectRecords(loaded.client, ids);

    await using mirrored = await start();
    await using follow = new ExportProcess(cluster(), mirrored.url);
    await follow.complete();
    await expectRecords(mirrored.client, ids);
  });
});
