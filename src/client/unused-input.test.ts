import { afterAll, expect, test } from "bun:test";
import { startMemoryNodes } from "../../test/support/server/memory-node.ts";
import { type Client, connect } from "./client.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 1 }))[0]!;
const client = await connect(`127.0.0.1:${port}`);
await client.createKeyspace("leaderless", { mode: "quorum" });
const leaderless = await client.keyspace("leaderless");
afterAll(async () => {
  client.close();
  await node.stop();
});

test.each<[keyof Client, string, unknown[]]>([
  ["put", 'unknown option "ifAbsent"; did you mean condition?', ["k", "v", { ifAbsent: true }]],
  ["put", 'unknown option "ttl"; did you mean ttlMs?', ["k", "v", { ttl: 60 }]],
  ["putMany", "too many arguments; use putMany(entries)", [[["k", "v"]], undefined, { ttlMs: 60 }]],
  ["batch", "entries[0] must be a [key, value] pair, found 3 items", [[["k", "v", { ttlMs: 60 }]]]],
  ["batch", "atomic needs the mode raft", [[["k", "v"]], { atomic: true }]],
  ["get", "the consistency cannot be linearizable", ["k", { consistency: "linearizable" }]],
  ["getMany", "the consistency cannot be lease", [["k"], { consistency: "lease" }]],
])("%s rejects, and writes nothing: %s", async (method, message, args) => {
  await expect(Reflect.apply(leaderless[method] as () => unknown, leaderless, args)).rejects.toMatchObject({
    code: "BAD_REQUEST",
    outcome: "notDone",
    message: expect.stringContaining(message),
  });
  expect(await leaderless.get("k")).toBeUndefined();
});

test("a scan of a leaderless keyspace cannot be linearizable", async () => {
  await expect(leaderless.scan({ consistency: "linearizable" }).next()).rejects.toThrow("is leaderless");
});
