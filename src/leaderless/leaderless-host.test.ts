import { describe, expect, test } from "bun:test";
import { keyspaceId, logIndex, type NodeId, nodeId, shardId } from "../../protocol/ids.ts";
import {
  type ClientResponse,
  type Get,
  NO_SESSION,
  type Put,
  type QuorumLevel,
} from "../../protocol/messages.ts";
import { KEYSPACE, LeaderlessCluster, LWW, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { testSeed } from "../../test/support/seed.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { StorageError } from "../storage/storage-error.ts";
import { QuorumSets } from "./core/replica-sets.ts";
import { timestampAt } from "./core/version.ts";
import { FIRST_PATIENCE_MS } from "./write-coordinator.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [NodeId, NodeId, NodeId];

const put = (key: string, value: string, level?: QuorumLevel, context?: Uint8Array): Put => ({
  kind: "put",
  stamp: NO_SESSION,
  key: utf8(key),
  value: utf8(value),
  condition: "always",
  keyspace: KEYSPACE,
  quorum: level === undefined && context === undefined ? undefined : { level, context },
});
const get = (key: string, consistency: Get["consistency"] = "linearizable"): Get => ({
  kind: "get",
  key: utf8(key),
  consistency,
  keyspace: KEYSPACE,
});
const erase = (key: string) =>
  ({ kind: "delete", stamp: NO_SESSION, key: utf8(key), keyspace: KEYSPACE }) as const;
const add = (key: string, delta: bigint) =>
  ({ kind: "increment", stamp: NO_SESSION, key: utf8(key), delta, keyspace: KEYSPACE }) as const;

function clocked<Request extends Put | Get>(request: Request, clock: number): Request {
  request.clock = clock;
  return request;
}

/** Lets `count` turns of the event loop end, at the same virtual time. */
async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}

async function started(
  ...options: ConstructorParameters<typeof LeaderlessCluster>
): Promise<LeaderlessCluster> {
  const cluster = new LeaderlessCluster(...options);
  await cluster.pass(10);
  return cluster;
}

async function read(
  cluster: LeaderlessCluster,
  node: NodeId,
  key: string,
  level: Get["consistency"] = "quorum",
) {
  const answer = await cluster.answer(node, get(key, level));
  if (answer.kind !== "value") return answer;
  return answer.value === undefined ? undefined : fromUtf8(answer.value);
}

describe("a leaderless keyspace", () => {
  const random = () => seededRandom(testSeed("quorum-host"));

  test("serves reads and writes on any node, also when one of three is lost", async () => {
    const cluster = await started(random());
    expect(await cluster.answer(n1, put("k", "one"))).toEqual({ kind: "boolean", value: true });
    expect(await read(cluster, n2, "k")).toBe("one");
    cluster.stop(n1);
    expect(await read(cluster, n3, "k")).toBe("one");
    expect(await cluster.answer(n2, put("k", "two"))).toEqual({ kind: "boolean", value: true });
    expect(await read(cluster, n3, "k")).toBe("two");
  });

  test("refuses at once, and does nothing, where too few replicas can be reached", async () => {
    const cluster = await started(random());
    cluster.isolate(n1);
    const answer = await cluster.answer(n1, put("k", "v"));
    expect(answer).toMatchObject({ kind: "error", error: "UNAVAILABLE" });
    expect(await cluster.answer(n1, put("k", "v", "one"))).toEqual({ kind: "boolean", value: true });
    expect(await read(cluster, n1, "k", "one")).toBe("v");
    expect(await cluster.answer(n1, put("k", "v", 4))).toMatchObject({ error: "BAD_REQUEST" });
  });

  test("a client that passes on the clock writes above all that it has seen, on any replica", async () => {
    const cluster = await started(random());
    cluster.members.get(n2)!.skewMs = -5_000;
    cluster.isolate(n2);
    const answer = await cluster.answer(n1, clocked(put("k", "first", "one"), 0));
    expect(answer.clock).toBeGreaterThan(0);
    await cluster.answer(n2, clocked(put("k", "second", "one"), answer.clock!));
    cluster.heal();
    await cluster.pass(500);
    expect(await read(cluster, n3, "k", "all")).toBe("second");
    // A client can't push the clock into the future.
    const farMs = cluster.clock.wallMs() + 3_600_000;
    await cluster.answer(n1, clocked(put("k", "third"), timestampAt(farMs)));
    const late = (await cluster.answer(n1, clocked(get("k"), 0))).clock;
    expect(late).toBeLessThan(timestampAt(farMs));
  });

  test("a request that waits for a paused replica is answered by one that comes back", async () => {
    const cluster = await started(random());
    await cluster.answer(n1, put("k", "v"));
    cluster.stop(n3);
    cluster.paused.add(n2);
    const answers = Promise.all([cluster.execute(n1, put("k", "w")), cluster.execute(n1, get("k"))]);
    await cluster.pass(50);
    cluster.start(n3);
    const startedMs = cluster.clock.nowMs();
    let isAnswered = false;
    void answers.then(() => {
      isAnswered = true;
    });
    await cluster.clock.until(() => isAnswered);
    expect(cluster.clock.nowMs() - startedMs).toBeLessThan(FIRST_PATIENCE_MS + 100);
    expect((await answers).map(({ kind }) => kind)).toEqual(["boolean", "value"]);
  });

  test("with a sloppy quorum, one replica acknowledges a write for others that it can't reach", async () => {
    const cluster = await started(random(), 3, { ...LWW, sloppy: true });
    cluster.isolate(n1);
    expect(await cluster.answer(n1, put("k", "v"))).toEqual({ kind: "boolean", value: true });
    expect(await cluster.answer(n1, put("k", "w", "all"))).toEqual({ kind: "boolean", value: true });
    // Reads are not sloppy: a majority has to answer.
    expect(await read(cluster, n1, "k")).toMatchObject({ error: "UNAVAILABLE" });
    expect(await read(cluster, n2, "k")).toBeUndefined();
    cluster.heal();
    await cluster.pass(500);
    expect(await read(cluster, n2, "k", "one")).toBe("w");
    // Nothing was lost on the way: a replica that only loses messages is asked again before its hint counts.
    cluster.lossPercent = 100;
    expect(await cluster.answer(n2, put("k", "x"))).toEqual({ kind: "boolean", value: true });
    expect(cluster.clock.nowMs()).toBeGreaterThan(1_500);
  });

  test("a later write wins, although its node's clock is behind", async () => {
    const cluster = await started(random());
    cluster.members.get(n2)!.skewMs = -5_000;
    await cluster.answer(n1, put("k", "first"));
    await cluster.answer(n2, put("k", "second"));
    expect(await read(cluster, n3, "k")).toBe("second");
  });

  test("after a cut no read at a majority is old, and all replicas agree soon without reads", async () => {
    const cluster = await started(random());
    await cluster.answer(n1, put("k", "old"));
    cluster.isolate(n3);
    await cluster.answer(n1, put("k", "new"));
    await cluster.answer(n1, erase("gone"));
    cluster.heal();
    expect(await read(cluster, n3, "k")).toBe("new");
    await cluster.pass(500);
    expect(cluster.recordsOf(n3)).toEqual(cluster.recordsOf(n1));
  });

  test("a replica that lost its disk gets everything back by a repair", async () => {
    const cluster = await started(random(), 3, LWW, { intervalMs: 1_000 });
    for (let i = 0; i < 50; i++) await cluster.answer(n1, put(`k${i}`, `v${i}`));
    cluster.stop(n3);
    cluster.start(n3, new MemoryEngine());
    expect(Object.keys(cluster.recordsOf(n3))).toHaveLength(0);
    await cluster.pass(3_000);
    expect(cluster.recordsOf(n3)).toEqual(cluster.recordsOf(n1));
  });

  test("a thousand shards that do not change are compared with a few messages, and count as repaired", async () => {
    const cluster = await started(random(), 3, LWW, { intervalMs: 1_000 });
    cluster.shards = new Set(Array.from({ length: 1_000 }, (_, shard) => shardId(shard)));
    await cluster.answer(n2, put("k", "v"));
    await cluster.pass(3_000);
    cluster.frames = 0;
    await cluster.pass(10_000);
    expect(cluster.frames).toBeLessThan(200);
    const nowMs = cluster.clock.wallMs();
    for (const { host } of cluster.members.values()) {
      expect(host.status!.repairedAtMs).toBeWithin(nowMs - 2_000, nowMs);
    }
  });

  test("deletions that all replicas have are forgotten, although nothing differs", async () => {
    const cluster = await started(random(), 3, LWW, { intervalMs: 1_000, graceMs: 5_000 });
    await cluster.answer(n1, erase("k"));
    await cluster.pass(3_000);
    expect(Object.keys(cluster.recordsOf(n1))).toHaveLength(1);
    await cluster.pass(5_000);
    for (const node of [n1, n2, n3]) expect(cluster.recordsOf(node)).toEqual({});
  });

  test("a shard with many keys gets a deeper hash tree, and is compared with a replica that lacks one", async () => {
    const cluster = await started(random(), 3, LWW, { intervalMs: 1_000_000 });
    const entries = Array.from({ length: 5_000 }, (_, i) => ({ key: utf8(`k${i}`), value: utf8("v") }));
    const batch = { kind: "batch", stamp: NO_SESSION, entries, keyspace: KEYSPACE } as const;
    expect(await cluster.answer(n1, batch)).toEqual({ kind: "boolean", value: true });
    // The first repair ends.
    await cluster.pass(1_000);
    cluster.stop(n3);
    cluster.start(n3, new MemoryEngine());
    const repair = cluster.members.get(n1)!.host.repair.repair(SHARD);
    await cluster.pass(5_000);
    expect(await repair).toBe(true);
    expect(cluster.recordsOf(n3)).toEqual(cluster.recordsOf(n1));
  });

  test("a stopped host asks nothing of its engine, which may be closed", async () => {
    let questions = 0;
    const closed = () => {
      questions++;
      throw new StorageError("CLOSED", "the store is closed");
    };
    const cluster = await started(random(), 3, LWW, { intervalMs: 100 });
    await cluster.answer(n1, put("k", "v"));
    const { engine, host } = cluster.members.get(n1)!;
    void host.repair.repair(SHARD);
    host.stop();
    Object.assign(engine, { getSync: closed, iterate: closed, write: async () => closed() });
    cluster.stop(n2);
    expect(host.status).toBeUndefined();
    await cluster.pass(1_000);
    expect(questions).toBe(0);
  });

  test("what was deleted is forgotten in the end, and stays deleted", async () => {
    const cluster = await started(random(), 3, LWW, { intervalMs: 1_000, graceMs: 5_000 });
    await cluster.answer(n1, put("k", "v"));
    cluster.isolate(n3);
    await cluster.answer(n1, erase("k"));
    await cluster.pass(20_000);
    // A replica is away that still has the value.
    expect(Object.keys(cluster.recordsOf(n1))).toHaveLength(1);
    cluster.heal();
    await cluster.pass(20_000);
    for (const node of [n1, n2, n3]) expect(cluster.recordsOf(node)).toEqual({});
    expect(await read(cluster, n3, "k", "one")).toBeUndefined();
  });

  test("concurrent values stay until a client has seen them", async () => {
    const cluster = await started(random(), 3, { ...LWW, conflicts: "siblings" });
    await cluster.answer(n1, put("k", "a", "quorum"));
    await cluster.answer(n2, put("k", "b", "quorum"));
    const both = await cluster.answer(n3, get("k"));
    if (both.kind !== "siblings") throw new Error(`found ${both.kind}`);
    expect(both.values.map(fromUtf8).sort()).toEqual(["a", "b"]);
    await cluster.answer(n1, put("k", "c", "quorum", both.context));
    expect(await cluster.answer(n2, get("k"))).toMatchObject({ values: [utf8("c")] });
  });

  test("a node that has deleted its data does not begin its sum anew", async () => {
    const cluster = await started(random(), 3, { ...LWW, conflicts: "counter" });
    await cluster.answer(n1, add("n", 18n));
    const { host } = cluster.members.get(n1)!;
    await cluster.clock.until(() => host.prepareShard(SHARD));
    // At `one`, the node does not read its earlier sum from the others first.
    await cluster.answer(n1, { ...add("n", 4n), quorum: { level: "one", context: undefined } });
    expect(await read(cluster, n2, "n", "all")).toBe("22");
  });

  test("increments of all nodes add up", async () => {
    const cluster = await started(random(), 3, { ...LWW, conflicts: "counter" });
    cluster.isolate(n3);
    await Promise.all([n1, n2].map((node) => cluster.answer(node, add("c", 5n))));
    cluster.heal();
    expect(await cluster.answer(n3, add("c", -1n))).toMatchObject({ kind: "integer" });
    await cluster.pass(1_000);
    for (const node of [n1, n2, n3]) expect(await read(cluster, node, "c")).toBe("9");
  });

  test("a scan merges what the replicas have, in order and without deleted keys", async () => {
    const cluster = await started(random());
    cluster.isolate(n3);
    for (let i = 0; i < 30; i++) await cluster.answer(n1, put(`k${i + 10}`, `v${i}`));
    for (let i = 0; i < 30; i += 2) await cluster.answer(n1, erase(`k${i + 10}`));
    cluster.heal();
    const scan = {
      kind: "scan",
      start: utf8("k12"),
      end: utf8("k30"),
      limit: 5,
      keysOnly: false,
      consistency: "quorum",
      shard: shardId(0),
      keyspace: KEYSPACE,
    } as const;
    const page = await cluster.answer(n3, scan);
    if (page.kind !== "entries") throw new Error(JSON.stringify(page));
    expect(page.entries.map(({ key }) => fromUtf8(key))).toEqual(["k13", "k15", "k17", "k19", "k21"]);
    expect(page.more).toBe(true);
  });
});

describe("an acknowledged write of a leaderless keyspace", () => {
  const random = () => seededRandom(testSeed("quorum-host writes"));
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);

  /** Writes `value` to `node` alone. */
  async function putAlone(
    cluster: LeaderlessCluster,
    node: NodeId,
    key: string,
    value: string,
  ): Promise<void> {
    cluster.isolate(node);
    await cluster.answer(node, put(key, value, "one"));
    cluster.heal();
  }

  test("outlives the read repair of an older value", async () => {
    const cluster = await started(random());
    for (const key of keys) {
      await putAlone(cluster, n2, key, "older");
      await putAlone(cluster, n3, key, "newer");
      await read(cluster, n1, key);
    }
    await cluster.pass(500);
    for (const key of keys) expect(await read(cluster, n1, key, "all")).toBe("newer");
  });

  test("outlives a deadline that was set on the value before it", async () => {
    const cluster = await started(random(), 3, { ...LWW, read: "one" });
    for (const key of keys) await cluster.answer(n1, put(key, "older", "all"));
    cluster.isolate(n1);
    for (const key of keys) await cluster.answer(n2, put(key, "newer"));
    cluster.members.get(n1)!.skewMs = -5_000;
    cluster.heal();
    const condition = { ifNone: false, ifSome: false, ifLater: false, ifEarlier: false };
    const expire = {
      kind: "expire",
      expiry: "after",
      expiryMs: 60_000,
      condition,
      answersOld: false,
    } as const;
    for (const key of keys) {
      const request = { ...expire, stamp: NO_SESSION, key: utf8(key), keyspace: KEYSPACE };
      await cluster.answer(n1, request);
    }
    await cluster.pass(500);
    for (const key of keys) expect(await read(cluster, n1, key, "all")).toBe("newer");
  });

  test("wins over what its client has read, although the clock of its node is behind", async () => {
    const cluster = await started(random());
    cluster.members.get(n2)!.skewMs = 8_000;
    await cluster.pass(200);
    for (const key of keys) {
      await putAlone(cluster, n2, key, "seen");
      expect(await read(cluster, n1, key, "all")).toBe("seen");
      await cluster.answer(n1, put(key, "answer", "one"));
    }
    await cluster.pass(500);
    for (const key of keys) expect(await read(cluster, n3, key, "all")).toBe("answer");
  });

  test("was acknowledged by replicas that have it, not by late answers from before a restart", async () => {
    // A write to two of four replicas does not read first.
    const cluster = await started(random(), 4, { ...LWW, write: 2 });
    void cluster.execute(n1, put("k", "before"));
    // The answers are on their way when the node starts again.
    await cluster.clock.until(() => Object.keys(cluster.recordsOf(n2)).length === 1);
    await turns(3);
    cluster.lossPercent = 100;
    cluster.stop(n1);
    cluster.start(n1);
    await turns(3);
    expect(await cluster.answer(n1, put("k", "after"))).toMatchObject({ error: "TIMEOUT" });
  });

  test("is not counted, and not looked for, on a node that has no replica", async () => {
    const cluster = await started(random());
    cluster.withoutReplica.add(n3).add(n2);
    expect(await cluster.answer(n1, put("k", "v"))).toMatchObject({ kind: "error" });
    expect(await cluster.answer(n1, get("k"))).toMatchObject({ kind: "error" });
  });
});

test("a node that lags behind a change of the replicas serves as soon as it knows of it", async () => {
  const cluster = await started(seededRandom(testSeed("quorum-host members")), 4);
  await cluster.answer(n1, put("k", "before"));
  cluster.outdated.set(n1, cluster.sets);
  cluster.sets = new QuorumSets({ voters: cluster.nodes, outgoing: [], learners: [] }, logIndex(2));
  // The first write is refused in its read round, the second one while it is replicated.
  const answers = [put("a", "v"), put("b", "v", 2), get("k")].map((request) => cluster.execute(n1, request));
  await cluster.pass(300);
  cluster.outdated.clear();
  await cluster.pass(300);
  expect(await Promise.all(answers)).toEqual([
    { kind: "boolean", value: true },
    { kind: "boolean", value: true },
    { kind: "value", value: utf8("before"), ageMs: 0 },
  ]);
});

test.each([false, true])(
  "a node that does not learn the new replicas soon refuses, so that clients go to another one, sloppy: %p",
  async (sloppy) => {
    const random = seededRandom(testSeed("quorum-host late members"));
    const cluster = await started(random, 3, { ...LWW, sloppy });
    await cluster.answer(n1, put("k", "before"));
    cluster.outdated.set(n1, cluster.sets);
    cluster.sets = new QuorumSets({ voters: cluster.nodes, outgoing: [], learners: [] }, logIndex(2));
    const answers: ClientResponse[] = [];
    const page = { kind: "scan", start: utf8(""), end: undefined, limit: 1, keysOnly: false } as const;
    const scan = { ...page, consistency: "quorum", shard: shardId(0), keyspace: KEYSPACE } as const;
    for (const request of [put("k", "after"), get("k"), scan]) {
      void cluster.execute(n1, request).then((answer) => answers.push(answer));
    }
    await cluster.pass(sloppy ? 1_400 : 800);
    expect(answers.map((answer) => answer.kind === "error" && answer.error).sort()).toEqual([
      sloppy ? "TIMEOUT" : "UNAVAILABLE",
      "UNAVAILABLE",
      "UNAVAILABLE",
    ]);
  },
);

test("a scan is answered once, and soon if the other nodes have deleted their replicas", async () => {
  const cluster = await started(seededRandom(testSeed("quorum-host given up replicas")));
  for (const node of [n2, n3]) {
    cluster.members.get(node)!.host.prepareShard(SHARD);
    cluster.withoutReplica.add(node);
  }
  const page = { kind: "scan", start: utf8(""), end: undefined, limit: 1, keysOnly: false } as const;
  const scan = { ...page, consistency: "all", shard: SHARD, keyspace: KEYSPACE } as const;
  const answers: ClientResponse[] = [];
  const sink = { reply: (_: number, response: ClientResponse) => void answers.push(response) };
  cluster.members.get(n1)!.host.execute(SHARD, scan, sink, 0);
  await cluster.pass(100);
  expect(answers).toMatchObject([{ kind: "error", error: "UNAVAILABLE" }]);
  // Without any answer it ends when its time is up.
  cluster.paused.add(n2).add(n3);
  cluster.members.get(n1)!.host.execute(SHARD, scan, sink, 0);
  await cluster.pass(3_000);
  expect(answers).toHaveLength(2);
});

test("the data of a dropped keyspace goes, and that of one that the node has not heard of yet stays", async () => {
  const cluster = await started(seededRandom(testSeed("quorum-host keyspaces")), 1);
  const { host } = cluster.members.get(n1)!;
  await cluster.answer(n1, put("k", "v"));
  host.keepKeyspaces(new Set(), KEYSPACE, utf8("notes"));
  await cluster.pass(10);
  expect(await read(cluster, n1, "k")).toBe("v");
  void cluster.execute(n1, put("on its way", "v"));
  expect(host.keyspaceNotes).toEqual(utf8("notes"));
  host.keepKeyspaces(new Set(), keyspaceId(KEYSPACE + 1), utf8("more notes"));
  await cluster.pass(10);
  expect(cluster.recordsOf(n1)).toEqual({});
});

test("a node with a full disk still reads counters on which the replicas disagree", async () => {
  const random = seededRandom(testSeed("quorum-host full reads"));
  const cluster = await started(random, 3, { ...LWW, conflicts: "counter" });
  cluster.isolate(n1);
  await cluster.answer(n2, add("k", 3n));
  cluster.members.get(n1)!.engine.write = () =>
    Promise.reject(Object.assign(new Error("the disk is full"), { code: "READ_ONLY" }));
  cluster.heal();
  expect(await read(cluster, n1, "k")).toBe("3");
});

test("the data of a dropped keyspace goes, although the disk is full at first", async () => {
  const cluster = await started(seededRandom(testSeed("quorum-host drop")), 1);
  const { engine, host } = cluster.members.get(n1)!;
  await cluster.answer(n1, put("k", "v"));
  const write = engine.write.bind(engine);
  engine.write = () => Promise.reject(Object.assign(new Error("the disk is full"), { code: "READ_ONLY" }));
  host.keepKeyspaces(new Set(), keyspaceId(KEYSPACE + 1), utf8("notes"));
  await cluster.pass(100);
  engine.write = write;
  await cluster.pass(10_000);
  expect([cluster.recordsOf(n1), host.keyspaceNotes]).toEqual([{}, utf8("notes")]);
});

describe("a deleted key of a leaderless keyspace stays deleted", () => {
  const random = () => seededRandom(testSeed("quorum-host deletions"));
  const QUICK = { intervalMs: 1_000, graceMs: 2_000, timeoutMs: 500 };

  test("although the clock of the deleting node is behind", async () => {
    const cluster = await started(random(), 3, LWW, QUICK);
    cluster.members.get(n2)!.skewMs = -8_000;
    await cluster.answer(n1, put("k", "v", "all"));
    await cluster.pass(5_000);
    cluster.isolate(n3);
    await cluster.answer(n2, erase("k"));
    await cluster.pass(20_000);
    cluster.heal();
    await cluster.pass(5_000);
    expect(await read(cluster, n1, "k", "all")).toBeUndefined();
  });

  test("although a learner has missed the deletion", async () => {
    const cluster = await started(random(), 3, LWW, QUICK);
    await cluster.answer(n1, put("k", "v", "all"));
    cluster.sets = new QuorumSets({ voters: [n1, n2], outgoing: [], learners: [n3] }, logIndex(2));
    cluster.isolate(n3);
    await cluster.answer(n1, erase("k"));
    await cluster.pass(20_000);
    cluster.heal();
    await cluster.pass(5_000);
    expect(await read(cluster, n1, "k", "all")).toBeUndefined();
  });

  test.each([n1, n3])("although the full disk of %s has refused the deletion", async (node) => {
    const cluster = await started(random(), 3, LWW, QUICK);
    await cluster.answer(n2, put("k", "v", "all"));
    await cluster.pass(3_000);
    const { engine } = cluster.members.get(node)!;
    const write = engine.write.bind(engine);
    engine.write = () => {
      const refused = Object.assign(new Error("the disk is full"), { code: "READ_ONLY" });
      return new Promise((_, reject) => cluster.clock.timer(40, () => reject(refused)));
    };
    await cluster.answer(n2, erase("k"));
    await cluster.pass(10_000);
    engine.write = write;
    await cluster.pass(5_000);
    expect(await read(cluster, n2, "k", "all")).toBeUndefined();
  });

  test("and a scan passes any number of them", async () => {
    const cluster = await started(random(), 1);
    const keys = Array.from({ length: 10_000 }, (_, i) => `k${i}`);
    for (const key of keys) void cluster.execute(n1, erase(key));
    await cluster.answer(n1, put("z", "last"));
    const scan = { kind: "scan", start: utf8(""), end: undefined, limit: 1, keysOnly: false } as const;
    const request = { ...scan, consistency: "quorum", shard: shardId(0), keyspace: KEYSPACE } as const;
    expect(await cluster.answer(n1, request)).toMatchObject({ entries: [{ key: utf8("z") }], more: false });
  });
});

test("no replica gets a count that a crash of its node could still undo", async () => {
  const random = seededRandom(testSeed("quorum-host crashes"));
  const cluster = await started(random, 3, { ...LWW, conflicts: "counter" });
  cluster.isolate(n3);
  await cluster.answer(n2, add("k", 1n));
  const { engine } = cluster.members.get(n1)!;
  const write = engine.write.bind(engine);
  engine.write = () => new Promise(() => {});
  void cluster.execute(n1, { ...add("k", 10n), quorum: { level: "one", context: undefined } });
  cluster.heal();
  // The third replica lacks the first increment, so this read brings it the record.
  void cluster.execute(n1, get("k", "all"));
  await cluster.pass(50);
  engine.write = write;
  cluster.stop(n1);
  cluster.start(n1);
  expect(await read(cluster, n2, "k")).toBe("1");
});

test("replicas converge after any faults, and keep the last acknowledged write of each key", async () => {
  const seed = testSeed("quorum-host convergence");
  for (let run = 0; run < 15; run++) {
    const random = seededRandom(seed + run);
    const cluster = await started(random, 3, LWW, { intervalMs: 2_000, graceMs: 3_000, timeoutMs: 1_000 });
    const acknowledged = new Map<string, string | undefined>();
    // Writes of unknown outcome: they may take effect at any time.
    const possible = new Map<string, Set<string | undefined>>();
    for (let step = 0; step < 120; step++) {
      const fault = random.below(20);
      const node = cluster.nodes[random.below(3)]!;
      if (fault === 0) cluster.isolate(node);
      else if (fault === 1) cluster.lossPercent = random.below(40);
      else if (fault === 2) cluster.members.get(node)!.skewMs = random.below(8_000) - 4_000;
      else if (fault === 3) {
        cluster.stop(node);
        cluster.start(node);
      } else if (fault < 6) cluster.heal();
      const key = `k${random.below(5)}`;
      const value = random.below(4) === 0 ? undefined : `v${step}`;
      const answer = await cluster.answer(node, value === undefined ? erase(key) : put(key, value));
      if (answer.kind !== "error") acknowledged.set(key, value);
      else if (answer.error === "TIMEOUT") possible.set(key, (possible.get(key) ?? new Set()).add(value));
    }
    cluster.heal();
    for (const member of cluster.members.values()) member.skewMs = 0;
    await cluster.pass(30_000);
    const records = () => [n1, n2, n3].map((node) => cluster.recordsOf(node));
    // They may be about to forget deletions, one after the other.
    for (let more = 0; more < 20 && new Set(records().map((each) => JSON.stringify(each))).size > 1; more++)
      await cluster.pass(50);
    const [a, b, c] = records();
    expect({ run, records: b }).toEqual({ run, records: a! });
    expect({ run, records: c }).toEqual({ run, records: a! });
    for (const [key, value] of acknowledged) {
      const found = await read(cluster, n1, key);
      const isRight = found === value || possible.get(key)?.has(found as string | undefined) === true;
      expect({ run, key, found, value, isRight }).toMatchObject({ isRight: true });
    }
  }
});
