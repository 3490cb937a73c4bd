import { expect, test } from "bun:test";
import { logIndex, nodeId } from "../../protocol/ids.ts";
import { KEYSPACE, LeaderlessCluster, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { put } from "../../test/support/leaderless/requests.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { TimeBudget } from "../time/time-budget.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { LARGE_RECORD_BYTES, ReplicaReads } from "./replica-reads.ts";

test("reads of large records wait for the connection, and are answered in order", async () => {
  const node = nodeId("n1");
  const cluster = new LeaderlessCluster(seededRandom(1));
  await cluster.answer(node, put("v".repeat(LARGE_RECORD_BYTES), { level: "all", context: undefined }));
  const record = Buffer.from(Object.values(cluster.recordsOf(node))[0]!, "hex");
  const answered: number[] = [];
  let queuedBytes = Number.POSITIVE_INFINITY;
  const context = {
    clock: cluster.clock,
    store: { durable: () => record, pendingRecord: () => undefined },
    isRefilling: () => false,
    send: (_to: unknown, { id }: { id: number }) => answered.push(id),
  } as unknown as LeaderlessContext;
  const reads = new ReplicaReads({
    context,
    time: new TimeBudget(cluster.clock, () => {}),
    accepts: () => true,
    queuedBytes: () => queuedBytes,
    waitMsMax: 1000,
  });
  const read = { kind: "read", shard: SHARD, keyspace: KEYSPACE, version: logIndex(1), known: 0 } as const;
  for (const [id, key] of [..."aaaab"].entries()) reads.received(node, { ...read, id, key: utf8(key) });
  await cluster.pass(10);
  expect(answered).toEqual([]);
  queuedBytes = 0;
  await cluster.pass(10);
  expect(answered).toEqual([0, 1, 2, 3, 4]);
});
