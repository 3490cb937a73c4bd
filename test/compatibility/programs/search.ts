/** A program of users, with a large value and a search index. Its arguments are an address and a prefix for names. */
import { equal, ok } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });

const value = Buffer.alloc(20 * 1024 * 1024, "h");
await store.put(`${prefix}huge`, value);
ok(value.equals((await store.get(`${prefix}huge`))!));
equal(await store.command(["DEL", `${prefix}huge`]), 1);

const index = `${prefix}books`;
equal(
  await store.command(["FT.CREATE", index, "PREFIX", 1, `${prefix}book:`, "SCHEMA", "title", "TEXT"]),
  "OK",
);
await store.command(["HSET", `${prefix}book:1`, "title", "Growing roses"]);
const found = await store.command<{ total_results: number }>(["FT.SEARCH", index, "rose"]);
equal(found.total_results, 1);
equal(await store.command(["FT.DROPINDEX", index]), "OK");

const { nodes } = await store.status();
ok(nodes.some(({ status }) => (status?.scrub?.intervalMs ?? 0) > 0));
store.close();
