/** Reads that need several requests, but only one confirmation. */
import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { RaftMode } from "../../../src/routing/raft-mode.ts";
import { ReadCluster, replicaOn } from "./read-cluster.ts";

const LONG = "v".repeat(100_000);
const times = (length: number, text: string): string[] => Array.from({ length }, () => text);
const sets = (length: number): string[] => Array.from({ length }, (_, at) => `SET key${at} v`);

test.each([4, 100])("a pipeline of %d long reads at the leader takes one round", async (count) => {
  const cluster = await ReadCluster.start(3);
  await cluster.send(cluster.leader, `SET long ${LONG}`);
  const { replies, rounds } = await cluster.measure(cluster.leader, ...times(count, "GET long"));
  expect(replies.filter((reply) => reply === LONG).length).toBe(count);
  expect(rounds).toBe(1);
});

test("a follower fetches 50 long values with 3 queries", async () => {
  const cluster = await ReadCluster.start(3);
  await cluster.send(cluster.leader, `SET long ${LONG}`);
  const queries = spyOn(replicaOn(cluster.leader)!.reads, "add");
  const replies = await cluster.send(cluster.followers[0], ...times(50, "GET long"));
  expect(replies.filter((reply) => reply === LONG).length).toBe(50);
  expect(queries.mock.calls.length).toBe(3);
});

test("a connection's next pipeline of long reads takes one round too", async () => {
  const cluster = await ReadCluster.start(3);
  await cluster.send(cluster.leader, `SET long ${LONG}`);
  const reads = times(100, "GET long");
  expect((await cluster.measure(cluster.leader, ...reads, "READWRITE", ...reads)).rounds).toBe(2);
});

test("the parts of a long reply take one round", async () => {
  const cluster = await ReadCluster.start(3);
  await cluster.send(cluster.leader, ...times(10, `RPUSH list ${LONG}`));
  const { replies, rounds } = await cluster.measure(cluster.leader, "LRANGE list 0 -1");
  expect(replies.flat().filter((reply) => reply === LONG).length).toBe(10);
  expect(rounds).toBe(1);
});

test("the shards of a SCAN take one round, and the next SCAN takes another", async () => {
  const cluster = await ReadCluster.start(3, { shards: 16 });
  await cluster.send(cluster.leader, ...sets(200));
  const { replies, rounds } = await cluster.measure(cluster.leader, ...times(2, "SCAN 0 COUNT 100"));
  expect(replies.flat(2).length).toBe(2 * 101);
  expect(rounds).toBe(2);
});

test("a scan needs a round in each group", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader } = cluster;
  await cluster.send(leader, ...sets(20));
  const [[cursor]] = (await cluster.send(leader, "SCAN 0 COUNT 1")) as [[string]];
  replicaOn(leader)!.splits.request(shardId(1));
  await cluster.until(() => replicaOn(leader)?.shards.first === 1);
  expect((await cluster.measure(leader, `SCAN ${cursor} COUNT 100`)).rounds).toBe(2);
});

test("a read that arrives after its batch has left needs another round", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader } = cluster;
  await cluster.send(leader, `SET long ${LONG}`);
  const send = await cluster.connect(leader);
  // The round succeeds, but the leader serves the batch only after another leader has changed `a`.
  const serve = spyOn(replicaOn(leader)!.reads, "serve").mockImplementation(() => {});
  const batch = send(...times(4, "GET long"));
  await cluster.pass(50);
  await cluster.depose();
  const later = send("GET a");
  await cluster.pass(50);
  serve.mockRestore();
  leader.components!.host.turns.wake(replicaOn(leader)!);
  expect((await cluster.run(batch)).filter((reply) => reply === LONG).length).toBe(4);
  expect((await cluster.run(later))[0]).not.toBeString();
});

test("a series ends when another node serves one of its requests", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader } = cluster;
  await cluster.send(leader, `SET long ${LONG}`);
  const send = await cluster.connect(leader);
  // Three long replies end a request, so the batch needs three. The leader confirms the first.
  const serve = spyOn(replicaOn(leader)!.reads, "serve").mockImplementation(() => {});
  const batch = send(...times(3, "GET long"), "GET a", ...times(3, "GET long"), "GET a");
  await cluster.pass(50);
  const next = await cluster.depose();
  // The second request goes to the new leader, and the third to the deposed one again.
  using route = spyOn(RaftMode.prototype, "nodeFor").mockReturnValue(nodeId(next.name));
  const forwarded = spyOn(replicaOn(next)!.reads, "add");
  serve.mockRestore();
  leader.components!.host.turns.wake(replicaOn(leader)!);
  await cluster.until(() => forwarded.mock.calls.length > 0);
  route.mockRestore();
  const replies = await cluster.run(batch);
  expect(replies[3]).toBe("new");
  expect(replies[7]).not.toBe("old");
});
