/** `import --follow` with real Redis servers: what it refuses, and how it continues. */
import { afterEach, describe, expect, test } from "bun:test";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { expectCopyOf, FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { empty } from "../support/redis-round-trip.ts";
import { rounds } from "../support/rounds.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { LIBRARY, type Peer, run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const WAIT_MS = 20_000;
const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2, flags: ["--step-mib", "17"] });
const start = (...options: string[]): Promise<Peer> => startPeer(usualPeer!, ...SOURCE_OPTIONS, ...options);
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

const expectFailure = (follow: FollowProcess, message: RegExp): Promise<void> => follow.fails(message);

const copied = (key: string, value: string): Promise<boolean> =>
  eventually(`${key} in the copy`, async () => (await ask("GET", key)).endsWith(`\n${value}`));

describe.skipIf(usualPeer === undefined)("import --follow", () => {
  afterEach(() => empty(cluster()));

  test("refuses a cluster with keys, a source without replication, and a key that it cannot store", async () => {
    await using redis = await start("--databases", "20");
    await ask("SET", "mine", "1");
    await expectFailure(new FollowProcess(cluster(), redis.url, "--yes"), /needs an empty one/);
    expect(await ask("DEL", "mine")).toBe(":1");
    await run(redis.client, [
      ["SET", "k", "v"],
      ["SELECT", "17"],
      ["SET", "far", "v"],
    ]);
    await expectFailure(
      new FollowProcess(cluster(), redis.url),
      /key "far": the last database is 15.*nothing was written/s,
    );
    for (const rules of [["-replconf"], ["+replconf", "-psync"]]) {
      await run(redis.client, [["ACL", "SETUSER", "default", ...rules]]);
      await expectFailure(new FollowProcess(cluster(), redis.url), /refuses replication.*without --follow/);
    }
    expect(await ask("DBSIZE")).toBe(":0");
  });

  test("keeps a key whose deadline is extended while no import runs, and lets keys expire after the cut-over", async () => {
    await using redis = await start();
    await using first = await following(redis.url);
    await run(redis.client, [
      ["SET", "lease", "1", "PX", "3000"],
      ["SET", "last", "1"],
    ]);
    await copied("last", "1");
    first.process.kill("SIGTERM");
    expect(await first.exitCode()).toBe(130);
    expect(await redis.client.call("PEXPIRE", "lease", "1000000")).toBe(":1");
    await eventually("the first deadline", async () => (await ask("EXISTS", "lease")) === ":0", {
      intervalMs: 200,
    });
    await using second = await following(redis.url);
    await run(redis.client, [["INCR", "lease"]]);
    await second.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
    using events = await RespClient.connect(cluster().nodes[0]!.port);
    await events.call("SUBSCRIBE", "__keyevent@0__:expired");
    await ask("PEXPIRE", "lease", "1");
    expect(await events.next()).toEndWith("lease");
  });

  test("stops at a command that Flotilla lacks, and at one that fails, also in the next run", async () => {
    await using redis = await start();
    await using first = await following(redis.url, "--no-read-only");
    await ask("SET", "jobs", "written by another program");
    await run(redis.client, [["MULTI"], ["INCR", "n"], ["LPUSH", "jobs", "x"], ["EXEC"]]);
    await expectFailure(first, /LPUSH on the key "jobs" in database 0: the cluster replied WRONGTYPE/);
    await expectFailure(new FollowProcess(cluster(), redis.url, "--no-read-only"), /LPUSH on the key "jobs"/);
    expect(await ask("EXISTS", "n")).toBe(":0");
    await ask("DEL", "jobs");
    await run(redis.client, [
      ["SWAPDB", "0", "1"],
      ["INCR", "n"],
    ]);
    await expectFailure(
      new FollowProcess(cluster(), redis.url),
      /SWAPDB in database 0: Flotilla does not have this command. .* change the programs that send it\. The import/,
    );
    expect(await ask("GET", "n")).toBe("$1\r\n1");
    expect((await cli(cluster().addresses(), "import", redis.url, "--detach")).output).toContain(
      "ended the import",
    );
    await expectFailure(new FollowProcess(cluster(), redis.url), /needs an empty one/);
  });

  test("stops at a value that exceeds the limit, and names its key", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    await run(redis.client, [["SET", "over", "x".repeat(8 * 2 ** 20 + 1)]]);
    await expectFailure(follow, /SET on the key "over" in database 0: .* limit/);
  });

  test("stops at a command that exceeds the limit only with its encoding", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    const fields = numbers(100_000).map((i) => i.padEnd(165));
    await run(redis.client, [["XADD", "wide", "*", ...fields]]);
    await expectFailure(follow, /XADD on the key "wide" in database 0: .* limit/);
  });

  test("divides a transaction whose small SETs together exceed the limit of one command", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    await run(redis.client, [
      ["EVAL", "for i = 1, 300 do redis.call('SET', i, string.rep('x', 60000)) end", "0"],
    ]);
    await follow.complete();
    expect(follow.err).toContain('dividing a transaction that begins with SET on the key "1"');
    expect(follow.err).toContain("the import continues with its parts");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("applies each of 100,000 writes of one script once, although it is killed among them", async () => {
    await using redis = await start();
    await using first = await following(redis.url);
    // Five times as many writes as stay atomic, and several rounds of the import.
    const script = `
      for i = 1, 100000 do
        redis.call('SELECT', i % 1000 == 0 and 1 or 0)
        redis.call('INCR', 'n')
      end`;
    await run(redis.client, [["EVAL", script, "0"]]);
    await eventually("the first part", async () => (await ask("EXISTS", "n")) === ":1");
    await first.kill();
    await using second = new FollowProcess(cluster(), redis.url);
    await second.complete();
    expect(second.err).toContain("continuing the import");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("loads payloads that expand beyond the limits of RESTORE, from the snapshot and from the stream", async () => {
    await using redis = await start();
    await run(redis.client, [
      ["EVAL", "for i = 1, 260000 do redis.call('RPUSH', 'many', 0) end", "0"],
      ["EVAL", "for i = 1, 150 do redis.call('RPUSH', 'large', string.rep('x', 100000)) end", "0"],
      ["EXPIRE", "many", "9000"],
    ]);
    await using follow = await following(redis.url);
    const script = `
      redis.call('SET', 'copy', redis.call('INCR', 'n'))
      redis.call('RESTORE', 'copy', 9000000, redis.call('DUMP', 'large'), 'REPLACE')
      redis.call('RPUSH', 'copy', 'last')`;
    await run(redis.client, [
      ["EVAL", script, "0"],
      ["MOVE", "many", "1"],
      ["WAIT", "1", "60000"],
    ]);
    await follow.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("loads a stream with more trimmed pending entries than one RESTORE should carry", async () => {
    await using redis = await start();
    // The import stops using RESTORE above 50,000 pending entries, and RESTORE fails above 250,000.
    const count = rounds(52_000, 260_000);
    const script = `
      for i = 1, ${count} do
        redis.call('XADD', 's', 'MAXLEN', 100, i .. '-0', 'f', i)
        redis.call('XREADGROUP', 'GROUP', 'g', i % 2, 'STREAMS', 's', '>')
      end`;
    await run(redis.client, [
      ["XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"],
      ["EVAL", script, "0"],
      ["XDEL", "s", `${count - 50}-0`],
      ["XCLAIM", "s", "g", "1", "0", `${count - 9}-0`, `${count - 5}-0`, "RETRYCOUNT", "7"],
    ]);
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.complete();
    for (const command of [
      ["XPENDING", "s", "g"],
      ["XINFO", "GROUPS", "s"],
      ["XRANGE", "s", "-", "+"],
    ])
      expect(await ask(...command)).toBe(await redis.client.call(...command));
    const deliveries = `
      local counts = {}
      for i, entry in ipairs(redis.call('XPENDING', KEYS[1], 'g', '${count - 10}', '+', 10)) do counts[i] = entry[4] end
      return table.concat(counts)`;
    expect(await ask("EVAL", deliveries, "1", "s")).toBe("$10\r\n1711171111");
  });

  test("divides a block that outlasts the timeout, and applies each of its writes once", async () => {
    await using redis = await start();
    await run(redis.client, [["ZADD", "{a}z", ...numbers(5000).flatMap((i) => [i, i])]]);
    await using follow = await following(redis.url, "--timeout", "700");
    const union = ["ZUNIONSTORE", "{a}sum", "2", "{a}sum", "{a}z"];
    // All commands then arrive in one round.
    follow.process.kill("SIGSTOP");
    await run(redis.client, [...numbers(rounds(75, 150)).map(() => union), ["SET", "{a}last", "1"]]);
    follow.process.kill("SIGCONT");
    await eventually("the last write", async () => (await ask("EXISTS", "{a}last")) === ":1", {
      intervalMs: 200,
    });
    await follow.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("a second import stops the first, and a lost backlog needs consent", async () => {
    await using redis = await start();
    await using first = await following(redis.url);
    await using second = await following(redis.url);
    await run(redis.client, [["INCR", "n"]]);
    await expectFailure(first, /another import has taken over/);
    await copied("n", "1");
    await second.kill();
    await run(redis.client, [
      ["DEL", "n"],
      ["SET", "other", "1"],
      ["CONFIG", "SET", "repl-backlog-size", "16kb"],
      ...numbers(20).map(() => ["SET", "filler", "x".repeat(100_000)]),
    ]);
    await expectFailure(
      new FollowProcess(cluster(), redis.url),
      /backlog .* no longer reaches.*Nothing was deleted/,
    );
    expect(await ask("GET", "n")).toBe("$1\r\n1");
    await using third = await following(redis.url, "--yes");
    await third.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("the import of another server needs consent, and until then leaves the running one alone", async () => {
    await using redis = await start();
    await using other = await start();
    await run(other.client, [["SET", "other", "1"]]);
    await using first = await following(redis.url);
    await expectFailure(
      new FollowProcess(cluster(), other.url),
      /import of another server.*Nothing was deleted/,
    );
    await run(redis.client, [["INCR", "n"]]);
    await copied("n", "1");
    await first.kill();
    await using second = await following(other.url, "--yes");
    await second.complete();
    await expectCopyOf(usualPeer!, [other], cluster());
  });

  test("does not complete the copy while the source takes writes, and continues afterwards", async () => {
    await using redis = await start();
    await using first = await following(redis.url);
    const failure = expectFailure(first, /cannot complete the copy: .* still takes writes/);
    first.process.kill("SIGINT");
    while (Bun.peek.status(failure) === "pending") await redis.client.call("INCR", "n");
    await failure;
    await using second = await following(redis.url);
    await second.complete();
    expect(second.err).toContain("continuing the import");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("loads a new snapshot after a kill during the load", async () => {
    await using redis = await start();
    await run(redis.client, [["DEBUG", "POPULATE", "100000"]]);
    await using first = new FollowProcess(cluster(), redis.url);
    await eventually("the first keys", async () => (await ask("RANDOMKEY")) !== "$-1");
    await first.kill();
    await run(redis.client, [["FLUSHALL"], ["SET", "k", "v"]]);
    await using second = await following(redis.url);
    expect(second.err).toContain("loading a new one");
    await second.complete();
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("follows a replica through a reconnection and its promotion", async () => {
    await using primary = await start();
    await using replica = await start("--replicaof", "127.0.0.1", `${primary.port}`);
    const write = (): Promise<unknown> =>
      run(primary.client, [
        ["SELECT", "3"],
        ["INCR", "n"],
        ["WAIT", "1", "0"],
      ]);
    await write();
    await write();
    // The stream that follows the snapshot has no SELECT.
    await using follow = await following(replica.url);
    await write();
    await run(replica.client, [["CLIENT", "KILL", "TYPE", "replica"]]);
    await write();
    await run(replica.client, [
      ["REPLICAOF", "NO", "ONE"],
      ["INCR", "m"],
      ["WAIT", "1", "0"],
    ]);
    expect(await ask("GET", "m")).toBe("$1\r\n1");
    await follow.complete();
    expect(await replica.client.call("INFO", "stats")).toContain("sync_full:1\r\n");
    await expectCopyOf(usualPeer!, [replica], cluster());
  });

  test("does not complete the copy of a replica that has lost its primary", async () => {
    await using primary = await start();
    await using replica = await start("--replicaof", "127.0.0.1", `${primary.port}`);
    await run(primary.client, [
      ["INCR", "n"],
      ["WAIT", "1", "0"],
    ]);
    await using first = await following(replica.url);
    await run(primary.client, [
      ["ACL", "SETUSER", "default", "-psync", "-sync"],
      ["CLIENT", "KILL", "TYPE", "replica"],
      ["INCR", "n"],
    ]);
    await eventually("the loss of the primary", async () =>
      (await replica.client.call("INFO", "replication")).includes("master_link_status:down"),
    );
    first.process.kill("SIGINT");
    await expectFailure(first, /cannot complete the copy: .* is a replica without a primary/);
    expect((await cli(cluster().addresses(), "import", replica.url, "--detach")).output).toContain(
      "ended the import",
    );
  });

  test("does not complete a copy of which one shard has lost its mark", async () => {
    await using redis = await start();
    const key = keyPerShard(4)[3]!;
    await run(redis.client, [["SET", key, "1"]]);
    await using follow = await following(redis.url);
    // With --redirect moved, FLUSHDB deletes the marks of the shards of one node.
    const [version] = (await ask("IMPORTMARK", key, "GET")).split("\r\n")[1]!.split(" ");
    expect(await ask("IMPORTMARK", key, "SET", version!, "")).toBe("+OK");
    follow.process.kill("SIGINT");
    await expectFailure(follow, /the cluster was flushed/);
  });

  test("keeps a key that a client writes while the snapshot arrives", async () => {
    await using redis = await start("--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "1000");
    await using follow = new FollowProcess(cluster(), redis.url);
    await eventually("a waiting replica", async () =>
      (await redis.client.call("INFO", "replication")).includes("state=wait_bgsave"),
    );
    await ask("SET", "mine", "1");
    await run(redis.client, [["CONFIG", "SET", "repl-diskless-sync-delay", "0"]]);
    await expectFailure(follow, /needs an empty one/);
    expect(await ask("GET", "mine")).toBe("$1\r\n1");
  });

  test("carries flushes, functions, and commands beyond the limits of a transaction", async () => {
    await using redis = await start();
    await using follow = await following(redis.url);
    const large = "x".repeat(6 * 1024 * 1024);
    await run(redis.client, [
      ...[
        ["MSET", "a", "1", "b", "2"],
        ["SELECT", "2"],
        ["SET", "a", "1"],
        ["FLUSHALL"],
        ["SET", "b", "1"],
        ["FLUSHDB"],
        ["SELECT", "0"],
      ],
      ...[
        ["MSET", "c", "1", "d", "2"],
        ["MULTI"],
        ["INCR", "e"],
        ["FLUSHDB"],
        ["INCR", "a"],
        ["INCR", "b"],
        ["EXEC"],
      ],
      ...[
        ["FUNCTION", "LOAD", LIBRARY],
        ["FUNCTION", "DELETE", "greetings"],
        ["FUNCTION", "LOAD", LIBRARY],
      ],
      ...[["MULTI"], ["SET", "x", large], ["SET", "y", large], ["SET", "z", large], ["EXEC"]],
      ["RPUSH", "long", ...numbers(20_000)],
    ]);
    await follow.complete();
    expect(follow.err).toContain('dividing a transaction that begins with SET on the key "x"');
    expect(await ask("FCALL", "greet", "0")).toBe("$5\r\nhello");
    await expectCopyOf(usualPeer!, [redis], cluster());
  });

  test("follows every primary of a Redis Cluster, and stops if a slot moves", async () => {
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
          client.pipeline(numbers(2000).map((i) => ["RPUSH", `k${Number(i) % 20}`, i])),
        ),
      );
    await write();
    for (let kill = 0; kill < 2; kill++) {
      await using _ = await following(first.url);
      await write();
    }
    await using follow = await following(second.url);
    await follow.complete();
    await expectCopyOf(usualPeer!, [first, second], cluster());

    await empty(cluster());
    await using again = await following(first.url);
    const secondId = (await second.client.call("CLUSTER", "MYID")).split("\r\n")[1]!;
    for (const { client } of [second, first])
      await run(client, [["CLUSTER", "SETSLOT", "5", "NODE", secondId]]);
    await expectFailure(again, /hash slots of the Redis Cluster have moved/);
    await expectFailure(new FollowProcess(cluster(), first.url), /have moved.*Nothing was deleted/);
  });

  test("follows the new primary of a Redis Cluster when the former one is silent", async () => {
    const [primaryBus, replicaBus] = freePorts(2).map(String) as [string, string];
    await using primary = await start("--cluster-enabled", "yes", "--cluster-port", primaryBus);
    await using replica = await start("--cluster-enabled", "yes", "--cluster-port", replicaBus);
    const reports = ({ client }: Peer, command: Word[], text: string): Promise<boolean> =>
      eventually(text, async () => (await client.call(...command)).includes(text), { intervalMs: 100 });
    await run(primary.client, [
      ["CLUSTER", "ADDSLOTSRANGE", "0", "16383"],
      ["CLUSTER", "MEET", "127.0.0.1", `${replica.port}`, replicaBus],
    ]);
    for (const peer of [primary, replica]) await reports(peer, ["CLUSTER", "INFO"], "cluster_state:ok");
    const primaryId = (await primary.client.call("CLUSTER", "MYID")).split("\r\n")[1]!;
    await run(replica.client, [["CLUSTER", "REPLICATE", primaryId]]);
    await reports(replica, ["INFO"], "master_link_status:up");
    await using follow = await following(replica.url);
    const pid = Number(/process_id:(\d+)/.exec(await primary.client.call("INFO"))![1]);
    await run(primary.client, [
      ["SET", "k", "before"],
      ["WAIT", "2", `${WAIT_MS}`],
    ]);

    process.kill(pid, "SIGSTOP");
    using _ = { [Symbol.dispose]: () => void process.kill(pid, "SIGCONT") };
    await run(replica.client, [["CLUSTER", "FAILOVER", "TAKEOVER"]]);
    await reports(replica, ["SET", "k", "after"], "+OK");
    await copied("k", "after");
    await follow.complete();
  });
});
