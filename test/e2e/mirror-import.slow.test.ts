/** `import --follow` from a real Redis server that refuses replication. */
import { afterEach, describe, expect, test } from "bun:test";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { ExportProcess, expectCopyOf, FollowProcess, MANAGED_OPTIONS } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { empty } from "../support/redis-round-trip.ts";
import { LIBRARY, type Peer, peerNamed, run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2, flags: ["--step-mib", "17"] });
const start = (...options: string[]): Promise<Peer> => startPeer(usualPeer!, ...MANAGED_OPTIONS, ...options);
/** Its settings can be changed. */
const startOpen = (...options: string[]): Promise<Peer> =>
  startPeer(usualPeer!, "--rename-command", "PSYNC", "", "--notify-keyspace-events", "EA", ...options);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`);

async function ask(...words: Word[]): Promise<string> {
  using client = await RespClient.connect(cluster().nodes[0]!.port);
  return await client.call(...words);
}

async function following(url: string, ...flags: string[]): Promise<FollowProcess> {
  const follow = new FollowProcess(cluster(), url, ...flags);
  await follow.caughtUp().catch((error) => follow.kill().then(() => Promise.reject(error)));
  return follow;
}

const copied = (key: string, value: string): Promise<boolean> =>
  eventually(`${key} in the copy`, async () => (await ask("GET", key)).endsWith(`\n${value}`));

async function callsOf({ client }: Peer, command: string): Promise<number> {
  return Number(
    new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(await client.call("INFO", "commandstats"))?.[1] ?? 0,
  );
}

describe.skipIf(usualPeer === undefined)("import --follow without replication", () => {
  afterEach(async () => {
    await cli(cluster().addresses(), "import", "redis://127.0.0.1:1", "--detach");
    await empty(cluster());
  });

  test.each([
    ["", "no keyspace notifications\\."],
    ["A", "no keyspace notifications\\."],
    ["Eg$lsz", "of the classes h t x\\."],
  ])("refuses a server whose notifications are %p, and changes nothing", async (letters, missing) => {
    await using redis = await start("--notify-keyspace-events", letters);
    await new FollowProcess(cluster(), redis.url).fails(
      new RegExp(`${missing} Add the letters E and A to its setting notify-keyspace-events`),
    );
    expect([await redis.client.call("DBSIZE"), await ask("SET", "k", "v")]).toEqual([":0", "+OK"]);
  });

  test.each(["KA", "KEAmn"])(
    "follows the notifications %s, and refuses other writes until the end",
    async (letters) => {
      await using redis = await start("--notify-keyspace-events", letters);
      await run(redis.client, [["SET", "gone", "1"]]);
      await using follow = await following(redis.url);
      await run(redis.client, [
        ["DEL", "gone"],
        ["SET", "a:b__:c\n", "1"],
      ]);
      await copied("a:b__:c\n", "1");
      expect(await ask("SET", "a:b__:c\n", "2")).toStartWith("-READONLY");
      await follow.complete();
      expect(follow.out).toContain("the copy is complete; this run has checked 1 key and followed");
      await expectCopyOf(usualPeer!, [redis], cluster());
      expect(await ask("SET", "a:b__:c\n", "2")).toBe("+OK");
      await new FollowProcess(cluster(), redis.url, "--yes").fails(/needs an empty one/);
    },
  );

  test.each<[string, string[][]]>([
    ["FLUSHDB", [["FLUSHDB"]]],
    [
      "FLUSHALL in a script",
      [
        ["EVAL", "redis.call('FLUSHALL')", "0"],
        ["SET", "later", "1"],
      ],
    ],
    ["SWAPDB", [["SWAPDB", "0", "2"]]],
    ["XACK", [["XACK", "s", "g", "1-0"]]],
    ["XCLAIM", [["XCLAIM", "s", "g", "bob", "0", "1-0"]]],
    ["XAUTOCLAIM", [["XAUTOCLAIM", "s", "g", "bob", "0", "0"]]],
    ["XREADGROUP", [["XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">"]]],
    ["a flush before CONFIG RESETSTAT", [["FLUSHDB"], ["CONFIG", "RESETSTAT"]]],
    [
      "FUNCTION",
      [
        ["FUNCTION", "FLUSH"],
        ["FUNCTION", "LOAD", LIBRARY.replace("greetings", "moved")],
      ],
    ],
  ])("notices %s, which sends no notification, right before the cut-over", async (_, commands) => {
    await using redis = await startOpen();
    await run(redis.client, [
      ["FUNCTION", "LOAD", LIBRARY],
      ...["1", "2"].map((id) => ["XADD", "s", id, "f", "v"]),
      ["XGROUP", "CREATE", "s", "g", "0"],
      ["XGROUP", "CREATECONSUMER", "s", "g", "bob"],
      ["XREADGROUP", "GROUP", "g", "ann", "COUNT", "1", "STREAMS", "s", ">"],
      ...["2", "0"].flatMap((database) => [
        ["SELECT", database],
        ["SET", "both", database],
        ["SET", `only:${database}`, "1"],
      ]),
    ]);
    await using follow = await following(redis.url);
    await run(redis.client, commands);
    await follow.complete();
    expect((await cli(cluster().addresses(), "compare", redis.url)).output).toContain("no differences");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("scans both sides after a lost connection, and after a kill", async () => {
    await using redis = await start();
    const change = (n: string) => [
      ["DEL", `old:${n}`],
      ["SET", `new:${n}`, n],
      ["INCR", "n"],
    ];
    await run(redis.client, [["MSET", "old:1", "1", "old:2", "2"]]);
    await using first = await following(redis.url);
    await run(redis.client, [["MULTI"], ["CLIENT", "KILL", "TYPE", "pubsub"], ...change("1"), ["EXEC"]]);
    await first.says(/closed the connection; trying again.*caught up again/s);
    await expectCopyOf(usualPeer!, [redis], cluster());
    await first.kill();
    await run(redis.client, change("2"));
    await using second = await following(redis.url);
    await second.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("does not complete the copy while a client writes, but does while keys expire", async () => {
    await using redis = await start();
    await using first = await following(redis.url);
    first.process.kill("SIGINT");
    await eventually("the end of the import", async () => {
      await redis.client.call("INCR", "n");
      return first.process.exitCode !== null;
    });
    await first.fails(/still takes writes, such as "incrby" of the key "n" in database 0/);
    await using second = await following(redis.url);
    await run(
      redis.client,
      numbers(2000).map((i) => ["SET", `brief:${i}`, "1", "PX", `${1 + 5 * Number(i)}`]),
    );
    await second.complete();
  });

  test.each<[string, string[][], RegExp]>([
    [
      "turns notifications off",
      [["CONFIG", "SET", "notify-keyspace-events", "Eg$"]],
      /of the classes l s h z t x/,
    ],
    [
      "evicts without notifications",
      [
        [
          "CONFIG",
          "SET",
          "notify-keyspace-events",
          "Eg$lshztx",
          "maxmemory-policy",
          "allkeys-random",
          "maxmemory",
          "1",
        ],
        ["CONFIG", "SET", "maxmemory", "0"],
      ],
      /no notifications of the keys that it evicts/,
    ],
  ])("does not complete the copy if the server %s", async (_, commands, message) => {
    await using redis = await startOpen();
    await run(redis.client, [["SET", "k", "v"]]);
    await using follow = await following(redis.url);
    await run(redis.client, commands);
    follow.process.kill("SIGINT");
    await follow.fails(message);
  });

  test("completes the copy of a server that refuses all writes, also those of the probe", async () => {
    await using redis = await startOpen();
    await using follow = await following(redis.url);
    await run(redis.client, [
      ["SET", "k", "v"],
      ["CONFIG", "SET", "min-replicas-to-write", "99"],
    ]);
    await follow.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("names the keys that it cannot copy, keeps no old value of them, and does not call the copy complete", async () => {
    await using redis = await start("--databases", "20");
    await run(redis.client, [
      ["SET", "grows", "1"],
      ["SET", "kept", "1"],
      ["SELECT", "17"],
      ["SET", "far", "v"],
      ["SELECT", "0"],
    ]);
    await using follow = await following(redis.url);
    expect(follow.out).toContain("except for 1 item that the warnings name");
    await run(redis.client, [
      ["SETRANGE", "grows", `${9 * 2 ** 20}`, "x"],
      ["SELECT", "17"],
      ["DEL", "far"],
    ]);
    follow.process.kill("SIGINT");
    await follow.fails(/not complete: the warnings name 1 skipped item/);
    expect(follow.err).toMatch(
      /skipped keyspace 17, key "far": .* the last database is 15.*no longer a problem: keyspace 17, key "far"/s,
    );
    expect(follow.err).toMatch(/skipped key "grows": .* limit/);
    expect([await ask("EXISTS", "grows"), await ask("EXISTS", "kept")]).toEqual([":0", ":1"]);
  });

  test.each([
    ["with", []],
    ["without", ["--rename-command", "MEMORY", ""]],
  ])(
    "a large, busy list delays no other key, and is not dumped for each change, %s MEMORY USAGE",
    async (_, options) => {
      await using redis = await start(...options);
      const fill = "for i = 1, 50000 do redis.call('RPUSH', 'list', redis.sha1hex(i)) end";
      await run(redis.client, [["EVAL", fill, "0"]]);
      await using follow = await following(redis.url);
      const dumps = await callsOf(redis, "dump");
      const changes = numbers(25);
      for (const i of changes) {
        await run(redis.client, [
          ["LMOVE", "list", "list", "LEFT", "RIGHT"],
          ["SET", "small", i],
        ]);
        await copied("small", i);
      }
      expect((await callsOf(redis, "dump")) - dumps).toBe(changes.length);
      await follow.complete();
      expect(follow.err).toMatch(/the key "list" in database 0 takes .* only after it has stopped changing/);
      await expectCopyOf(usualPeer!, [redis], cluster());
    },
  );

  test("copies a large hash whole although its fields expire during the cut-over", async () => {
    const program = peerNamed("Redis 8.8");
    if (program === undefined) return;
    await using redis = await startPeer(program, ...MANAGED_OPTIONS);
    await run(redis.client, [
      ["EVAL", "for i = 1, 30000 do redis.call('HSET', 'h', i, redis.sha1hex(i):rep(3)) end", "0"],
    ]);
    await using follow = await following(redis.url);
    await run(redis.client, [
      ["EVAL", "for i = 1, 3000 do redis.call('HPEXPIRE', 'h', 20 * i, 'FIELDS', 1, i) end", "0"],
    ]);
    await follow.complete();
    expect(await ask("HMGET", "h", ...numbers(27_000).map((i) => `${3001 + Number(i)}`))).not.toContain(
      "$-1",
    );
  });

  test("names an array and an overlong key, and forgets them after a flush", async () => {
    const program = peerNamed("Redis 8.8");
    if (program === undefined) return;
    await using redis = await startPeer(program, ...MANAGED_OPTIONS);
    await using follow = await following(redis.url);
    await run(redis.client, [
      ["ARSET", "slots", "0", "e"],
      ["SET", "k".repeat(70_000), "1"],
    ]);
    await follow.says(/skipped key "slots"/);
    await follow.says(/a key may have at most 65535 bytes/);
    await run(redis.client, [["FLUSHDB"]]);
    await follow.complete();
  });

  test("a consumer that polls causes no copy of a stream without pending entries", async () => {
    await using redis = await start();
    const read = (key: string) => ["XREADGROUP", "GROUP", "g", "c", "NOACK", "STREAMS", key, ">"];
    await run(
      redis.client,
      numbers(20).flatMap((i) => [
        ["XADD", `s${i}`, "1", "f", "v"],
        ["XGROUP", "CREATE", `s${i}`, "g", "0"],
        ["XGROUP", "CREATECONSUMER", `s${i}`, "g", "c"],
      ]),
    );
    await using follow = await following(redis.url);
    const dumps = await callsOf(redis, "dump");
    await run(redis.client, [read("s7")]);
    await follow.complete();
    expect((await callsOf(redis, "dump")) - dumps).toBe(1);
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("does not mistake the deletions of a client of Valkey for expiry", async () => {
    const program = peerNamed("Valkey 9.1");
    if (program === undefined) return;
    await using redis = await startPeer(program, ...MANAGED_OPTIONS);
    await run(
      redis.client,
      numbers(1000).map((i) => ["SET", i, i]),
    );
    await using follow = await following(redis.url);
    follow.process.kill("SIGINT");
    let deleted = 0;
    await eventually("the end of the import", async () => {
      await redis.client.call("EXPIRE", `${deleted++}`, "0");
      return follow.process.exitCode !== null;
    });
    await follow.fails(/still takes writes, such as EXPIRE/);
  });

  test("completes the copy of a server that has paused its writes", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    await run(redis.client, [
      ["SET", "k", "v"],
      ["CLIENT", "PAUSE", "600000", "WRITE"],
    ]);
    await follow.complete();
    expect(await ask("GET", "k")).toEndWith("v");
    await run(redis.client, [["CLIENT", "UNPAUSE"]]);
  });

  test("keeps the copy of a server that has restarted without its data", async () => {
    const first = await start();
    await run(
      first.client,
      numbers(100).map((i) => ["SET", i, i]),
    );
    await using follow = await following(first.url).finally(() => first[Symbol.asyncDispose]());
    const second = Bun.spawn(
      [usualPeer!.path, "--port", `${first.port}`, "--bind", "127.0.0.1", "--save", "", ...MANAGED_OPTIONS],
      { stdout: "ignore" },
    );
    try {
      const message =
        /has restarted or failed over, and has 0 keys; the copy has about \d+\. Nothing was deleted/;
      await follow.fails(message);
      await new FollowProcess(cluster(), first.url).fails(message);
      expect(await ask("DBSIZE")).toBe(":100");
      await using allowed = await following(first.url, "--yes");
      await allowed.complete();
      expect(await ask("DBSIZE")).toBe(":0");
    } finally {
      second.kill();
    }
  });

  test("stops if a client changes the functions of the cluster, also during a reconnection", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    follow.process.kill("SIGSTOP");
    await run(redis.client, [["CLIENT", "KILL", "TYPE", "normal"]]);
    await ask("FUNCTION", "LOAD", LIBRARY);
    follow.process.kill("SIGCONT");
    await follow.fails(/another client has changed the functions of the cluster/);
  });

  test("a paused import writes nothing after another one has completed the copy", async () => {
    await using redis = await start();
    await using paused = await following(redis.url);
    paused.process.kill("SIGSTOP");
    await using second = await following(redis.url);
    await second.complete();
    await ask("SET", "k", "newer");
    await run(redis.client, [["SET", "k", "older"]]);
    paused.process.kill("SIGCONT");
    await paused.fails(/another import has taken over/);
    expect(await ask("GET", "k")).toEndWith("newer");
  });

  test("another source needs --yes, and the export refuses an unfinished import", async () => {
    await using first = await start();
    await using second = await start();
    await run(first.client, [["SET", "first", "1"]]);
    await run(second.client, [["SET", "second", "1"]]);
    await using earlier = await following(first.url);
    await new FollowProcess(cluster(), second.url).fails(
      /unfinished import of another server.*Nothing was deleted/,
    );
    await new ExportProcess(cluster(), second.url, "--yes").fails(/the cluster holds an unfinished import/);
    await using later = await following(second.url, "--yes");
    await earlier.fails(/another import has taken over/);
    await later.complete();
    await expectCopyOf(usualPeer!, [second], cluster());
  });

  test("needs only the documented permissions", async () => {
    const page = await Bun.file(`${import.meta.dir}/../../docs/reference/import-export.md`).text();
    const rules = /importing with `--follow`, without replication \| `(.*?)`/
      .exec(page)![1]!
      .replaceAll("\\|", "|")
      .split(" ");
    await using redis = await startPeer(usualPeer!, "--notify-keyspace-events", "EA");
    await run(redis.client, [
      ["ACL", "SETUSER", "mirror", "on", ">pw", ...rules],
      ["SELECT", "1"],
      ["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"],
    ]);
    await using follow = await following(redis.url.replace("//", "//mirror:pw@"));
    await run(redis.client, [
      ["XADD", "s", "*", "f", "v"],
      ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"],
    ]);
    await follow.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("subscribes to every primary of a Redis Cluster, and stops if a slot moves", async () => {
    const [firstBus, secondBus] = freePorts(2).map(String) as [string, string];
    await using first = await start("--cluster-enabled", "yes", "--cluster-port", firstBus);
    await using second = await start("--cluster-enabled", "yes", "--cluster-port", secondBus);
    await run(second.client, [["CLUSTER", "ADDSLOTSRANGE", "8000", "16383"]]);
    await run(first.client, [
      ["CLUSTER", "ADDSLOTSRANGE", "0", "7999"],
      ["CLUSTER", "MEET", "127.0.0.1", `${second.port}`, secondBus],
    ]);
    for (const { client } of [first, second])
      await eventually(
        "a working cluster",
        async () => (await client.call("CLUSTER", "INFO")).includes("cluster_state:ok"),
        { intervalMs: 100 },
      );
    // Each primary refuses the keys of the other.
    const write = (): Promise<unknown> =>
      Promise.all(
        [first, second].map(({ client }) =>
          client.pipeline(numbers(200).map((i) => ["RPUSH", `k${Number(i) % 20}`, i])),
        ),
      );
    await write();
    await using follow = await following(second.url);
    await write();
    await run(first.client, [["FLUSHALL"]]);
    await write();
    await follow.complete();
    await expectCopyOf(usualPeer!, [first, second], cluster());
    expect((await cli(cluster().addresses(), "compare", first.url)).output).toContain("compared 20 keys");

    await empty(cluster());
    await using again = await following(first.url);
    const secondId = (await second.client.call("CLUSTER", "MYID")).split("\r\n")[1]!;
    for (const { client } of [second, first])
      await run(client, [["CLUSTER", "SETSLOT", "5", "NODE", secondId]]);
    await again.fails(/hash slots of the Redis Cluster have moved/);
  });
});
