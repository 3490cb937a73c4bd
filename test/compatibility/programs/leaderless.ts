/** A program of users, with leaderless keyspaces. Its arguments are an address and a prefix for names. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const options = { addresses: [address], requestTimeoutMs: 15_000 };
const store = await connect(options);

async function create(conflicts: "lww" | "siblings" | "counter") {
  await store.createKeyspace(prefix + conflicts, { mode: "quorum", conflicts });
  return await store.keyspace(prefix + conflicts);
}

const registers = await create("lww");
const carts = await create("siblings");
const counters = await create("counter");

// Several keys, so that each node coordinates some.
for (const key of "abcdefghijkl") {
  await registers.put(key, "first", { consistency: "one" });
  await registers.put(key, "second", { ttlMs: 600_000 });
  equal(await registers.getText(key, { consistency: "all" }), "second");
  ok((await registers.ttl(key))! <= 610_000);
  await registers.delete(key);
  equal(await registers.get(key), undefined);

  await carts.put(key, "apple", { consistency: "all" });
  await carts.put(key, "pear", { consistency: "all" });
  const { values, context } = await carts.getSiblings(key);
  equal(values.length, 2);
  await carts.put(key, "both", { context });
  deepEqual((await carts.getSiblings(key)).values, [new TextEncoder().encode("both")]);

  await counters.increment(key, 40n);
  await counters.increment(key, 2n);
  equal(await counters.getText(key), "42");
}

await store.createKeyspace(`${prefix}jobs`, { colocated: true });
const jobs = await store.keyspace(`${prefix}jobs`);
await jobs.batch(Object.entries({ a: "1", b: "2" }), { atomic: true });
equal(await jobs.getText("b"), "2");

const user = `${prefix}reader`;
await store.setUser(user, ["on", ">example", "allkeys", "+@read", "+@connection"]);
const reader = await connectAsNewUser(Date.now() + 5000);
await rejects(reader.put("k", "v"), { code: "DENIED" });
reader.close();
await store.deleteUser(user);
for (const name of ["lww", "siblings", "counter", "jobs"]) await store.dropKeyspace(prefix + name);
store.close();

/** A new user reaches the other nodes shortly after `setUser` has returned. */
async function connectAsNewUser(deadlineMs: number): ReturnType<typeof connect> {
  try {
    return await connect({ ...options, user, password: "example" });
  } catch (error) {
    if ((error as { code?: string }).code !== "UNAUTHENTICATED" || Date.now() > deadlineMs) throw error;
    await new Promise((resolve) => setTimeout(resolve, 100));
    return connectAsNewUser(deadlineMs);
  }
}
