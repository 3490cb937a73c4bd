/**
 * What programs without types pass to the client library. `client-input.test.ts` runs this on Node and on
 * Bun.
 */
import { deepEqual, equal, rejects } from "node:assert/strict";
import { createPrivateKey } from "node:crypto";
import { after, test } from "node:test";
import { runInNewContext } from "node:vm";
import { type Client, type ClientTls, connect, type ScanOptions } from "flotilla";

/** A node without TLS, one that requires it, and a name for the keyspace and the user of this run. */
const { FLOTILLA_ADDR: plain, ENCRYPTED: encrypted, RUN: run } = process.env;
const [trusted, foreign] = JSON.parse(process.env.CERTIFICATES!) as [
  Required<ClientTls>,
  Required<ClientTls>,
];
/** Longer than the test may run, so a call that retries instead of failing at once fails the test. */
const patient = { requestTimeoutMs: 600_000 };

const root = await connect();
await root.createKeyspace(run!);
const store = await connect(`flotilla://${plain}/${run}`, patient);
after(() => {
  root.close();
  store.close();
});

const call = (method: keyof Client, ...args: unknown[]): Promise<unknown> =>
  Reflect.apply(store[method] as () => never, store, args);

async function keysOf(options: unknown): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of store.scan(options as ScanOptions)) keys.push(new TextDecoder().decode(key));
  return keys;
}

test("a wrong argument rejects its own call, and nothing is sent", async () => {
  const wrong: [keyof Client, unknown[], RegExp][] = [
    ["put", ["k", 42], /^put: value must be a string or a Uint8Array, found number$/],
    ["put", ["k", undefined], /value .* found undefined/],
    ["put", ["k", ["a", "b"]], /value .* found Array/],
    ["put", ["k", new Float32Array([1.5])], /value .* found Float32Array/],
    ["put", [new ArrayBuffer(1), "v"], /key .* found ArrayBuffer/],
    ["put", ["k", "v", { condition: "NX" }], /condition .*"ifAbsent".* found string "NX"/],
    ["put", ["k", "v", "EX", 10], /too many arguments; use put\(key, value, options\)/],
    ["compareAndSet", ["k", null, "1"], /expected .* found null/],
    ["putMany", [{ p: "1" }], /entries .* found object/],
    [
      "putMany",
      [
        [
          ["a", "1"],
          ["b", 2],
        ],
      ],
      /the value of entries\[1\] .* found number/,
    ],
    ["batch", [["ab", "cd"]], /entries\[0\] must be a \[key, value\] pair, found string/],
    ["deleteMany", ["ab"], /keys .* found string/],
    ["delete", ["a", "b"], /options .* found string/],
    ["increment", ["k", ""], /delta .* found string ""/],
    ["increment", ["k", 5, []], /options .* found Array/],
    ["expire", ["k", new Date()], /ttlMs .* found Date/],
    ["setUser", ["app"], /rules .* found undefined/],
    ["createKeyspace", [], /name .* found undefined/],
    ["removeReplica", ["n1", 0], /options .* found number/],
    ["repair", [{ shard: 1 }], /there is no shard 1/],
  ];
  for (const [method, args, message] of wrong) {
    await rejects(call(method, ...args), {
      name: "FlotillaError",
      code: "BAD_REQUEST",
      outcome: "notDone",
      message,
    });
  }
  await rejects(keysOf("user:"), { message: "scan: options must be an object, found string" });
  await rejects(
    store.putMany([
      ["a", "1"],
      ["k".repeat(65_536), "2"],
    ]),
    { code: "TOO_LARGE", outcome: "notDone" },
  );
  equal(store.counts.requests, 0);
});

test("a buffer that is transferred while its write waits for a session fails only that write", async () => {
  const key = Uint8Array.of(1);
  const [failing, valid] = [store.put(key, "v"), store.put("valid", "v")];
  structuredClone(key, { transfer: [key.buffer] });
  await rejects(failing, { code: "BAD_REQUEST" });
  equal(await valid, true);
  await rejects(keysOf({ after: key }), { code: "BAD_REQUEST", message: /after .* transferred/ });
});

test("loose arguments that released versions handled correctly still work", async () => {
  for (const value of [[104, 105], runInNewContext("Uint8Array.of(104, 105)")]) {
    await call("put", "loose", value, false);
    equal(await call("getText", "loose", { consistency: null }), "hi");
    equal(await call("delete", "loose", null), true);
  }
  equal(await call("increment", "loose", "5"), 5n);
  deepEqual(await Promise.all(["loose"].map(store.getText as never, store)), ["5"]);
  await store.putMany(new Map([["loose", "6"]]).entries());
  equal(await store.getText("loose"), "6");
});

test("an unknown option is refused with the name of the right one", async () => {
  await rejects(call("put", "a", "v", { ttl: 1000 }), {
    message: 'put: unknown option "ttl"; did you mean ttlMs?',
  });
  await rejects(keysOf({ gte: "a" }), { message: 'scan: unknown option "gte"; did you mean start?' });
  await rejects(call("putMany", [["a", "v"]], { ttlMs: 1000 }), {
    message: "putMany: too many arguments; use putMany(entries)",
  });
  equal(await store.get("a"), undefined);
});

test("a scan with a prefix also keeps to its start and end", async () => {
  await store.putMany(["o", "p1", "p2", "p3", "q"].map((key) => [key, ""]));
  deepEqual(await keysOf({ prefix: "p", start: "p2", end: "z" }), ["p2", "p3"]);
  deepEqual(await keysOf({ prefix: "p", start: "a", end: "p2" }), ["p1"]);
});

test("a URL names the user and the database, which its first use creates", async () => {
  await root.setUser(run!, ["on", ">p@ss", "~app:*", "+@all", "-@admin"]);
  const url = `redis://${run}:p%40ss@${plain}/3`;
  const clients = await Promise.all([connect(url), connect(url)]);
  await clients[0].put("app:run", run!);
  await rejects(clients[1].get("other"), { code: "DENIED" });
  for (const client of clients) client.close();
  equal(await (await root.keyspace("3")).getText("app:run"), run);
  equal((await root.listKeyspaces()).find(({ name }) => name === "3")?.colocated, true);
  await rejects(connect(`redis://${plain}/16`), { code: "NO_KEYSPACE" });
  await rejects(connect(`redis://${run}:wrong@${plain}`), { code: "UNAUTHENTICATED" });
});

test("Redis commands use TLS", async () => {
  const client = await connect(encrypted, { tls: trusted });
  equal(await client.command<string>(["ECHO", "secret"]).finally(() => client.close()), "secret");
});

test("mismatched TLS settings fail at once, with the reason", async () => {
  const passphrase = "passphrase";
  const key = createPrivateKey(trusted.key)
    .export({ type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase })
    .toString();
  const failures: [string | undefined, ClientTls, RegExp][] = [
    [plain, trusted, /with TLS: the server does not use TLS/],
    [encrypted, foreign, /with TLS: .*certificate/],
    [encrypted, { ...trusted, key }, /with TLS: the key is encrypted/],
    [encrypted, { ...trusted, key: foreign.key }, /with TLS: the key does not belong to the certificate/],
  ];
  for (const [address, tls, message] of failures) {
    await rejects(connect(address, { ...patient, tls }), {
      name: "FlotillaError",
      code: "UNAVAILABLE",
      message,
    });
  }
  await rejects(connect(encrypted, patient), { code: "UNAUTHENTICATED", message: /use TLS/ });
  (await connect(`rediss://${encrypted}`, { tls: { ...trusted, key, passphrase } })).close();
  (await connect([encrypted!, plain!])).close();
});
