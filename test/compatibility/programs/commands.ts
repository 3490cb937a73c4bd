/** A program of users, with Redis commands, transactions and watches. Its arguments are an address and a prefix for names. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { connect } from "flotilla";

const [address = "", prefix = ""] = process.argv.slice(2);
const store = await connect({ addresses: [address], requestTimeoutMs: 15_000 });
const text = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes);
// The hash tag keeps the keys in one shard.
const account = `{${prefix}bank}`;
const [ada, grace, profile] = [`${account}ada`, `${account}grace`, `${account}profile`];

const watcher = store.watch({ key: grace });
await watcher.ready;
await store.put(ada, "100");

{
  await using lock = await store.lock(`${account}lock`, { ttlMs: 60_000 });
  const left = await store.transaction(
    async (tx) => {
      const balance = Number(await tx.getText(ada)) - 30;
      tx.put(ada, String(balance));
      tx.put(grace, "30");
      return balance;
    },
    { fence: lock.fence },
  );
  equal(left, 70);
  ok(lock.fencingToken > 0 && !lock.signal.aborted);
}

const { succeeded, results } = await store.compareAndRun({
  compare: [{ key: ada, exists: false }],
  success: [{ put: ada, value: "0" }],
  failure: [{ get: ada }],
});
equal(succeeded, false);
equal(results[0]?.kind === "get" && text(results[0].value), "70");

let token = "";
for await (const event of watcher) {
  deepEqual([event.kind, event.keyText, event.valueText], ["put", grace, "30"]);
  token = event.token;
  break;
}
await store.delete(grace);
for await (const event of store.watch({ key: grace, after: token })) {
  equal(event.kind, "delete");
  break;
}

equal(await store.command(["HSET", profile, "name", "Ada", "born", 1815]), 2);
deepEqual({ ...(await store.command<object>(["HGETALL", profile])) }, { name: "Ada", born: "1815" });
equal(text(await store.commandBytes<Uint8Array>(["HGET", profile, "name"])), "Ada");
await rejects(store.get(profile), { code: "WRONG_TYPE", outcome: "notDone" });
const types = await Array.fromAsync(store.scan({ prefix: profile, withTypes: true }), ({ type }) => type);
deepEqual(types, ["hash"]);

const waiting = store.command(["BLPOP", `${account}mail`, 15]);
await store.command(["RPUSH", `${account}mail`, "welcome"]);
deepEqual(await waiting, [`${account}mail`, "welcome"]);
store.close();
