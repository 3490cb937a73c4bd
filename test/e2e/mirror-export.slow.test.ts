/** `export --follow` to real Redis servers, and `compare`. */
import { afterEach, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { ExportProcess, expectCopyOf, FollowProcess } from "../support/followed-redis.ts";
import { empty } from "../support/redis-round-trip.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  LIBRARY,
  type Peer,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2 });
const start = (...options: string[]): Promise<Peer> => startPeer(usualPeer!, ...options);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`);

async function write(commands: Word[][], on: TestCluster = cluster()): Promise<string[]> {
  using client = await RespClient.connect(on.nodes[0]!.port);
  return await run(client, commands);
}

async function following(url: string, ...flags: string[]): Promise<ExportProcess> {
  const follow = new ExportProcess(cluster(), url, ...flags);
  await follow.caughtUp().catch((error) => follow.kill().then(() => Promise.reject(error)));
  return follow;
}

const copied = ({ client }: Peer, key: string, value: string): Promise<boolean> =>
  eventually(`${key} in the copy`, async () => (await client.call("GET", key)).endsWith(`\n${value}`));

afterEach(() => empty(cluster()));

describe.skipIf(usualPeer === undefined)("export --follow", () => {
  test("refuses a server with keys or functions, unless it may empty it", async () => {
    await using redis = await start();
    await write([["SET", "k", "exported"]]);
    await run(redis.client, [["FUNCTION", "LOAD", LIBRARY]]);
    await new ExportProcess(cluster(), redis.url).fails(
      /has keys or functions\. Nothing was deleted; with --yes/,
    );
    await run(redis.client, [
      ["SET", "k", "old"],
      ["SELECT", "9"],
      ["SET", "other", "old"],
    ]);
    await using follow = await following(redis.url, "--yes");
    await follow.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
    expect(await redis.client.call("FUNCTION", "LIST")).toBe("*0");
    await new ExportProcess(cluster(), redis.url).fails(/has keys or functions/);
  });

  test("notices new and dropped databases, flushes, acknowledgments and functions, and names what it leaves out", async () => {
    await using redis = await start();
    await write([
      ["SET", "flushed", "1"],
      ["SELECT", "4"],
      ["SET", "dropped", "1"],
    ]);
    await using follow = await following(redis.url, "--accept", "keyspaces,indexes");
    await write([
      ["FLUSHDB"],
      ["FUNCTION", "LOAD", LIBRARY],
      ["FT.CREATE", "books", "SCHEMA", "title", "TEXT"],
      ["SELECT", "12"],
      ["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"],
      ["XADD", "s", "1", "f", "v"],
      ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"],
    ]);
    await run(redis.client, [["SELECT", "12"]]);
    await eventually("the pending entry", async () =>
      (await redis.client.call("XPENDING", "s", "g")).startsWith("*4\r\n:1"),
    );
    for (const args of [
      ["drop", "4", "--yes"],
      ["create", "named"],
    ])
      expect((await cli(cluster().addresses(), "keyspace", ...args)).code).toBe(0);
    await follow.says(/a database of the cluster was dropped.*caught up again/s);
    await write([
      ["SELECT", "12"],
      ["XACK", "s", "g", "1"],
    ]);
    await follow.complete();
    expect(await redis.client.call("FCALL", "greet", "0")).toBe("$5\r\nhello");
    expect(follow.err).toContain("left out keyspace named");
    expect(follow.err).toContain('the search index "books": run FT.CREATE again');
    await write([["FT.DROPINDEX", "books"]]);
    await cli(cluster().addresses(), "keyspace", "drop", "named", "--yes");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("never overwrites the write of another client, in this run or the next", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    await run(redis.client, [["EVAL", "redis.call('SET', 'k', 'newer')", "0"]]);
    await write([["SET", "k", "older"]]);
    await follow.fails(/another client has written to .* overwrites nothing/);
    await new ExportProcess(cluster(), redis.url).fails(/another client has written .* Nothing was deleted/);
    // A restart resets the counts too.
    await run(redis.client, [["CONFIG", "RESETSTAT"]]);
    await new ExportProcess(cluster(), redis.url).fails(/another client has written .* Nothing was deleted/);
    expect(await redis.client.call("GET", "k")).toEndWith("newer");
  });

  test("a paused export writes nothing after it was detached, and the import refuses an unfinished export", async () => {
    await using redis = await start("--repl-diskless-sync-delay", "0");
    await using paused = await following(redis.url);
    paused.process.kill("SIGSTOP");
    await new FollowProcess(cluster(), redis.url).fails(/holds an unfinished export/);
    expect((await cli(cluster().addresses(), "export", redis.url, "--detach")).output).toContain(
      "ended the export",
    );
    await write([["SET", "k", "late"]]);
    paused.process.kill("SIGCONT");
    await paused.fails(/another export has taken over/);
    expect(await redis.client.call("DBSIZE")).toBe(":0");
  });

  test("continues after a lost connection, and stops if the server evicts or is full", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    await run(redis.client, [["CLIENT", "KILL", "TYPE", "normal"]]);
    await write([["SET", "k", "v"]]);
    await copied(redis, "k", "v");
    await run(redis.client, [["CONFIG", "SET", "maxmemory", "1"]]);
    await write([["SET", "k", "w"]]);
    await follow.fails(/refused .*OOM/);
    await run(redis.client, [["CONFIG", "SET", "maxmemory", "0"]]);
    await write([["SET", "volatile", "1", "EX", "1000"]]);
    await using second = await following(redis.url);
    await run(redis.client, [
      ["CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", "1"],
      ["CONFIG", "SET", "maxmemory", "0"],
    ]);
    await second.fails(/evicts keys; raise its maxmemory/);
  });

  test("names the keys that the server cannot store, and copies all others", async () => {
    await using redis = await start("--databases", "2");
    await write([
      ["SET", "k", "v"],
      ["JSON.SET", "document", "$", '"secret"'],
      ["BF.ADD", "filter", "a"],
      ["SELECT", "5"],
      ["SET", "far", "v"],
    ]);
    await using follow = await following(redis.url);
    follow.process.kill("SIGINT");
    await follow.fails(/not complete: the warnings name 3 skipped items/);
    for (const text of [
      "unknown command 'JSON.SET'",
      "unknown command 'BF.LOADCHUNK'",
      'keyspace 5, key "far"',
    ])
      expect(follow.err).toContain(text);
    expect(follow.err).not.toContain("secret");
    await cli(cluster().addresses(), "export", redis.url, "--detach");
    expect(await redis.client.call("KEYS", "*")).toBe("*1\r\n$1\r\nk");
  });

  test("follows a split, and scans again when the history no longer reaches back", async () => {
    await using redis = await start();
    await withCluster({ nodes: 1, shards: 4, groups: 1, flags: ["--history-ms", "1000"] }, async (own) => {
      const fill = (value: string) =>
        write(
          numbers(100).map((i) => ["SET", `k${i}`, value]),
          own,
        );
      await using follow = new ExportProcess(own, redis.url);
      await follow.caughtUp();
      await fill("before");
      const split = await cli(own.addresses(), "split", "0-3", "--yes");
      expect(split.code, split.errors).toBe(0);
      await fill("after");
      for (const i of numbers(100)) await copied(redis, `k${i}`, "after");
      follow.process.kill("SIGSTOP");
      await write([["DEL", "k1"]], own);
      using client = await own.connect();
      const watcher = client.watch({ key: "k1" });
      await watcher.ready;
      const after = watcher.token;
      watcher.close();
      await eventually("a compacted log", async () => {
        await write(
          numbers(8).map((i) => ["SET", `{k1}${i}`, Buffer.alloc(2 ** 20, i)]),
          own,
        );
        using probe = client.watch({ key: "k1", after });
        await write(
          [
            ["SET", "k1", "probe"],
            ["DEL", "k1"],
          ],
          own,
        );
        return await probe[Symbol.asyncIterator]()
          .next()
          .then(
            () => false,
            ({ code }) => code === "COMPACTED",
          );
      });
      follow.process.kill("SIGCONT");
      await follow.says(/trying again.*caught up again/s);
      await follow.complete();
      await expectCopyOf(usualPeer!, [redis], own);
    });
  });

  test.each<[string[], RegExp]>([
    [["export", "redis://ann:secret@127.0.0.1:1"], /needs --follow/],
    [["export", "redis://ann:secret@127.0.0.1:1/3", "--follow"], /the URL must not name one/],
    [
      ["export", "redis://ann:secret@127.0.0.1:1", "--follow", "--prefix", "a"],
      /--prefix cannot be combined/,
    ],
    [["export", "all.rdb", "--follow"], /--follow needs the URL of a Redis server/],
    [["compare", "redis:/ann:secret@127.0.0.1:1"], /needs the URL of a Redis server/],
  ])("%p is refused, and does not print the password", async (args, message) => {
    const { code, output, errors } = await cli(cluster().addresses(), ...args);
    expect([code === 0, output + errors]).toEqual([false, expect.stringMatching(message)]);
    expect(errors).not.toContain("secret");
  });
});

describe.skipIf(usualPeer === undefined)("compare", () => {
  test("needs the documented permissions, and names a missing one at once", async () => {
    await using redis = await start();
    await withCluster({ nodes: 1 }, async (own) => {
      const data = [
        ["SELECT", "3"],
        ["RPUSH", "list", "a"],
      ];
      await run(redis.client, data);
      const userOf = (name: string, ...rules: string[]) => [
        "ACL",
        "SETUSER",
        name,
        "on",
        ">pw",
        "~*",
        "+@read",
        "+function|list",
        ...rules,
      ];
      await write([...data, userOf("ann"), userOf("bob", "+select")], own);
      const file = join(own.nodes[0]!.dataDirectory, "../password");
      await Bun.write(file, "pw");
      const compareAs = (user: string) =>
        cli(own.addresses(), "--user", user, "--password-file", file, "compare", redis.url);
      expect((await compareAs("ann")).errors).toMatch(/NOPERM .*select/);
      expect((await compareAs("bob")).output).toContain("no differences");
    });
  });

  test("finds no difference after an import, and then each planted one", async () => {
    await using redis = await start();
    await run(redis.client, [
      ...everyEncoding(testSeed(import.meta.file), 20_000),
      ["FUNCTION", "LOAD", LIBRARY],
    ]);
    expect((await cli(cluster().addresses(), "import", redis.url)).code).toBe(0);
    expect(await cli(cluster().addresses(), "compare", redis.url)).toMatchObject({
      code: 0,
      output: expect.stringMatching(/^compared 41 keys .* no differences\n$/),
    });
    await write([
      ["APPEND", "string:0", "x"],
      ["LSET", "list:large", "30000", "x"],
      ["ZINCRBY", "zset:large", "1e-9", "member 19999"],
      ["PEXPIREAT", "hash:packed", `${DEADLINE_MS + 1}`],
      ["PERSIST", "string:1"],
      ["XACK", "stream:large", "workers", "3-0"],
      ["XCLAIM", "stream:small", "workers", "second", "0", "3-0", "JUSTID"],
      ["XGROUP", "SETID", "stream:empty", "group", "5"],
      ["DEL", "set:16"],
      ["SET", "set:32", "text"],
      ["FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("hello", "bye")],
      ["FUNCTION", "LOAD", LIBRARY.replaceAll("greet", "meet")],
      ["SELECT", "6"],
      ["SET", "\x1b[2J", "1"],
    ]);
    const { code, output } = await cli(cluster().addresses(), "compare", redis.url);
    expect([code, output.trim().split("\n").sort()]).toEqual([
      1,
      [
        `compared 41 keys of 127.0.0.1:${redis.port}: 13 differences`,
        'the function library "greetings" differs in its value',
        'the function library "meetings" exists only in the cluster',
        'the key "\\x1b[2J" in database 6 exists only in the cluster',
        'the key "hash:packed" in database 0 differs in its expiry time',
        'the key "list:large" in database 0 differs in its value',
        'the key "set:16" in database 0 exists only in Redis',
        'the key "set:32" in database 0 differs in its type',
        'the key "stream:empty" in database 0 differs in its consumer groups',
        'the key "stream:large" in database 0 differs in its pending entries',
        'the key "stream:small" in database 0 differs in its pending entries',
        'the key "string:0" in database 0 differs in its value',
        'the key "string:1" in database 0 differs in its expiry time',
        'the key "zset:large" in database 0 differs in its value',
      ],
    ]);
    expect((await cli(cluster().addresses(), "compare", `${redis.url}/15`)).code).toBe(0);
  });
});
