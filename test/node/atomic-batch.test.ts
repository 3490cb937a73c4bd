import { afterAll, expect, test } from "bun:test";
import { shardId } from "../../protocol/ids.ts";
import type { Batch, ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { connect } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const SHARDS = 8;
const KEYS = Array.from({ length: 32 }, (_, n) => `key:${n}`);
const entriesOf = (value: string) => KEYS.map((key) => [key, value] as const);

const cleanup = new AsyncDisposableStack();
afterAll(() => cleanup.disposeAsync());

async function startGroup() {
  const { node, port } = (await startMemoryNodes(1, { shards: SHARDS, groups: 1 }))[0]!;
  cleanup.defer(() => node.stop());
  const store = cleanup.use(await connect(`127.0.0.1:${port}`));
  const execute = (request: ClientRequest) =>
    new Promise<ClientResponse>((resolve) =>
      node.execute(request, { reply: (_, response) => resolve(response) }, 1, "forward"),
    );
  const values = async () => [...new Set(await Promise.all(KEYS.map((key) => store.getText(key))))];
  return { store, execute, values };
}

test("an atomic batch takes any keys, before and after a split", async () => {
  const { store, values } = await startGroup();
  await store.batch(entriesOf("1"), { atomic: true });
  await store.splitGroup(4);
  await store.batch(entriesOf("2"), { atomic: true });
  expect(await values()).toEqual(["2"]);
});

test("a retry gets its response after a split has separated its keys", async () => {
  const { store, execute, values } = await startGroup();
  const entries = KEYS.map((key) => ({ key: utf8(key), value: utf8("1") }));
  const shard = shardId(shardOfSlot(slotOf(entries[0]!.key), SHARDS));
  const { value } = (await execute({ kind: "openSession", shard })) as { value: bigint };
  const stamp = { session: Number(value), sequence: 1, acknowledgedBelow: 1 };
  const batch: Batch = { kind: "batch", stamp, entries };
  expect(await execute(batch)).toEqual({ kind: "boolean", value: true });
  await store.splitGroup(4);
  await store.putMany(entriesOf("2"));
  expect(await execute(batch)).toEqual({ kind: "boolean", value: true });
  expect(await values()).toEqual(["2"]);
});

test("a leaderless keyspace refuses an atomic batch", async () => {
  const { store } = await startGroup();
  await store.createKeyspace("carts", { mode: "quorum" });
  const carts = await store.keyspace("carts");
  await expect(carts.batch(entriesOf("1"), { atomic: true })).rejects.toMatchObject({ code: "BAD_REQUEST" });
});
