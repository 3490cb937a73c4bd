/**
 * CLUSTER, redirects and COMMAND. Where redis-server is installed, its replies in cluster mode are compared
 * with ours.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeId } from "../../../../protocol/ids.ts";
import type { ClientRequest, ShardPlace, Topology } from "../../../../protocol/messages.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { hasRedis72, REDIS_7 } from "../../../../test/support/server/redis-server.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { topologyNode } from "../../../../test/support/topology-node.ts";
import { clusterInfoText, rangesByHolders, slotRanges } from "./cluster-views.ts";

const startServer = serverPerTest();
const start: typeof startServer = (limits, options) => startServer(limits, { preset: "cluster", ...options });
const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [never, never, never];

const place = (leader: never | null, ...replicas: never[]): ShardPlace => ({
  leader,
  term: 3,
  replicas,
  copies: [],
});

function topology(shards: readonly ShardPlace[], port: number, view = 1): Topology {
  const nodes = [n1, n2, n3].map((id, i) => topologyNode(id, `127.0.0.1:${port + i}`));
  return { version: 1, view, clusterId: "c1", nodes, shards };
}

/** The replies to `commands`. An ECHO behind each marks the end of its reply. */
async function transcript(port: number, commands: readonly string[], protocolVersion: 2 | 3 = 2) {
  const client = await RawClient.connect(port);
  const replies: string[] = [];
  for (const command of protocolVersion === 3 ? ["hello 3", ...commands] : commands) {
    client.write(`${command}\r\necho end-of-reply\r\n`);
    const end = "$12\r\nend-of-reply\r\n";
    await client.until(() => client.received.toString().endsWith(end));
    replies.push(client.received.toString().slice(0, -end.length));
    client.received = Buffer.alloc(0);
  }
  client.close();
  return protocolVersion === 3 ? replies.slice(1) : replies;
}

describe("slots in ranges", () => {
  const alike = [place(n1, n1, n2), place(n1, n1, n2), place(n2, n1, n2), place(null, n1, n2)];

  test("adjacent shards with the same nodes are one range, and every slot is in a range", () => {
    const ranges = slotRanges({ shards: alike });
    expect(ranges).toEqual([
      { first: 0, last: 8191, leader: n1, followers: [n2] },
      { first: 8192, last: 12287, leader: n2, followers: [n1] },
      { first: 12288, last: 16383, leader: n1, followers: [n2] },
    ]);
    const many = Array.from({ length: 1024 }, (_, i) => place(i % 2 ? n1 : n2, n1, n2));
    const covered = slotRanges({ shards: many }).reduce((sum, { first, last }) => sum + last - first + 1, 0);
    expect(covered).toBe(16384);
  });

  test("ranges with the same nodes are one group, even if they are not adjacent", () => {
    const shards = [place(n1, n1, n2), place(n2, n1, n2), place(n1, n1, n2)];
    expect(rangesByHolders({ shards: [...shards, shards[1]!] }).map((group) => group.length)).toEqual([2, 2]);
  });

  test("the state of the cluster is fail while a shard has no leader", () => {
    const [failed, whole] = [topology(alike, 1), topology([place(n1, n1)], 1)];
    const info = clusterInfoText(n2, failed, failed);
    expect(info).toContain("cluster_state:fail\r\n");
    expect(info).toContain("cluster_slots_ok:12288\r\ncluster_slots_pfail:0\r\ncluster_slots_fail:4096\r\n");
    expect(info).toContain("cluster_size:2\r\ncluster_current_epoch:3\r\ncluster_my_epoch:3\r\n");
    expect(clusterInfoText(n1, whole, whole)).toContain("cluster_state:ok\r\n");
  });
});

test("each node has one role in every reply of CLUSTER", async () => {
  const n4 = nodeId("n4");
  const shards = [
    place(n1, n1, n2, n3),
    place(n2, n1, n2, n3),
    place(null, n2, n3),
    place(n2, n1, n2, n4 as never),
  ];
  for (const redirect of ["moved", "forward"] as const) {
    const { port, handler, server } = await start({}, { redirect });
    const known = topology(shards, 7001);
    handler.topology = { ...known, nodes: [...known.nodes, topologyNode(n4, "127.0.0.1:7004")] };
    const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
    const masters = redirect === "moved" ? [7001, 7002] : [7001];
    const replicas = [7001, 7002, 7003, 7004].filter((one) => !masters.includes(one));
    const ranges: [number, number, ...[string, number][]][] = await client.send("CLUSTER", ["SLOTS"]);
    const portsAt = (index: number, end?: number) =>
      [
        ...new Set(
          ranges.flatMap((range) => range.slice(index, end).map((node) => (node as [string, number])[1])),
        ),
      ].sort();
    expect([redirect, portsAt(2, 3), portsAt(3)]).toEqual([redirect, masters, replicas]);
    const lines = String(await client.send("CLUSTER", ["NODES"]))
      .trim()
      .split("\n");
    const roles = lines.map((line) => [
      Number(line.match(/:(\d+)@/)![1]),
      line.split(" ")[2]!.match(/master|slave/)![0],
    ]);
    expect(roles).toEqual(
      [7001, 7002, 7003, 7004].map((one) => [one, masters.includes(one) ? "master" : "slave"]),
    );
    expect(String(await client.send("CLUSTER", ["INFO"]))).toContain(`cluster_size:${masters.length}\r\n`);
    // A replica names its master.
    const ids = lines.map((line) => line.split(" ")[0]!);
    expect(ids).toContain(lines[2]!.split(" ")[3]!);
    client.close();
    await server.stop();
  }
});

describe("--redirect moved", () => {
  // `a` has slot 15495, in the last shard; `b` has slot 3300, in the first.
  const shards = [place(n1, n1, n2), place(n2, n1, n2), place(n2, n2, n3), place(n2, n1, n2)];

  test("a command for another node's key is answered MOVED, and not run", async () => {
    const { port, handler } = await start({}, { redirect: "moved" });
    handler.topology = topology(shards, 7001);
    expect(await transcript(port, ["set a 1", "get a", "set b 1", "get b", "incr a"])).toEqual([
      "-MOVED 15495 127.0.0.1:7002\r\n",
      "-MOVED 15495 127.0.0.1:7002\r\n",
      "+OK\r\n",
      "$1\r\n1\r\n",
      "-MOVED 15495 127.0.0.1:7002\r\n",
    ]);
    expect((await transcript(port, ["info stats"]))[0]).toContain("flotilla_moved:3\r\n");
  });

  test("keys in different slots are refused, and keys in one slot served", async () => {
    const { port, handler } = await start({}, { redirect: "moved" });
    handler.topology = topology(shards, 7001);
    const crossSlot = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
    const commands = ["mset a 1 b 2", "mget b a", "del b a", "mset {b}x 1 {b}y 2", "mget {b}x {b}y b"];
    expect(await transcript(port, commands)).toEqual([
      crossSlot,
      crossSlot,
      crossSlot,
      "+OK\r\n",
      "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n",
    ]);
  });

  test("READONLY lets this node's replica serve reads, but no writes", async () => {
    const { port, handler } = await start({}, { redirect: "moved" });
    handler.topology = topology(shards, 7001);
    const asked: ClientRequest[] = [];
    const execute = handler.execute.bind(handler);
    handler.execute = (request, ...rest) => {
      asked.push(request);
      execute(request, ...rest);
    };
    // `foo` has slot 12182. This node has no replica of its shard.
    const replies = await transcript(port, [
      "readonly",
      "get a",
      "mget a {a}2",
      "set a 1",
      "get foo",
      "readwrite",
      "get a",
    ]);
    expect(replies).toEqual([
      "+OK\r\n",
      "$-1\r\n",
      "*2\r\n$-1\r\n$-1\r\n",
      "-MOVED 15495 127.0.0.1:7002\r\n",
      "-MOVED 12182 127.0.0.1:7002\r\n",
      "+OK\r\n",
      "-MOVED 15495 127.0.0.1:7002\r\n",
    ]);
    const reads = asked.filter(({ kind }) => kind === "get" || kind === "query");
    expect(reads.map((read) => "consistency" in read && read.consistency)).toEqual(["stale", "stale"]);
  });

  test("a command for a shard without a leader is forwarded, not refused", async () => {
    const { port, handler } = await start({}, { redirect: "moved" });
    handler.topology = topology(
      shards.map((shard) => ({ ...shard, leader: null, term: 4 })),
      7001,
    );
    const routings: string[] = [];
    const execute = handler.execute.bind(handler);
    handler.execute = (request, sink, requestId, routing) => {
      if (request.kind === "put") routings.push(routing);
      execute(request, sink, requestId, routing);
    };
    expect(await transcript(port, ["set a 1"])).toEqual(["+OK\r\n"]);
    expect(routings).toEqual(["forward"]);
  });
});

test.each(["forward", "moved"] as const)(
  "a node that does not know the shards yet says that it is loading (--redirect %s)",
  async (redirect) => {
    const { port, handler } = await start({}, { redirect });
    const known = await handler.ownTopology();
    const loading = "-LOADING Redis is loading the dataset in memory\r\n";
    const commands = ["set a 1", "get a", "cluster slots", "cluster info", "dbsize", "nope"];
    // A node that has joined has a topology without shards. An empty cluster would make clients forget all
    // nodes.
    handler.topology = { ...known, view: 0, shards: [] };
    const replies = await transcript(port, commands);
    expect(replies.slice(0, -1)).toEqual(commands.slice(0, -1).map(() => loading));
    expect(replies.at(-1)).toStartWith("-ERR unknown command 'nope'");
    const [echo, info] = await transcript(port, ["echo a", "info"]);
    expect(echo).toBe("$1\r\na\r\n");
    expect(info).toContain("loading:1\r\nloading_eta_seconds:1\r\n");
    handler.topology = { ...known, view: 1 };
    await eventually("the node serves", async () => (await transcript(port, ["set a 1"]))[0] === "+OK\r\n");
    expect((await transcript(port, ["info persistence"]))[0]).toContain("loading:0\r\n");
  },
);

test("in forward mode with several groups, the asked node is the master and redirects nothing", async () => {
  const { port, handler } = await start();
  handler.topology = topology([place(n2, n1, n2), place(n3, n3)], 7001);
  const [slots, set, hello] = await transcript(port, ["cluster slots", "set a 1", "hello 2"]);
  expect(slots).toMatch(/^\*1\r\n\*5\r\n:0\r\n:16383\r\n\*4\r\n\$9\r\n127.0.0.1\r\n:7001\r\n\$40\r\n/);
  expect([...slots!.matchAll(/:700(\d)\r\n/g)].map(([, node]) => node)).toEqual(["1", "2", "3"]);
  expect(set).toBe("+OK\r\n");
  expect(hello).toContain("cluster");
});

test("node ids are the same on every node, and differ between clusters", async () => {
  const ids: string[] = [];
  for (const clusterId of ["c1", "c1", "c2"]) {
    const { port, handler, server } = await start();
    handler.topology = { ...topology([place(n1, n1)], 7001), clusterId };
    ids.push((await transcript(port, ["cluster myid"]))[0]!);
    await server.stop();
  }
  expect(ids[0]).toMatch(/^\$40\r\n[0-9a-f]{40}\r\n$/);
  expect(ids[1]).toBe(ids[0]!);
  expect(ids[2]).not.toBe(ids[0]!);
});

test("CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT find the keys of a slot", async () => {
  const { port } = await start({}, { shards: 2 });
  const commands = ["mset {b}1 x {b}2 x {b}3 x a x c x", "cluster countkeysinslot 3300"];
  commands.push("cluster getkeysinslot 3300 2", "cluster getkeysinslot 3300 0", "cluster countkeysinslot 1");
  expect((await transcript(port, commands)).slice(1)).toEqual([
    ":3\r\n",
    "*2\r\n$4\r\n{b}1\r\n$4\r\n{b}2\r\n",
    "*0\r\n",
    ":0\r\n",
  ]);
});

/** Both servers reply the same, except for node ids, ports, times and epochs. */
const COMMANDS = [
  "cluster slots",
  "cluster shards",
  "cluster nodes",
  "cluster myid",
  "cluster keyslot foo",
  "cluster keyslot",
  "cluster slots x",
  "cluster countkeysinslot 7",
  "cluster countkeysinslot 16384",
  "cluster countkeysinslot x",
  "cluster getkeysinslot 7 5",
  "cluster getkeysinslot 16384 5",
  "cluster getkeysinslot 7 -1",
  "cluster getkeysinslot 7 x",
  "cluster replicas nope",
  "cluster slaves nope",
  "cluster foo",
  "readonly",
  "get a",
  "readwrite",
  "asking",
  "mget a b",
  "mset a 1 b 2",
  "del a b c",
  "exists a b",
  "set {t}a 1",
  "mget {t}a {t}b",
  "del {t}a {t}b",
  "dbsize",
  "info cluster",
  "config get cluster-enabled",
];
describe.skipIf(REDIS_7 === null)("redis-server in cluster mode", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-redis-cluster-"));
  let server: Bun.Subprocess | undefined;
  let started: Promise<number> | undefined;
  afterAll(async () => {
    server?.kill();
    await server?.exited;
    rmSync(directory, { recursive: true });
  });

  const redis = (): Promise<number> => {
    started ??= startRedis();
    return started;
  };

  async function startRedis(): Promise<number> {
    for (;;) {
      // Its cluster bus uses the port 10000 above.
      const port = 20_000 + Math.floor(Math.random() * 20_000);
      const options = ["--port", port, "--cluster-enabled", "yes", "--save", "", "--dir", directory];
      const args = [...options, "--bind", "127.0.0.1", "--cluster-announce-ip", "127.0.0.1"].map(String);
      server = Bun.spawn([REDIS_7!, ...args], { stdout: "ignore" });
      let client: RawClient | undefined;
      while (client === undefined && server.exitCode === null) {
        client = await RawClient.connect(port).catch(() => undefined);
      }
      if (client === undefined) continue;
      client.close();
      const [reply] = await transcript(port, ["cluster addslotsrange 0 16383"]);
      if (!reply!.startsWith("+OK")) {
        // Another process has the port, or the server is still loading.
        server.kill();
        await server.exited;
        continue;
      }
      while (!(await transcript(port, ["cluster info"]))[0]!.includes("cluster_state:ok"));
      return port;
    }
  }

  test("has the same replies, in RESP2 and RESP3", async () => {
    const theirs = await redis();
    const own = await start({}, { redirect: "moved" });
    own.handler.topology = {
      ...topology([place(n1, n1)], own.port),
      nodes: [topologyNode(n1, `127.0.0.1:${own.port}`)],
    };
    for (const version of [2, 3] as const) {
      const expected = await transcript(theirs, COMMANDS, version);
      const found = await transcript(own.port, COMMANDS, version);
      for (const [i, command] of COMMANDS.entries()) {
        expect([version, command, plain(found[i]!, own.port)]).toEqual([
          version,
          command,
          plain(expected[i]!, theirs),
        ]);
      }
    }
    // Redis' CLUSTER INFO has more statistics; the other fields are the same.
    const names = (reply: string) =>
      [...reply.matchAll(/^(cluster_(?!stats)\w+):/gm)].map(([, name]) => name);
    const [info] = await transcript(theirs, ["cluster info"]);
    expect(names((await transcript(own.port, ["cluster info"]))[0]!)).toEqual(names(info!));
  });

  // Flags, tips and argument names change between versions.
  test.if(hasRedis72)("has the same COMMAND INFO and COMMAND DOCS for the commands of both", async () => {
    const theirs = new Bun.RedisClient(`redis://127.0.0.1:${await redis()}`);
    const own = new Bun.RedisClient(`redis://127.0.0.1:${(await start()).port}`);
    try {
      const ownDocs = await own.send("COMMAND", ["DOCS"]);
      // MONITOR takes filters only here, and scripts may call WAITAOF since Redis 7.4.
      const names = Object.keys(ownDocs).filter(
        (name) => ownDocs[name].subcommands === undefined && name !== "monitor" && name !== "waitaof",
      );
      const docs = await theirs.send("COMMAND", ["DOCS", ...names]);
      const infos = await theirs.send("COMMAND", ["INFO", ...names]);
      const ownInfos = await own.send("COMMAND", ["INFO", ...names]);
      let compared = 0;
      for (const [i, name] of names.entries()) {
        if (infos[i] === null) continue;
        compared++;
        expect([name, withoutNotes(ownInfos[i])]).toEqual([name, withoutNotes(infos[i])]);
        // The two words of NO ONE are in a group of their own in Redis.
        if (["replicaof", "slaveof"].includes(name)) continue;
        const partsOf = DESCRIBED_DIFFERENTLY.test(name) ? optionsOf : argumentsOf;
        expect([name, partsOf(ownDocs[name])]).toEqual([name, partsOf(docs[name])]);
      }
      expect(compared).toBeGreaterThan(40);
    } finally {
      theirs.close();
      own.close();
    }
  });
});

function plain(reply: string, port: number): string {
  return reply
    .replace(/[0-9a-f]{40}/g, "<id>")
    .replaceAll(`@${port + 10_000}`, "@<bus>")
    .replaceAll(`@${port}`, "@<bus>")
    .replaceAll(`${port}`, "<port>")
    .replace(/(- 0) \d+ \d+ connected/, "$1 <time> <epoch> connected")
    .replace(/(replication-offset\r\n:)\d+/, "$1<offset>")
    .replace(/^([$=])\d+(\r\n(?:txt:)?<id> )/m, "$1<length>$2");
}

/** An entry of COMMAND INFO without the notes on its keys. */
function withoutNotes(info: unknown[]) {
  return info.map((field, i) =>
    i === 8 ? (field as Record<string, unknown>[]).map((spec) => ({ ...spec, notes: undefined })) : field,
  );
}

/**
 * Redis groups or names the arguments of these commands differently, or declares a score or a weight as an
 * integer.
 */
const DESCRIBED_DIFFERENTLY =
  /^(psubscribe|z(add|incrby|rangestore|(inter|union)(store)?)|geo(add|search.*|radius.*)|sort(_ro)?|x(add|trim|read(group)?))$/;

/** The words of all options in an entry of COMMAND DOCS, sorted, without newer ones. */
function optionsOf(docs: unknown): string[] {
  const words: string[] = JSON.stringify(docs).match(/(?<="token":")\w+/g) ?? [];
  // COUNT is newer only as an aggregate.
  const isNewer = (word: string) =>
    NEWER_OPTIONS.includes(word) || (word === "COUNT" && words.includes("AGGREGATE"));
  return words.filter((word) => !isNewer(word)).sort();
}

/** Options that Redis or Valkey added after 7.2. */
const NEWER_OPTIONS: readonly unknown[] =
  "NOVALUES NOSCORES IFEQ IFNE IFDEQ IFDNE DIFF DIFF1 ANDOR ONE KEEPREF DELREF ACKED BYPOLYGON IDMP IDMPAUTO CLAIM".split(
    " ",
  );

/**
 * The arguments in an entry of COMMAND DOCS, without their history, the names of groups, and newer options.
 */
function argumentsOf(docs: { arguments?: readonly Record<string, unknown>[] }): unknown {
  const known = docs.arguments?.filter(({ token }) => !NEWER_OPTIONS.includes(token));
  return known?.map((argument) => ({
    name: argument.arguments === undefined ? argument.name : undefined,
    type: argument.type,
    token: argument.token,
    flags: argument.flags,
    keySpec: argument.key_spec_index,
    arguments: argumentsOf(argument),
  }));
}

test("CLUSTER KEYSLOT respects hash tags", async () => {
  const client = await RawClient.connect((await start()).port);
  client.write("CLUSTER KEYSLOT foo\r\nCLUSTER KEYSLOT x{foo}y\r\n");
  expect(await client.expect(":12182\r\n".repeat(2))).toBe(":12182\r\n".repeat(2));
});
