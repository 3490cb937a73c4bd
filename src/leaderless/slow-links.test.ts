import { expect, test } from "bun:test";
import { logIndex, nodeId } from "../../protocol/ids.ts";
import { KEYSPACE, LeaderlessCluster, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { GET, put } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { ReplicaFrames } from "./replica-frames.ts";
import { decodeReplicaMessages } from "./replica-messages.ts";

const SEED = testSeed("leaderless keyspaces on slow links");
const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const TOTAL_BYTES = 800_000;
const COUNTS = [1, 10, 400];

async function clusterFor(count: number) {
  const cluster = new LeaderlessCluster(seededRandom(SEED));
  await cluster.pass(200);
  const keys = Array.from({ length: count }, (_, at) => utf8(`k${at}`));
  const onEachKey = async (node: typeof n1, request: Parameters<typeof cluster.execute>[1]) => {
    const kinds: string[] = [];
    for (const key of keys)
      void cluster.execute(node, { ...request, key } as typeof request).then(({ kind }) => kinds.push(kind));
    await cluster.clock.until(() => kinds.length === count);
    expect(kinds).not.toContain("error");
  };
  return { cluster, onEachKey, write: put("v".repeat(TOTAL_BYTES / count)) };
}

test.each(COUNTS)("%d writes that wait for the link are sent once to each replica", async (count) => {
  const { cluster, onEachKey, write } = await clusterFor(count);
  cluster.bytesPerMs = 1_000;
  await onEachKey(n1, write);
  await cluster.pass(3_000);
  expect(cluster.sentBytes / (2 * TOTAL_BYTES)).toBeWithin(1, 1.1);
});

test.each(COUNTS)("%d repeated reads get their records once", async (count) => {
  const { cluster, onEachKey, write } = await clusterFor(count);
  cluster.isolate(n2);
  await onEachKey(n1, write);
  cluster.stop(n1);
  cluster.heal();
  Object.assign(cluster, { bytesPerMs: 1_000, sentBytes: 0 });
  await onEachKey(n2, GET);
  expect(cluster.sentBytes / TOTAL_BYTES).toBeWithin(1, 1.1);
});

test.each(COUNTS)("%d hints that need longer than the request timeout are delivered once", async (count) => {
  const { cluster, onEachKey, write } = await clusterFor(count);
  cluster.isolate(n2);
  await onEachKey(n1, write);
  Object.assign(cluster, { bytesPerMs: 200, sentBytes: 0 });
  cluster.heal();
  await cluster.pass(6_000);
  expect(cluster.members.get(n1)!.host.hints.count().size).toBe(0);
  expect(cluster.sentBytes / TOTAL_BYTES).toBeWithin(1, 1.1);
});

test("reads that arrive together with a large record cause no read repair", async () => {
  const { cluster, write } = await clusterFor(1);
  Object.assign(cluster, { bytesPerMs: 1_000, latencyMsMax: 1 });
  const { engine } = cluster.members.get(n2)!;
  const store = engine.write.bind(engine);
  engine.write = (...args) =>
    new Promise<void>((synced) => cluster.clock.timer(20, synced)).then(() => store(...args));
  void cluster.execute(n1, write);
  await cluster.pass(100);
  expect(await cluster.answer(n1, GET)).toMatchObject({ kind: "value" });
  await cluster.pass(3_000);
  expect(cluster.sentBytes / (2 * TOTAL_BYTES)).toBeWithin(1, 1.1);
});

test("only comparisons and the messages about its own key wait behind a large record", () => {
  const queued = { replicaMessages: 0, largeRecords: 0 };
  const streams: string[] = [];
  const frames = new ReplicaFrames({
    send: (_node, body, stream) => {
      queued[stream] += body.length;
      decodeReplicaMessages(body, ({ id }) => void streams.push(`${id} ${stream}`));
    },
    queuedBytes: (_node, stream) => queued[stream],
    receive: () => {},
    takeId: () => 0,
  });
  const about = (key: string) => ({ shard: SHARD, keyspace: KEYSPACE, version: logIndex(1), key: utf8(key) });
  frames.add(n2, { kind: "write", id: 1, ...about("large"), record: new Uint8Array(100_000) });
  frames.add(n2, { kind: "read", id: 2, ...about("large"), known: 0 });
  frames.add(n2, { kind: "read", id: 3, ...about("other"), known: 0 });
  frames.add(n2, { kind: "differing", id: 4, isAhead: true, shards: [] });
  frames.endTurn();
  expect(streams.sort()).toEqual(["1 largeRecords", "2 largeRecords", "3 replicaMessages", "4 largeRecords"]);
});
