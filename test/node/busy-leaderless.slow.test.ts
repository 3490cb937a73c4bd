import { expect, spyOn, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { NodeConnection } from "../../src/client/connection.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

test("leaderless batches complete although they keep every node silent for longer than quietMs", async () => {
  await using cleanup = new AsyncDisposableStack();
  const nodes = await startMemoryNodes(3, { shards: 64, groups: 1 });
  for (const { node } of nodes) cleanup.defer(() => node.stop());
  const addresses = [`127.0.0.1:${nodes[0]!.port}`];
  const client = cleanup.use(
    await connect({ addresses, quietMs: 10, silenceMs: 30_000, requestTimeoutMs: 30_000 }),
  );
  await client.createKeyspace("carts", { mode: "quorum" });
  const carts = await client.keyspace("carts");
  using send = spyOn(NodeConnection.prototype, "send");
  await carts.putMany(Array.from({ length: 4000 }, (_, n) => [`key:${n}`, "1"]));
  const attempts = send.mock.calls.filter(([{ request }]) => request.kind === "batch").length;
  // Each shard has one batch, which is sent at most three times. Before each time, it may leave the three
  // nodes while they connect.
  expect(attempts).toBeWithin(64, 12 * 64 + 1);
  expect(await Array.fromAsync(carts.scan({ prefix: "key:" }))).toHaveLength(4000);
});
