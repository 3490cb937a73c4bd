/** A program of users, with locks and deadlines of fields. Its arguments are an address and a prefix for names. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });

{
  await using lock = await store.tryLock(`${prefix}turn`, { ttlMs: 60_000 });
  ok(lock !== undefined);
  equal(await store.tryLock(`${prefix}turn`, { ttlMs: 60_000 }), undefined);
}

const session = `${prefix}session-fields`;
equal(await store.command(["HSETEX", session, "EXAT", 4_102_444_800, "FIELDS", 1, "token", "t"]), 1);
deepEqual(await store.command(["HEXPIRETIME", session, "FIELDS", 2, "token", "none"]), [4_102_444_800, -2]);
store.close();
