/** Values and steps above the lowest limits, on real nodes with the default timings. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { TestStore } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { type ClusterSpec, type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { followBackup, untilCurrent } from "../support/followed-backup.ts";
import { HttpClient } from "../support/http-client.ts";
import { RespClient } from "../support/server/resp-client.ts";

const MIB = 1024 * 1024;
/** With 2,048 MiB, a step may have 65 MiB, and a value 32 MiB. */
const FLAGS = ["--memory-mib", "2048"];
const LARGEST = Buffer.alloc(32 * MIB, Buffer.from(Array.from({ length: 251 }, (_, byte) => byte)));
const HASH = Bun.hash(LARGEST);
const REMEDY = "To allow more, raise --step-mib, which is 65 on n1, n2, n3";

const untilStepMib = (client: Client, stepMib: number) =>
  eventually(`the limit is ${stepMib} MiB`, async () => (await client.topology()).stepMib === stepMib);

function withNodes(spec: ClusterSpec, body: (cluster: TestCluster, client: Client) => Promise<void>) {
  return withCluster({ shards: "default", flags: FLAGS, ...spec }, async (cluster) => {
    await body(cluster, await cluster.connect({ requestTimeoutMs: 60_000 }));
  });
}

async function followerOf(cluster: TestCluster) {
  return cluster.others(await cluster.busiestLeader())[0]!;
}

async function writeEachType(redis: RespClient): Promise<void> {
  const replies = await redis.pipeline([
    ["SET", "string", LARGEST],
    ["HSET", "hash", "small", "1", "field", LARGEST],
    ["RPUSH", "list", "small", LARGEST],
  ]);
  expect(replies).toEqual(["+OK", ":2", ":2"]);
}

async function expectEachType(client: Client): Promise<void> {
  for (const read of ["GET string", "HGET hash field", "LINDEX list 1"])
    expect(Bun.hash(await client.commandBytes<Uint8Array>(read.split(" "))), read).toBe(HASH);
}

test("every protocol writes and reads the largest value through a follower, without an election", () =>
  withNodes({ http: true }, async (cluster, client) => {
    const follower = await followerOf(cluster);
    const terms = async () => (await client.status()).shards.map(({ term }) => term);
    const before = await terms();
    using redis = await RespClient.connect(follower.port);
    using watcher = client.watch({ key: "string" });
    await watcher.ready;
    await writeEachType(redis);
    await expectEachType(client);
    for await (const { value } of watcher) {
      expect(Bun.hash(value!)).toBe(HASH);
      break;
    }

    await client.put("library", LARGEST);
    const http = await HttpClient.connect(follower);
    expect((await http.send("PUT /v1/keys/http", LARGEST)).status).toBeLessThan(300);
    expect(Bun.hash((await http.send("GET /v1/keys/library")).bytes)).toBe(HASH);
    const scanned = await Array.fromAsync(client.scan({ withTypes: false }), ({ key, value }) => [
      fromUtf8(key),
      Bun.hash(value!),
    ]);
    expect(Object.fromEntries(scanned)).toEqual({ http: HASH, library: HASH, string: HASH });

    const moves = await redis.pipeline([
      ["COPY", "hash", "copy"],
      ["LMOVE", "list", "moved", "RIGHT", "LEFT"],
      ["EVAL", "return #redis.call('hget', KEYS[1], 'field')", "1", "copy"],
      ["SETBIT", "bits", `${8 * LARGEST.length - 1}`, "1"],
      ["BITCOUNT", "bits"],
    ]);
    expect(moves.map((reply) => reply.slice(0, 9))).toEqual([":1", "$33554432", ":33554432", ":0", ":1"]);
    expect(await terms()).toEqual(before);
  }));

test("an error names the setting, but only if it would help", () =>
  withNodes({ http: true }, async (cluster, client) => {
    const follower = await followerOf(cluster);
    using redis = await RespClient.connect(follower.port);
    const [tooLong, member] = [Buffer.alloc(LARGEST.length + 1), Buffer.alloc(VALUE_BYTES_MAX + 1)];
    const fill = "for i = 1, 3 do redis.call('set', KEYS[1] .. i, ('x'):rep(3e7)) end";
    const hoard = "local t = {} for i = 1, 20 do t[i] = ('x'):rep(1e7 + i) end";
    for (const command of [
      ["SET", "k", tooLong],
      ["MSET", "a", LARGEST, "b", LARGEST],
      ["SETRANGE", "k", `${LARGEST.length}`, "x"],
      ["EVAL", fill, "1", "k"],
      ["EVAL", hoard, "0"],
    ])
      expect(await redis.call(...command), `${command[0]}`).toEndWith(REMEDY);
    expect(await redis.call("SADD", "k", member)).toEndWith("at most 8388608 are allowed");
    expect(await redis.call("SETRANGE", "k", `${64 * MIB}`, "x")).toEndWith("(proto-max-bulk-len)");
    const refused = { code: "TOO_LARGE", outcome: "notDone" };
    await expect(client.put("k", tooLong)).rejects.toMatchObject(refused);
    const { json } = await (await HttpClient.connect(follower)).send("PUT /v1/keys/k", tooLong);
    expect(JSON.stringify(json)).toContain(REMEDY);
    await client.createKeyspace("carts", { mode: "quorum" });
    await expect((await client.keyspace("carts")).put("k", member)).rejects.toMatchObject(refused);
    expect(await redis.call("DBSIZE")).toBe(":0");
  }));

test("a step across groups takes the largest value", () =>
  withNodes({ shards: 4, groups: 2 }, async (cluster) => {
    using redis = await RespClient.connect(cluster.nodes[1]!.port);
    const block = [["MULTI"], ["SET", "a", LARGEST], ["SET", "b", "1"], ["EXEC"]];
    expect((await redis.pipeline(block)).at(-1)).toBe("*2\r\n+OK\r\n+OK");
    expect(await redis.call("STRLEN", "a")).toBe(`:${LARGEST.length}`);
  }));

test("8,000 delayed jobs of 3 kB move to their queue once, although the leader is killed", () =>
  withNodes({}, async (cluster) => {
    const leader = await cluster.busiestLeader();
    using redis = await RespClient.connect(cluster.others(leader)[0]!.port);
    const jobs = Array.from({ length: 8000 }, (_, id) => ["ZADD", "delayed", "1", `${id}`.padEnd(3000, "j")]);
    await redis.pipeline(jobs);
    const migrate = `local due = redis.call('zrangebyscore', KEYS[1], '-inf', 1)
      redis.call('zremrangebyrank', KEYS[1], 0, #due - 1)
      for i = 1, #due, 100 do redis.call('rpush', KEYS[2], unpack(due, i, i + 99)) end
      return due`;
    const cpuBefore = leader.cpuSeconds();
    const reply = redis.call("EVAL", migrate, "2", "delayed", "ready");
    await eventually("the leader works on the step", () => leader.cpuSeconds() > cpuBefore + 0.3);
    await leader.kill();
    expect((await reply).slice(0, 200)).toStartWith("*8000\r\n");
    expect(
      await redis.pipeline([
        ["ZCARD", "delayed"],
        ["LLEN", "ready"],
      ]),
    ).toEqual([":0", ":8000"]);
  }));

test("a smaller node lowers the limit when it joins, and serves the stored values after a restart", () =>
  withNodes({ nodes: 1, flags: [...FLAGS, "--history-ms", "1000"] }, async (cluster, client) => {
    const [first] = cluster.nodes;
    using redis = await RespClient.connect(first!.port);
    await writeEachType(redis);
    const small = cluster.joiner("n2", "--memory-mib", "512");
    await small.start();
    await untilStepMib(client, 17);
    expect(await redis.call("SET", "k", LARGEST)).toEndWith("which is 17 on n2");
    await eventually("n2 has a replica", async () => {
      const { shards } = await client.topology();
      return shards.every(({ replicas, copies }) => [...replicas, ...copies].some((id) => id === "n2"));
    });
    await cluster.untilCaughtUp(small);
    for (const node of cluster.nodes) await node.kill();
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.untilServing();
    await expectEachType(await cluster.connect({ addresses: [small.address], requestTimeoutMs: 60_000 }));
    using reader = await RespClient.connect(small.port);
    expect((await reader.call("LINDEX", "list", "1")).slice(0, 200)).toStartWith(`$${LARGEST.length}\r\n`);
  }));

test("an archive and an export hold large data, and a small cluster refuses the archive at once", () =>
  withNodes({ nodes: 1 }, async (cluster) => {
    using store = new TestStore();
    using directory = new TestStore();
    const file = join(directory.location, "keys.jsonl");
    using redis = await RespClient.connect(cluster.nodes[0]!.port);
    await redis.call("SET", "before", LARGEST);
    {
      await using _following = followBackup(cluster.addresses(), store);
      await untilCurrent(store);
      await writeEachType(redis);
      await untilCurrent(store);
    }
    expect(await cli(cluster.addresses(), "export", file)).toMatchObject({ code: 0 });
    for (const args of [
      ["restore", store.location],
      ["import", file],
    ]) {
      await withNodes({ nodes: 1 }, async (copy, client) => {
        expect(await cli(copy.addresses(), ...args)).toMatchObject({ code: 0 });
        await expectEachType(client);
        expect(Bun.hash((await client.get("before"))!)).toBe(HASH);
      });
    }
    await withNodes({ nodes: 1, flags: ["--step-mib", "17"] }, async (small, client) => {
      const { code, errors } = await cli(small.addresses(), "restore", store.location);
      expect([code, errors]).toEqual([1, expect.stringContaining("raise --step-mib to 65")]);
      await client.put("k", "the cluster still accepts writes");
    });
  }));

test("a large element returns to its list if its worker is gone", () =>
  withNodes({ nodes: 1 }, async (cluster, client) => {
    await client.commandBytes(["RPUSH", "jobs", LARGEST]);
    const worker = await RespClient.connect(cluster.nodes[0]!.port);
    worker.raw.pause();
    worker.raw.write("BRPOP jobs 0\r\n");
    const untilLength = (length: number) =>
      eventually(`${length} jobs wait`, async () => (await client.command(["LLEN", "jobs"])) === length);
    await untilLength(0);
    worker.raw.close();
    await untilLength(1);
    expect(Bun.hash(await client.commandBytes<Uint8Array>(["LPOP", "jobs"]))).toBe(HASH);
  }));
