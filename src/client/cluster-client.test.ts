import { describe, expect, test } from "bun:test";
import type { ClientRequest } from "../../protocol/messages.ts";
import { errorResponse, FakeCluster, type FakeNode } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import { connected, failureOf, kinds } from "../../test/support/client/test-client.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { Client } from "./cluster-client.ts";

describe("requests", () => {
  test("return values, numbers and booleans", async () => {
    const { world, client } = await connected();
    expect(await world.until(client.put("a", "1"))).toBe(true);
    expect(await world.until(client.getText("a"))).toBe("1");
    expect(await world.until(client.get("a"))).toEqual(utf8("1"));
    expect(await world.until(client.get("none"))).toBeUndefined();
    expect(await world.until(client.exists("a"))).toBe(true);
    expect(await world.until(client.increment("a", 41))).toBe(42n);
    expect(await world.until(client.delete("a"))).toBe(true);
    expect(await world.until(client.delete("a"))).toBe(false);
    expect(await world.until(client.ping())).toBeGreaterThan(0);
    expect((await world.until(client.topology())).nodes).toHaveLength(3);
  });

  test("a returned value does not keep a larger buffer in memory", async () => {
    const { world, client } = await connected();
    await world.until(client.put("a", "small"));
    const value = await world.until(client.get("a"));
    expect(value!.buffer.byteLength).toBeLessThanOrEqual(2 * "small".length);
  });

  test("go directly to the shard's leader", async () => {
    const { world, cluster, client } = await connected();
    for (const key of ["a", "b", "c", "d", "e"]) {
      await world.until(client.get(key));
      expect(cluster.leaderOf(key).received.at(-1)).toMatchObject({ kind: "get", key: utf8(key) });
    }
  });

  test("for stale reads are spread over all nodes", async () => {
    const { world, cluster, client } = await connected();
    for (let i = 0; i < 30; i++) await world.until(client.get("a", { consistency: "stale" }));
    for (const node of cluster.nodes) expect(kinds(node, "get")).toHaveLength(10);
  });

  test("that are too large are refused before they are sent, and the connection stays open", async () => {
    const { world, cluster, client } = await connected(1, 1);
    const error = await failureOf(world, client.put("x".repeat(70_000), ""));
    expect(error.code).toBe("TOO_LARGE");
    expect(error.outcome).toBe("notDone");
    await world.until(client.put("a", "1"));
    expect(kinds(cluster.nodes[0]!, "put")).toHaveLength(1);
  });

  test("that fail finally report the request and the node", async () => {
    const { world, cluster, client } = await connected(1, 1);
    cluster.nodes[0]!.behaveOnce("increment", errorResponse("NOT_AN_INTEGER"));
    const error = await failureOf(world, client.increment("counter"));
    expect(error).toMatchObject({ code: "NOT_AN_INTEGER", retryable: false, outcome: "notDone" });
    expect(error.message).toBe(
      'increment of "counter" failed after 1 attempt: 10.0.0.1:7001 says NOT_AN_INTEGER: as the test wants it; nothing was changed',
    );
  });
});

describe("keyspaces", () => {
  test("each has its own keys, for every method", async () => {
    const { world, cluster, client } = await connected();
    const { id } = await world.until(client.createKeyspace("orders"));
    expect(await world.until(client.listKeyspaces())).toEqual([
      { id, name: "orders", mode: "raft", redeliver: true },
    ]);
    const orders = await world.until(client.keyspace("orders"));
    expect([client.keyspaceName, orders.keyspaceName]).toEqual(["default", "orders"]);
    await world.until(client.put("a", "1"));
    expect(await world.until(orders.get("a"))).toBeUndefined();
    await world.until(orders.put("a", "2"));
    await world.until(orders.putMany([["b", "3"]]));
    await world.until(orders.batch([["c", "4"]]));
    expect(await world.until(orders.increment("b"))).toBe(4n);
    expect(await world.until(client.getText("a"))).toBe("1");
    expect((await world.until(orders.getMany(["a", "b", "c"]))).map((value) => fromUtf8(value!))).toEqual([
      "2",
      "4",
      "4",
    ]);
    const keys: string[] = [];
    const scan = orders.scan();
    for (
      let next = await world.until(scan.next());
      next.done !== true;
      next = await world.until(scan.next())
    ) {
      keys.push(fromUtf8(next.value.key));
    }
    expect(keys).toEqual(["a", "b", "c"]);
    expect(await world.until(orders.deleteMany(["a", "b"]))).toBe(2);
    expect(await world.until(client.exists("a"))).toBe(true);
    expect(await world.until((await world.until(orders.keyspace("default"))).getText("a"))).toBe("1");
    // Requests on keys of `default` name no keyspace.
    const named = cluster.nodes.flatMap((node) => kinds(node, "put")) as { keyspace?: number }[];
    expect(named.map(({ keyspace }) => keyspace).sort()).toEqual([id, undefined]);
  });

  test("requests to a dropped keyspace fail, even by its id", async () => {
    const { world, client } = await connected(1, 1);
    await world.until(client.createKeyspace("a"));
    const dropped = await world.until(client.keyspace("a"));
    await world.until(client.dropKeyspace("a"));
    await world.until(client.createKeyspace("a"));
    expect((await failureOf(world, dropped.get("k"))).code).toBe("NO_KEYSPACE");
    expect(await world.until((await world.until(client.keyspace("a"))).get("k"))).toBeUndefined();
    expect((await failureOf(world, client.keyspace("b"))).code).toBe("NO_KEYSPACE");
    expect((await failureOf(world, client.dropKeyspace("b"))).code).toBe("NO_KEYSPACE");
    expect((await failureOf(world, client.createKeyspace("a b"))).code).toBe("BAD_REQUEST");
  });
});

describe("batches", () => {
  test("a batch is one request, whatever its shards", async () => {
    const { world, cluster, client } = await connected(1, 4);
    cluster.nodes[0]!.behaveOnce("batch", errorResponse("BAD_REQUEST"));
    const error = await failureOf(
      world,
      client.batch(Array.from({ length: 40 }, (_, i) => [`key${i}`, "v"])),
    );
    expect(error).toMatchObject({ code: "BAD_REQUEST", outcome: "notDone" });
    expect(kinds(cluster.nodes[0]!, "batch")).toHaveLength(1);
  });

  test("with atomic: false, one batch is sent to each shard", async () => {
    const { world, cluster, client } = await connected(1, 4);
    const keys = Array.from({ length: 40 }, (_, i) => `key${i}`);
    await world.until(
      client.batch(
        keys.map((key) => [key, key]),
        { atomic: false },
      ),
    );
    const batches = kinds(cluster.nodes[0]!, "batch") as Extract<ClientRequest, { kind: "batch" }>[];
    expect(batches).toHaveLength(4);
    for (const { entries } of batches) {
      expect(new Set(entries.map(({ key }) => cluster.shardOf(key))).size).toBe(1);
    }
    expect(await world.until(client.getText("key39"))).toBe("key39");
  });

  test("if one shard fails, the error says that others were written", async () => {
    const { world, cluster, client } = await connected(1, 2);
    const keys = Array.from({ length: 20 }, (_, i) => `key${i}`);
    cluster.nodes[0]!.behaveOnce("batch", errorResponse("BAD_REQUEST"));
    const error = await failureOf(
      world,
      client.batch(
        keys.map((key) => [key, key]),
        { atomic: false },
      ),
    );
    expect(error).toMatchObject({ code: "BAD_REQUEST", outcome: "unknown" });
    expect(error.message).toStartWith("1 of 2 shards is written, then: batch of ");
  });
});

describe("pipelining", () => {
  test("the requests of one turn are sent together, on one connection", async () => {
    const { world, cluster, client } = await connected(1, 1);
    await world.until(client.put("first", ""));
    const node = cluster.nodes[0]!;
    const chunksBefore = node.chunks;
    const values = await world.until(
      Promise.all(Array.from({ length: 1000 }, (_, i) => client.put(`k${i}`, `v${i}`))),
    );
    expect(values).toHaveLength(1000);
    expect(node.chunks - chunksBefore).toBe(1);
    expect(node.connections).toBe(1);
    const read = await world.until(
      Promise.all(Array.from({ length: 1000 }, (_, i) => client.getText(`k${i}`))),
    );
    expect(read).toEqual(Array.from({ length: 1000 }, (_, i) => `v${i}`));
  });
});

describe("a new leader", () => {
  test("is learned from a redirect", async () => {
    const { world, cluster, client } = await connected(3, 1);
    cluster.leaders[0] = 2;
    await world.until(client.put("a", "1"));
    const asked = cluster.nodes[0]!.received.length;
    await world.until(client.put("b", "2"));
    expect(cluster.nodes[0]!.received.length).toBe(asked);
    expect(kinds(cluster.nodes[2]!, "put")).toHaveLength(2);
  });

  test("is learned from one fetch of the topology, if redirects do not name it", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.pass(100);
    cluster.nodes[0]!.behave((r) => ("key" in r ? errorResponse("NOT_LEADER") : "serve"));
    cluster.leaders[0] = 1;
    const before = cluster.nodes.map((node) => kinds(node, "topology").length).reduce((a, b) => a + b);
    await world.until(Promise.all(Array.from({ length: 100 }, (_, i) => client.get(`k${i}`))));
    const after = cluster.nodes.map((node) => kinds(node, "topology").length).reduce((a, b) => a + b);
    expect(after - before).toBe(1);
    expect(kinds(cluster.nodes[1]!, "get").length).toBeGreaterThanOrEqual(100);
  });

  test("two nodes that redirect to each other cause no busy loop", async () => {
    const { world, cluster, client } = await connected(2, 1, { requestTimeoutMs: 1000 });
    const [a, b] = cluster.nodes as [FakeNode, FakeNode];
    a.behave((r) => ("key" in r ? errorResponse("NOT_LEADER", b) : "serve"));
    b.behave((r) => ("key" in r ? errorResponse("NOT_LEADER", a) : "serve"));
    const error = await failureOf(world, client.get("k"));
    expect(error.code).toBe("NOT_LEADER");
    expect(kinds(a, "get").length + kinds(b, "get").length).toBeLessThan(30);
  });

  test("gets the unanswered requests of a leader that died", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.stop();
    cluster.leaders[0] = 1;
    const values = await world.until(
      Promise.all(Array.from({ length: 50 }, (_, i) => client.put(`k${i}`, "x"))),
    );
    expect(values).toHaveLength(50);
    expect(await world.until(client.getText("a"))).toBe("1");
  });

  test("is found by asking all nodes, if none sends a topology", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    for (const node of cluster.nodes) node.behave((r) => (r.kind === "topology" ? "ignore" : "serve"));
    cluster.nodes[0]!.stop();
    cluster.leaders[0] = 1;
    expect(await world.until(client.put("b", "1"))).toBe(true);
  });

  test("is found again after all nodes were lost, though a node that is cut off from the others returns first", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    for (const node of cluster.nodes) node.stop();
    await world.pass(3000);
    cluster.leaders[0] = 1;
    const [cutOff, ...others] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
    cutOff.behave(() => errorResponse("UNAVAILABLE"));
    cutOff.start();
    const write = client.put("a", "2");
    await world.pass(1000);
    for (const node of others) node.start();
    const startMs = world.clock.nowMs();
    expect(await world.until(write)).toBe(true);
    expect(world.clock.nowMs() - startMs).toBeLessThan(500);
  });

  test("is found soon after an election, however long the calls would wait until their next attempt", async () => {
    for (const electionMs of [330, 470, 610, 790]) {
      const { world, cluster, client } = await connected(3, 1);
      await world.until(client.put("a", "1"));
      for (const node of cluster.nodes) {
        node.behave((r) => (r.kind === "topology" ? "serve" : errorResponse("UNAVAILABLE")));
      }
      const write = client.put("a", "2");
      await world.pass(electionMs);
      for (const node of cluster.nodes) node.behave(() => "serve");
      cluster.leaders[0] = 1;
      cluster.term++;
      const startMs = world.clock.nowMs();
      expect(await world.until(write)).toBe(true);
      expect(world.clock.nowMs() - startMs).toBeLessThan(55);
    }
  });

  test.each([15, 30, 45, 60, 90])(
    "is found at once after followers named a dead leader for %d ms",
    async (electionMs) => {
      const { world, cluster, client } = await connected(3, 1);
      await world.until(client.put("a", "1"));
      cluster.nodes[0]!.stop();
      const write = client.put("a", "2");
      await world.pass(electionMs);
      cluster.leaders[0] = 1;
      cluster.term++;
      const startMs = world.clock.nowMs();
      expect(await world.until(write)).toBe(true);
      expect(world.clock.nowMs() - startMs).toBeLessThan(10);
    },
  );

  test("a long backlog leaves a silent leader only when another leader is known", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave(() => "ignore");
    const writes = Promise.all(Array.from({ length: 600 }, () => client.put("a", "2")));
    await world.pass(500);
    expect(kinds(cluster.nodes[1]!, "put").length).toBe(0);
    cluster.leaders[0] = 1;
    cluster.term++;
    const startMs = world.clock.nowMs();
    await world.until(writes);
    expect(world.clock.nowMs() - startMs).toBeLessThan(400);
  });

  test("a long backlog does not flood the followers during an election", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave(() => "ignore");
    const reads = Promise.all(Array.from({ length: 600 }, () => client.get("a")));
    await world.pass(10);
    cluster.nodes[0]!.stop();
    await world.pass(200);
    expect(cluster.nodes.slice(1).flatMap((node) => kinds(node, "get")).length).toBeLessThan(1200);
    cluster.leaders[0] = 1;
    cluster.term++;
    const startMs = world.clock.nowMs();
    await world.until(reads);
    expect(world.clock.nowMs() - startMs).toBeLessThan(50);
  });

  test("a write with a session leaves a leader that became silent", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    const [leader] = cluster.nodes as [FakeNode];
    leader.behave(() => "ignore");
    const write = client.put("b", "1");
    await world.pass(10);
    cluster.leaders[0] = 1;
    const startMs = world.clock.nowMs();
    expect(await world.until(write)).toBe(true);
    expect(world.clock.nowMs() - startMs).toBeLessThan(600);
    expect(cluster.executions.get("put b")).toBe(1);
  });

  test("a replica that was down serves stale reads again, though others never stopped", async () => {
    const { world, cluster, client } = await connected(3, 1);
    const read = () => world.until(client.get("a", { consistency: "stale" }));
    for (let i = 0; i < 6; i++) await read();
    const node = cluster.nodes[2]!;
    node.stop();
    for (let i = 0; i < 6; i++) await read();
    node.start();
    const before = node.received.length;
    for (let i = 0; i < 30; i++) {
      await read();
      await world.pass(50);
    }
    expect(node.received.length).toBeGreaterThan(before);
  });

  test("temporary errors are retried until they end", async () => {
    const { world, cluster, client } = await connected(1, 1);
    cluster.nodes[0]!.behave((r) => ("key" in r ? errorResponse("UNAVAILABLE") : "serve"));
    const asked = client.put("a", "1");
    await world.pass(1500);
    cluster.nodes[0]!.behave(() => "serve");
    expect(await world.until(asked)).toBe(true);
    expect(cluster.executions.get("put a")).toBe(1);
  });
});

describe("writes whose answer is lost", () => {
  test("are sent again with the same stamp, and happen once", async () => {
    const { world, cluster, client } = await connected(1, 1);
    cluster.set("n", "1");
    cluster.nodes[0]!.behaveOnce("increment", "executeAndDrop");
    expect(await world.until(client.increment("n"))).toBe(2n);
    const sent = kinds(cluster.nodes[0]!, "increment") as Extract<ClientRequest, { kind: "increment" }>[];
    expect(sent).toHaveLength(2);
    expect(sent[1]!.stamp).toEqual(sent[0]!.stamp);
    expect(sent[0]!.stamp.session).toBeGreaterThan(0);
    expect(cluster.executions.get("increment n")).toBe(1);
  });

  test("are not sent again without a session, and the error says that they may have happened", async () => {
    const { world, cluster, client } = await connected(1, 1, { sessions: false });
    cluster.nodes[0]!.behaveOnce("increment", "executeAndDrop");
    const error = await failureOf(world, client.increment("n"));
    expect(error).toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
    expect(error.message).toEndWith("; it may have happened");
    expect(kinds(cluster.nodes[0]!, "increment")).toHaveLength(1);
    expect(kinds(cluster.nodes[0]!, "openSession")).toHaveLength(0);
  });

  test("are not sent again without a session if the node reports a timeout", async () => {
    const { world, cluster, client } = await connected(1, 1, { sessions: false });
    cluster.nodes[0]!.behaveOnce("put", errorResponse("TIMEOUT"));
    expect(await failureOf(world, client.put("a", "1"))).toMatchObject({
      code: "TIMEOUT",
      outcome: "unknown",
    });
    expect(kinds(cluster.nodes[0]!, "put")).toHaveLength(1);
  });

  test("a write that was never sent goes to another node, even without a session", async () => {
    const { world, cluster, client } = await connected(2, 1, { sessions: false });
    cluster.nodes[0]!.stop();
    cluster.leaders[0] = 1;
    await world.pass(10);
    expect(await world.until(client.put("a", "1"))).toBe(true);
    expect(cluster.executions.get("put a")).toBe(1);
  });

  test("a read that any replica can serve goes to another one at once", async () => {
    const { world, cluster, client } = await connected();
    const read = () => world.until(client.get("a", { consistency: "stale" }));
    for (let turn = 0; turn < cluster.nodes.length; turn++) await read();
    let reads = 0;
    for (const node of cluster.nodes) {
      node.behave(({ kind }) => (kind === "get" && reads++ === 0 ? "drop" : "serve"));
    }
    const beganMs = world.clock.nowMs();
    await read();
    expect(reads).toBe(2);
    expect(world.clock.nowMs() - beganMs).toBeLessThan(1);
  });

  test("reads are sent again", async () => {
    const { world, cluster, client } = await connected(1, 1, { sessions: false });
    cluster.set("a", "1");
    cluster.nodes[0]!.behaveOnce("get", "drop");
    expect(await world.until(client.getText("a"))).toBe("1");
  });
});

describe("sessions", () => {
  test("are opened once for each shard, by the first write", async () => {
    const { world, cluster, client } = await connected(1, 4);
    await world.until(client.get("a"));
    expect(cluster.sessions.size).toBe(0);
    await world.until(Promise.all(Array.from({ length: 100 }, (_, i) => client.put(`k${i}`, ""))));
    expect(cluster.sessions.size).toBe(4);
  });

  test("a lost answer to the opening only wastes a session", async () => {
    const { world, cluster, client } = await connected(1, 1);
    cluster.nodes[0]!.behaveOnce("openSession", "executeAndDrop");
    expect(await world.until(client.put("a", "1"))).toBe(true);
    expect(cluster.sessions.size).toBe(2);
  });

  test("number writes from 1, and acknowledge answers", async () => {
    const { world, cluster, client } = await connected(1, 1);
    for (let i = 0; i < 5; i++) await world.until(client.put(`k${i}`, ""));
    const puts = kinds(cluster.nodes[0]!, "put") as Extract<ClientRequest, { kind: "put" }>[];
    expect(puts.map(({ stamp }) => stamp.sequence)).toEqual([1, 2, 3, 4, 5]);
    expect(puts.map(({ stamp }) => stamp.acknowledgedBelow)).toEqual([1, 2, 3, 4, 5]);
  });

  test("at most one window of writes is sent beyond the oldest unanswered one", async () => {
    const { world, cluster, client } = await connected(1, 1, { sessionWindow: 4 });
    const node = cluster.nodes[0]!;
    node.behave((r) => (r.kind === "put" && fromUtf8(r.key) === "k0" ? "ignore" : "serve"));
    const asked = Array.from({ length: 10 }, (_, i) => client.put(`k${i}`, ""));
    await world.pass(100);
    expect(kinds(node, "put").map((r) => (r.kind === "put" ? r.stamp.sequence : 0))).toEqual([1, 2, 3, 4]);
    node.behave(() => "serve");
    node.dropConnections();
    expect(await world.until(Promise.all(asked))).toHaveLength(10);
    for (let i = 0; i < 10; i++) expect(cluster.executions.get(`put k${i}`)).toBe(1);
  });

  test("a write that was not sent before gets a new session if its session expired", async () => {
    const { world, cluster, client } = await connected(1, 1);
    await world.until(client.put("a", "1"));
    cluster.sessions.clear();
    const values = await world.until(
      Promise.all([client.put("b", ""), client.put("c", ""), client.put("d", "")]),
    );
    expect(values).toEqual([true, true, true]);
    expect(cluster.sessions.size).toBe(1);
    for (const key of ["b", "c", "d"]) expect(cluster.executions.get(`put ${key}`)).toBe(1);
  });

  test("that expire again and again are opened less and less often, until the write's deadline", async () => {
    const { world, cluster, client } = await connected(1, 1);
    const node = cluster.nodes[0]!;
    node.behave((r) => {
      if (r.kind === "put") cluster.sessions.clear();
      return "serve";
    });
    expect(await failureOf(world, client.put("a", "1"))).toMatchObject({
      code: "SESSION_EXPIRED",
      outcome: "notDone",
    });
    // About one in a quarter of a second, for 5 s.
    expect(kinds(node, "openSession").length).toBeWithin(20, 50);
    expect(cluster.executions.has("put a")).toBe(false);
  });

  test("the outcome is unknown if the session expired before a retry", async () => {
    const { world, cluster, client } = await connected(1, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave((r) => {
      if (r.kind !== "increment") return "serve";
      cluster.nodes[0]!.behave(() => "serve");
      cluster.execute(r);
      cluster.sessions.clear();
      return "drop";
    });
    expect(await failureOf(world, client.increment("n"))).toMatchObject({
      code: "SESSION_EXPIRED",
      outcome: "unknown",
    });
    expect(cluster.executions.get("increment n")).toBe(1);
  });

  test("are forgotten when the addresses belong to another cluster", async () => {
    const { world, cluster, client } = await connected(1, 1);
    await world.until(client.put("a", "1"));
    await world.pass(100);
    cluster.clusterId = "c2";
    cluster.nodes[0]!.dropConnections();
    await world.pass(100);
    // The other cluster may have a session with the same number, which belongs to another client.
    await world.until(client.put("b", "1"));
    expect(cluster.sessions.size).toBe(2);
  });
});

describe("deadlines", () => {
  test("connecting fails at once if nothing listens at any address", async () => {
    const world = new FakeWorld();
    const startMs = world.clock.nowMs();
    const error = await failureOf(world, Client.open({ addresses: ["10.0.0.1:1", "10.0.0.2:1"] }, world));
    expect(world.clock.nowMs() - startMs).toBeLessThan(50);
    expect(error).toMatchObject({
      code: "UNAVAILABLE",
      message: "cannot connect to a cluster at 10.0.0.1:1, 10.0.0.2:1: connection refused",
    });
  });

  test("requests outlast a restart of all nodes", async () => {
    const { world, cluster, client } = await connected();
    for (const node of cluster.nodes) node.stop();
    await world.pass(10);
    const value = client.get("a");
    await world.pass(1000);
    for (const node of cluster.nodes) node.start();
    expect(await world.until(value)).toBeUndefined();
  });

  test("connecting without an answer fails in time, and says why", async () => {
    const world = new FakeWorld();
    world.blackHoles.add("10.0.0.2:1");
    const startMs = world.clock.nowMs();
    const error = await failureOf(
      world,
      Client.open({ addresses: ["10.0.0.1:1", "10.0.0.2:1"], requestTimeoutMs: 700 }, world),
    );
    expect(world.clock.nowMs() - startMs).toBeCloseTo(700, 0);
    expect(error.code).toBe("UNAVAILABLE");
    expect(error.message).toStartWith(
      "cannot connect to a cluster at 10.0.0.1:1, 10.0.0.2:1: topology failed after ",
    );
    expect(error.message).toContain("10.0.0.2:1");
  });

  test("an address that does not answer delays connecting only for the connect timeout", async () => {
    const world = new FakeWorld();
    const cluster = new FakeCluster(world, 1, 1);
    world.blackHoles.add("10.9.9.9:1");
    const startMs = world.clock.nowMs();
    await world.until(
      Client.open({ addresses: ["10.9.9.9:1", ...cluster.addresses], connectTimeoutMs: 300 }, world),
    );
    expect(world.clock.nowMs() - startMs).toBeLessThan(400);
  });

  test("when all nodes are down, every request ends, and writes that were never sent report that nothing was done", async () => {
    const { world, cluster, client } = await connected(3, 4);
    await world.until(client.put("a", "1"));
    for (const node of cluster.nodes) node.stop();
    await world.pass(10);
    const startMs = world.clock.nowMs();
    const error = await failureOf(world, client.put("a", "2"));
    expect(error).toMatchObject({ code: "UNAVAILABLE", outcome: "notDone", retryable: true });
    expect(world.clock.nowMs() - startMs).toBeCloseTo(5000, 0);
    expect((await failureOf(world, client.get("a"))).code).toBe("UNAVAILABLE");
  });

  test("a write that gets no session reports why", async () => {
    const { world, cluster, client } = await connected(1, 1);
    cluster.nodes[0]!.behave((r) => (r.kind === "openSession" ? errorResponse("READ_ONLY") : "serve"));
    const error = await failureOf(world, client.put("a", "1"));
    expect(error).toMatchObject({ code: "READ_ONLY", outcome: "notDone" });
    expect(error.message).toMatch(
      /^put of "a" failed: opening a session on shard 0 failed after \d+ attempts: 10\.0\.0\.1:7001 says READ_ONLY: as the test wants it; nothing was changed$/,
    );
  });

  test("a timeout also reports the error of the attempt before", async () => {
    const { world, cluster, client } = await connected(1, 1);
    let refusals = 0;
    cluster.nodes[0]!.behave((r) => {
      if (r.kind !== "get") return "serve";
      return refusals++ === 0 ? errorResponse("UNAVAILABLE") : "ignore";
    });
    expect((await failureOf(world, client.get("a"))).message).toBe(
      'get of "a" failed after 2 attempts: 10.0.0.1:7001 did not respond in time ' +
        "(before that: 10.0.0.1:7001 says UNAVAILABLE: as the test wants it)",
    );
  });

  test.each([
    ["ключ", 'get of "ключ" failed'],
    ["a\nb", 'get of "a\\x0ab" failed'],
    [new Uint8Array([0xff, 0x61, 0x00]), 'get of "\\xffa\\x00" failed'],
  ])("an error shows the key %p readably on one line", async (key, sentence) => {
    const { world, cluster, client } = await connected(1, 1, { requestTimeoutMs: 100 });
    cluster.nodes[0]!.behave(() => errorResponse("UNAVAILABLE"));
    expect((await failureOf(world, client.get(key))).message).toStartWith(sentence);
  });

  test("a write that was sent and not answered has an unknown outcome", async () => {
    const { world, cluster, client } = await connected(1, 1, { requestTimeoutMs: 1000 });
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave((r) => (r.kind === "put" ? "ignore" : "serve"));
    const error = await failureOf(world, client.put("a", "2"));
    expect(error).toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
    expect(error.message).toBe(
      'put of "a" failed after 1 attempt: 10.0.0.1:7001 did not respond in time; it may have happened',
    );
  });

  test("a silent node's requests go to another one", async () => {
    const { world, cluster, client } = await connected(3, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave(() => "ignore");
    cluster.leaders[0] = 1;
    const startMs = world.clock.nowMs();
    expect(await world.until(client.put("b", "1"))).toBe(true);
    expect(world.clock.nowMs() - startMs).toBeLessThan(3500);
    expect(cluster.executions.get("put b")).toBe(1);
  });

  test("a change of a user is sent again only after its connection is lost", async () => {
    const { world, cluster, client } = await connected(3, 1);
    for (const node of cluster.nodes) node.behave(() => "ignore");
    const change = client.setUser("admin", ["on"]);
    await world.pass(1000);
    expect(cluster.nodes.flatMap((node) => kinds(node, "changeUser"))).toHaveLength(1);
    for (const node of cluster.nodes) {
      if (kinds(node, "changeUser").length > 0) continue;
      node.behave(({ kind }) => (kind === "changeUser" ? { kind: "boolean", value: true } : "serve"));
    }
    await world.until(change);
  });

  test("stale reads do not wait for a silent node, and later ones avoid it", async () => {
    const { world, cluster, client } = await connected(3, 1);
    cluster.set("a", "1");
    for (let i = 0; i < 3; i++) await world.until(client.get("a", { consistency: "stale" }));
    const [, silent] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
    silent.behave(() => "ignore");
    const startMs = world.clock.nowMs();
    const reads = Array.from({ length: 6 }, () => client.getText("a", { consistency: "stale" }));
    expect(await world.until(Promise.all(reads))).toEqual(["1", "1", "1", "1", "1", "1"]);
    await world.until(client.topology());
    const waitedMs = world.clock.nowMs() - startMs;
    expect(waitedMs).toBeGreaterThan(200);
    expect(waitedMs).toBeLessThan(350);
    const asked = kinds(silent, "get").length;
    for (let i = 0; i < 6; i++) await world.until(client.get("a", { consistency: "stale" }));
    expect(world.clock.nowMs() - startMs - waitedMs).toBeLessThan(50);
    expect(kinds(silent, "get")).toHaveLength(asked);
    // When the node answers again, it gets its share of the reads again.
    silent.behave(() => "serve");
    await world.pass(400);
    for (let i = 0; i < 3; i++) await world.until(client.get("a", { consistency: "stale" }));
    expect(kinds(silent, "get").length).toBeGreaterThan(asked);
  });

  test("a read finds the successor of a silent leader", async () => {
    const { world, cluster, client } = await connected(3, 1);
    cluster.set("a", "1");
    await world.until(client.get("a"));
    cluster.nodes[0]!.behave(() => "ignore");
    world.after(900, () => {
      cluster.leaders[0] = 1;
    });
    const startMs = world.clock.nowMs();
    expect(await world.until(client.getText("a"))).toBe("1");
    expect(world.clock.nowMs() - startMs).toBeLessThan(1300);
  });

  test("a node that accepts connections but never answers delays stale reads only briefly", async () => {
    for (const order of [0, 1]) {
      const world = new FakeWorld();
      const cluster = new FakeCluster(world, 1, 1);
      world.serve("10.9.9.9:1", { opened: () => {}, received: () => {}, closed: () => {} });
      const addresses = [...cluster.addresses];
      addresses.splice(order, 0, "10.9.9.9:1");
      const startMs = world.clock.nowMs();
      await world.until(Client.open({ addresses }, world));
      expect(world.clock.nowMs() - startMs).toBeLessThan(350);
    }
  });

  test("a node that is slow with one request, but answers pings, keeps its requests", async () => {
    const { world, cluster, client } = await connected(1, 1, { requestTimeoutMs: 10_000 });
    await world.until(client.put("a", "1"));
    const node = cluster.nodes[0]!;
    node.behave((r) => (r.kind === "get" ? "ignore" : "serve"));
    const error = await failureOf(world, client.get("a"));
    expect(error.code).toBe("TIMEOUT");
    expect(kinds(node, "get")).toHaveLength(1);
    expect(kinds(node, "ping").length).toBeGreaterThan(5);
  });

  test("a request to a certain node fails at once if that node can't be reached", async () => {
    const { world, cluster, client } = await connected(3, 1);
    cluster.nodes[2]!.stop();
    const startMs = world.clock.nowMs();
    expect((await failureOf(world, client.ping(cluster.nodes[2]!.address))).code).toBe("UNAVAILABLE");
    expect(world.clock.nowMs() - startMs).toBeLessThan(10);
  });
});

describe("closing", () => {
  test("fails current and later requests", async () => {
    const { world, cluster, client } = await connected(1, 1);
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave(() => "ignore");
    const read = client.get("a");
    const written = client.put("a", "2");
    // Both promises reject before the test awaits them.
    read.catch(() => undefined);
    written.catch(() => undefined);
    await world.pass(10);
    client.close();
    expect((await failureOf(world, read)).message).toContain("the client was closed");
    expect(await failureOf(world, written)).toMatchObject({ outcome: "unknown" });
    expect(await failureOf(world, client.get("a"))).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "notDone",
    });
    await world.pass(10);
    expect(cluster.nodes[0]!.connections).toBe(0);
  });

  test("sends none of the writes that wait for others", async () => {
    const { world, cluster, client } = await connected(1, 1, { sessionWindow: 1 });
    await world.until(client.put("a", "1"));
    cluster.nodes[0]!.behave(() => "ignore");
    const [sent, waiting] = [client.put("a", "2"), client.put("a", "3")];
    sent.catch(() => undefined);
    waiting.catch(() => undefined);
    await world.pass(10);
    client.close();
    expect(await failureOf(world, sent)).toMatchObject({ outcome: "unknown" });
    expect(await failureOf(world, waiting)).toMatchObject({ outcome: "notDone" });
  });
});
