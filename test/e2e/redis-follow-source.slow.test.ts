/**
 * `import --follow` must not harm its source, and must tell the source's own deletions from those of clients.
 */

import { afterEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { READ_ONLY_VERSION } from "../../protocol/import-marks.ts";
import { cli } from "../support/cli.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { FollowProcess, SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { empty } from "../support/redis-round-trip.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { furtherPeers, type Peer, run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const WAIT_MS = 20_000;
const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2 });
const programs = furtherPeers().filter(({ name, version }) => name === usualPeer?.name || version >= 8);

const reports = ({ client }: Peer, text: string): Promise<boolean> =>
  eventually(text, async () => (await client.call("INFO")).includes(text), { intervalMs: 100 });

async function ask(port: number, ...words: Word[]): Promise<string> {
  using client = await RespClient.connect(port);
  return await client.call(...words);
}

const copied = (key: string): Promise<boolean> =>
  eventually(key, async () => (await ask(cluster().nodes[0]!.port, "EXISTS", key)) === ":1");

afterEach(() => empty(cluster()));

describe.each(programs.map((program) => [program.name, program] as const))("following %s", (_, program) => {
  const start = (...options: string[]): Promise<Peer> => startPeer(program, ...SOURCE_OPTIONS, ...options);
  const replicaOf = ({ port }: Peer): Promise<Peer> => start("--replicaof", "127.0.0.1", `${port}`);

  test("FAILOVER chooses the real replica, and the import continues", async () => {
    await using primary = await start();
    await using follow = new FollowProcess(cluster(), primary.url);
    await follow.caughtUp();
    await using replica = await replicaOf(primary);
    await reports(replica, "master_link_status:up");
    expect(
      await run(primary.client, [["SET", "before", "1"], ["WAIT", "2", `${WAIT_MS}`], ["FAILOVER"]]),
    ).toEqual(["+OK", ":2", "+OK"]);
    await reports(replica, "role:master");
    await run(replica.client, [["SET", "after", "1"]]);
    await copied("after");
    await follow.complete();
  });

  test("FAILOVER does not choose the import of a server that has replicated nothing yet", async () => {
    await using primary = await start("--repl-ping-replica-period", "3600");
    await using follow = new FollowProcess(cluster(), primary.url);
    await follow.caughtUp();
    await run(primary.client, [["FAILOVER", "TIMEOUT", "300"]]);
    await reports(primary, "master_failover_state:no-failover");
    expect(await primary.client.call("SET", "k", "v")).toBe("+OK");
  });

  test("WAIT counts the import once the copy has the write, and SHUTDOWN does not wait for its timeout", async () => {
    await using primary = await start("--shutdown-timeout", "3600");
    await using follow = new FollowProcess(cluster(), primary.url);
    await follow.caughtUp();
    for (const count of ["1", "2", "3"]) {
      await run(primary.client, [["INCR", "n"]]);
      expect(await primary.client.call("WAIT", "1", `${WAIT_MS}`)).toBe(":1");
      expect(await ask(cluster().nodes[0]!.port, "GET", "n")).toBe(`$1\r\n${count}`);
    }
    await run(primary.client, [["SET", "last", "1"]]);
    void ask(primary.port, "SHUTDOWN").catch(() => undefined);
    try {
      await follow.says(/connection refused/);
    } finally {
      await ask(primary.port, "SHUTDOWN", "NOW").catch(() => undefined);
    }
    await copied("last");
  });

  test("a Sentinel promotes the real replica, and the import continues with its address", async () => {
    await using primary = await start();
    await using first = new FollowProcess(cluster(), primary.url);
    await first.caughtUp();
    await using replica = await replicaOf(primary);
    await reports(replica, "master_link_status:up");
    await run(primary.client, [
      ["SET", "before", "1"],
      ["WAIT", "2", `${WAIT_MS}`],
    ]);
    const directory = mkdtempSync(join(tmpdir(), "flotilla-sentinel-"));
    const port = freePorts(1)[0]!;
    writeFileSync(
      join(directory, "sentinel.conf"),
      `port ${port}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 ${primary.port} 1\nsentinel down-after-milliseconds main 2000\n`,
    );
    const sentinel = new CommandProcess([program.path, "sentinel.conf", "--sentinel"], directory);
    try {
      await sentinel.says(/\+sdown slave 127.0.0.1:0 /);
      await ask(primary.port, "SHUTDOWN", "NOW").catch(() => undefined);
      await sentinel.says(new RegExp(`\\+switch-master .* ${replica.port}\n`));
      await first.says(/connection refused.* new primary/);
      // The Sentinel has closed the connections of the replica's clients.
      expect(await ask(replica.port, "SET", "after", "1")).toBe("+OK");
      await using second = new FollowProcess(cluster(), replica.url);
      await second.complete();
      expect(second.err).toContain("continuing the import");
      await copied("after");
      expect(await ask(port, "SENTINEL", "REPLICAS", "main")).toContain("127.0.0.1:0");
      await ask(port, "SENTINEL", "RESET", "main");
      expect(await ask(port, "SENTINEL", "REPLICAS", "main")).not.toContain("127.0.0.1:0");
    } finally {
      await sentinel.kill();
      rmSync(directory, { recursive: true });
    }
  });

  test("the import waits for a server with a password that has no room for another client", async () => {
    await using redis = await start();
    await run(redis.client, [["CONFIG", "SET", "requirepass", "secret"]]);
    await using follow = new FollowProcess(cluster(), `redis://:secret@127.0.0.1:${redis.port}`);
    await follow.caughtUp();
    await run(redis.client, [
      ["CONFIG", "SET", "maxclients", "1"],
      ["CLIENT", "KILL", "TYPE", "replica"],
    ]);
    await follow.says(/max number of clients reached; still trying/);
    await run(redis.client, [
      ["CONFIG", "SET", "maxclients", "100"],
      ["SET", "k", "v"],
    ]);
    await copied("k");
    await follow.complete();
  });

  test("a snapshot that the server breaks off names the limit for its buffer", async () => {
    await using redis = await start("--rdb-key-save-delay", "100000", "--repl-backlog-size", "16kb");
    await run(redis.client, [
      ["DEBUG", "POPULATE", "300"],
      ["CONFIG", "SET", "client-output-buffer-limit", "replica 64kb 0 0"],
    ]);
    await using follow = new FollowProcess(cluster(), redis.url);
    await reports(redis, "rdb_bgsave_in_progress:1");
    await run(redis.client, [["SET", "large", "x".repeat(1_000_000)]]);
    expect(await follow.exitCode()).toBe(1);
    expect(follow.err).toMatch(/its log says why.*client-output-buffer-limit replica/);
  });

  if (program.name.startsWith("Valkey"))
    test("late deadlines are reduced as in a snapshot", async () => {
      await using redis = await start();
      await using follow = new FollowProcess(cluster(), redis.url);
      await follow.caughtUp();
      await run(
        redis.client,
        [
          "HSET h a 1 b 1 c 1 d 1",
          "HEXPIREAT h 253402300799 FIELDS 1 a",
          "HEXPIRE h 99999999999 NX FIELDS 1 b",
          "HGETEX h EX 99999999999 FIELDS 1 c",
          "HSETEX h FXX EXAT 253402300799 FIELDS 1 d 2",
          "SET s 1 PXAT 9000000000000000000",
          "PEXPIREAT h 9000000000000000000",
        ].map((line) => line.split(" ")),
      );
      await follow.complete();
      expect(await ask(cluster().nodes[0]!.port, "HPEXPIRETIME", "h", "FIELDS", "4", ..."abcd")).toBe(
        `*4${`\r\n:${2 ** 46 - 1}`.repeat(4)}`,
      );
    });

  test("the copy is not complete while clients delete keys or fields that have not expired", async () => {
    await using redis = await start();
    const fill = `
      for i = 1, 3000 do
        redis.call('SET', 'token' .. i, 1)
        redis.call('SET', 'session' .. i, 1, 'EX', 3600)
        redis.call('HSET', 'hash', i, 1)
      end`;
    await run(redis.client, [["EVAL", fill, "0"]]);
    for (const deletion of ["GETDEL token", "UNLINK session", "HDEL hash "]) {
      await using follow = new FollowProcess(cluster(), redis.url);
      await follow.caughtUp();
      follow.process.kill("SIGINT");
      let count = 0;
      await eventually("the end of the import", async () => {
        await run(redis.client, [`${deletion}${++count}`.split(" ")]);
        return follow.process.exitCode !== null;
      });
      expect(await follow.exitCode(), deletion).toBe(1);
      expect(follow.err).toContain("still takes writes");
    }
  });

  test("the copy is complete although keys and fields expire, also if the source is a replica", async () => {
    await using primary = await start("--hz", "100");
    await using replica = await replicaOf(primary);
    await reports(replica, "master_link_status:up");
    await using follow = new FollowProcess(cluster(), replica.url);
    await follow.caughtUp();
    // Redis 7.2 refuses HPEXPIRE.
    const fill = `
      for i = 1, 600 do
        redis.call('SET', 'key' .. i, 1, 'PX', 20 * i)
        redis.call('HSET', 'hash' .. i, 'f', 1)
        redis.pcall('HPEXPIRE', 'hash' .. i, 20 * i, 'FIELDS', 1, 'f')
      end
      redis.call('SET', 'last', 1)`;
    await run(primary.client, [["EVAL", fill, "0"]]);
    await copied("last");
    await follow.complete();
  });
});

test.skipIf(usualPeer === undefined)(
  "the protection from other writers lasts until the cut-over or --detach, also across a restart",
  async () => {
    await using redis = await startPeer(usualPeer!, ...SOURCE_OPTIONS);
    const [node] = cluster().nodes;
    const write = (): Promise<string> => ask(node!.port, "INCRBY", "visits", "500");
    await run(redis.client, [["SET", "visits", "1"]]);
    {
      await using follow = new FollowProcess(cluster(), redis.url);
      await follow.caughtUp();
      expect(await write()).toStartWith("-READONLY");
    }
    await node!.kill();
    await node!.start();
    expect(await write()).toStartWith("-READONLY");
    // A later run cannot end the protection.
    await using again = new FollowProcess(cluster(), redis.url, "--no-read-only");
    await run(redis.client, [
      ["INCR", "visits"],
      ["SET", "later", "1"],
    ]);
    await copied("later");
    expect(await write()).toStartWith("-READONLY");
    await again.complete();
    expect(await write()).toBe(":502");

    await empty(cluster());
    await using abandoned = new FollowProcess(cluster(), redis.url, "--read-only");
    await abandoned.caughtUp();
    await abandoned.kill();
    expect((await cli(cluster().addresses(), "import", redis.url, "--detach")).code).toBe(0);
    expect(await write()).toBe(":502");
  },
);

test.skipIf(usualPeer === undefined)(
  "an import that may not start again leaves the cluster writable",
  async () => {
    await using redis = await startPeer(usualPeer!, ...SOURCE_OPTIONS, "--repl-backlog-size", "16kb");
    await run(redis.client, [["SET", "a", "1"]]);
    {
      await using follow = new FollowProcess(cluster(), redis.url, "--no-read-only");
      await follow.caughtUp();
    }
    await run(redis.client, Array(100).fill(["SET", "large", "x".repeat(10_000)]));
    await using again = new FollowProcess(cluster(), redis.url, "--read-only");
    expect([await again.exitCode(), again.err]).toEqual([1, expect.stringContaining("Nothing was deleted")]);
    expect(await ask(cluster().nodes[0]!.port, "SET", "own", "1")).toBe("+OK");
  },
);

test.skipIf(usualPeer === undefined)(
  "--read-only protects all groups after a run that has protected only one",
  async () => {
    await using redis = await startPeer(usualPeer!, ...SOURCE_OPTIONS);
    {
      await using follow = new FollowProcess(cluster(), redis.url, "--no-read-only");
      await follow.caughtUp();
    }
    using client = await RespClient.connect(cluster().nodes[0]!.port);
    const keys = keyPerShard(4);
    for (const key of keys.slice(2)) {
      const mark = (await client.call("IMPORTMARK", key, "GET")).split("\r\n")[1]!;
      const swap = ["IMPORTMARK", key, "SET", mark.split(" ")[0]!, READ_ONLY_VERSION + mark];
      await run(client, [["MULTI"], swap, ["EXEC"]]);
    }
    await using again = new FollowProcess(cluster(), redis.url, "--read-only");
    await again.caughtUp();
    const replies = await client.pipeline(keys.map((key) => ["SET", key, "own"]));
    await again.complete();
    expect(replies).toEqual(keys.map(() => expect.stringMatching(/^-READONLY/)));
  },
);

test.skipIf(usualPeer === undefined)("a database may be dropped before the source writes to it", async () => {
  await using redis = await startPeer(usualPeer!, ...SOURCE_OPTIONS);
  using client = await RespClient.connect(cluster().nodes[0]!.port);
  for (const database of ["5", "6"])
    await run(client, [
      ["SELECT", database],
      ["SET", "own", "1"],
      ["DEL", "own"],
    ]);
  await using follow = new FollowProcess(cluster(), redis.url);
  await follow.caughtUp();
  for (const database of ["5", "6"])
    expect((await cli(cluster().addresses(), "keyspace", "drop", database, "--yes")).code).toBe(0);
  await run(redis.client, [
    ["SELECT", "6"],
    ["SET", "k", "v"],
  ]);
  await follow.complete();
  using reader = await RespClient.connect(cluster().nodes[0]!.port);
  expect(
    await run(reader, [
      ["SELECT", "6"],
      ["EXISTS", "k"],
    ]),
  ).toEqual(["+OK", ":1"]);
});

test.skipIf(usualPeer === undefined).each(["Ctrl-C", "a write"])(
  "a copy whose database was dropped is not complete, as %s and --detach report",
  async (event) => {
    await using redis = await startPeer(usualPeer!, ...SOURCE_OPTIONS);
    await run(redis.client, [
      ["SET", "a", "1"],
      ["SELECT", "1"],
      ["SET", "b", "1"],
    ]);
    await using follow = new FollowProcess(cluster(), redis.url);
    await follow.caughtUp();
    await cli(cluster().addresses(), "keyspace", "drop", "1", "--yes");
    if (event === "Ctrl-C") follow.process.kill("SIGINT");
    else await run(redis.client, [["SET", "c", "1"]]);
    const dropped = expect.stringContaining("a database of the copy was dropped");
    expect([await follow.exitCode(), follow.err]).toEqual([1, dropped]);
    await using again = new FollowProcess(cluster(), redis.url);
    expect([await again.exitCode(), again.err]).toEqual([
      1,
      expect.stringContaining("a part of the copy was deleted"),
    ]);
    const detached = await cli(cluster().addresses(), "import", redis.url, "--detach");
    expect([detached.code, detached.errors]).toEqual([0, dropped]);
    expect(detached.output).toContain("the copy is not complete");
  },
);
