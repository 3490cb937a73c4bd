/** A program of users, with redelivery, JSON documents and Bloom filters. Its arguments are an address and a prefix for names. */
import { deepEqual, equal } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });

const name = `${prefix}queues`;
const redelivers = async () => (await store.keyspaceUsage()).find((usage) => usage.name === name)?.redeliver;
await store.createKeyspace(name, { redeliver: true });
equal(await redelivers(), true);
const queues = await store.keyspace(name);
await queues.command(["RPUSH", "jobs", "first"]);
deepEqual(await queues.command(["BLPOP", "jobs", 0]), ["jobs", "first"]);
await store.setRedelivery(name, false);
equal(await redelivers(), undefined);

await queues.command(["JSON.SET", "document", "$", '{"count":41}']);
deepEqual(await queues.command(["JSON.NUMINCRBY", "document", "$.count", 1]), [42]);
equal(await queues.command(["BF.ADD", "filter", "one"]), true);
deepEqual(await Array.fromAsync(queues.scan({ withTypes: true }), ({ type }) => type), ["json", "bloom"]);
await store.dropKeyspace(name);
store.close();
