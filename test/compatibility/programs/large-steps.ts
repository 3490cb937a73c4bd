/** A program of users, with a large step. Its arguments are an address and a prefix for names. */
import { equal, ok } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });

const [first, second] = [`{${prefix}large}a`, `{${prefix}large}b`];
const value = "x".repeat(7 * 1024 * 1024);
equal(await store.command(["MSETNX", first, value, second, value]), 1);
equal(await store.command(["STRLEN", second]), value.length);
equal(await store.command(["DEL", first, second]), 2);

const { nodes } = await store.status();
ok(nodes.some(({ status }) => (status?.memory?.account?.maxBytes ?? 0) > 0));
store.close();
