/** A program of users, with size limits. Its arguments are an address and a prefix for names. */
import { deepEqual, equal } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });

const name = `${prefix}cache`;
const limitOf = async () => (await store.keyspaceUsage()).find((usage) => usage.name === name)?.limit;
await store.createKeyspace(name);
await store.limitKeyspace(name, { bytes: 1_000_000, whenFull: "evict" });
deepEqual(await limitOf(), { bytes: 1_000_000, whenFull: "evict" });
await store.limitKeyspace(name, null);
equal(await limitOf(), undefined);
await store.dropKeyspace(name);

await store.setAutoSplit(false);
await store.setAutoSplit(true);

equal(await store.command(["MSETEX", 1, `${prefix}token`, "t", "EXAT", 4_102_444_800]), 1);
equal(await store.expiresAt(`${prefix}token`), 4_102_444_800_000);
store.close();
