/**
 * The tests of the client library as programs use it: the built package, and a real cluster at the addresses
 * in ADDRESSES. They run on Node and on Bun (`client.slow.test.ts`), so they use only what both have.
 */
import { deepEqual, equal, match, ok } from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import { connect, FlotillaError } from "flotilla";
import * as protocol from "flotilla/protocol";
import { decodeRequest, encodeRequest, FrameReader, slotOf } from "flotilla/protocol";

const addresses = process.env.ADDRESSES!.split(",");
const store = await connect({ addresses, requestTimeoutMs: 20_000 });

/** The error of a promise that must reject. */
async function errorOf(promise: Promise<unknown>): Promise<FlotillaError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  ok(error instanceof FlotillaError);
  return error;
}

test("getText keeps a leading U+FEFF, and works as a callback", async () => {
  await store.put("suite:bom", "\ufeffa,b");
  const texts = Array.from(["suite:bom", "suite:none"], store.getText as never, store);
  deepEqual(await Promise.all(texts), ["\ufeffa,b", undefined]);
});

test("Redis commands, also blocking ones", async () => {
  const bytes = Uint8Array.of(0, 255);
  const waiting = store.commandBytes<Uint8Array[]>(["BLPOP", "suite:queue", 20]);
  equal(await store.command<number>(["RPUSH", "suite:queue", bytes]), 1);
  deepEqual((await waiting)[1], bytes);
  await store.command(["HSET", "suite:hash", "name", "grüße"]);
  deepEqual(await store.command(["HGETALL", "suite:hash"]), { name: "grüße" });
  equal((await errorOf(store.command(["LLEN", "suite:hash"]))).code, "WRONG_TYPE");
  const signal = AbortSignal.timeout(1);
  equal((await errorOf(store.command(["BLPOP", "suite:never", 0], { signal }))).code, "TIMEOUT");
  await store.delete("suite:hash");
});

test("transactions and locks", async () => {
  await store.delete("suite:locked");
  const work = async (): Promise<void> => {
    const lock = await store.lock("suite:locked", { signal: AbortSignal.timeout(20_000) });
    await store.transaction(
      async (tx) => tx.put("suite:locked", `${(await tx.getText("suite:locked")) ?? ""}x`),
      { fence: lock.fence, attemptsMax: 1 },
    );
    await lock[Symbol.asyncDispose]();
    equal(lock.signal.reason.code, "LOCK_LOST");
  };
  await Promise.all([work(), work(), work()]);
  equal(await store.getText("suite:locked"), "xxx");
});

test("text, bytes, numbers and missing keys", async () => {
  await store.put("suite:text", "grüße");
  equal(await store.getText("suite:text"), "grüße");
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  await store.put(bytes, bytes);
  const found = await store.get(bytes);
  equal(found?.constructor, Uint8Array);
  deepEqual(found, bytes);
  await store.delete("suite:number");
  equal(await store.increment("suite:number", -5n), -5n);
  equal(await store.get("suite:none"), undefined);
});

test("thousands of requests at the same time", async () => {
  const keys = Array.from({ length: 1000 }, (_, n) => `suite:many:${String(n).padStart(4, "0")}`);
  await Promise.all(keys.map((key) => store.put(key, key)));
  const values = await Promise.all(keys.map((key) => store.getText(key)));
  deepEqual(values, keys);
  let at = 0;
  for await (const { key } of store.scan({ prefix: "suite:many:" })) {
    equal(new TextDecoder().decode(key), keys[at++]);
  }
  equal(at, keys.length);
  equal(await store.deleteMany(keys), keys.length);
});

test("large values in both directions, while small ones are served", async () => {
  const large = Uint8Array.from({ length: 1_000_000 }, (_, i) => i ^ (i >> 9));
  const writes = [1, 2, 3].map((n) => store.put(`suite:large:${n}`, large));
  const small = store.put("suite:small", "1");
  ok((await Promise.all([...writes, small])).every(Boolean));
  const found = await store.getMany([1, 2, 3].map((n) => `suite:large:${n}`));
  ok(found.every((value) => value !== undefined && Buffer.compare(value, large) === 0));
  await store.deleteMany([1, 2, 3].map((n) => `suite:large:${n}`));
});

test("one client for several keyspaces", async () => {
  const name = `suite-${Date.now()}`;
  await store.createKeyspace(name);
  const other = await store.keyspace(name);
  await other.put("suite:text", "another one");
  equal(await store.getText("suite:text"), "grüße");
  await store.dropKeyspace(name);
});

test("an error has the line of the call, also among many calls", async () => {
  async function nameOfThisFunction(): Promise<void> {
    await store.increment("suite:text");
  }
  const alone = await errorOf(nameOfThisFunction());
  equal(alone.code, "NOT_AN_INTEGER");
  match(alone.stack!, /^FlotillaError: .*\n\s+at (async )?nameOfThisFunction /);
  const all = await Promise.all(Array.from({ length: 20 }, () => errorOf(nameOfThisFunction())));
  for (const { stack } of all) match(stack!, /\n\s+at (async )?nameOfThisFunction /);
});

test("connecting fails at once where nothing listens, and names the addresses", async () => {
  const closed = process.env.CLOSED_ADDRESSES!.split(",");
  // This timeout is longer than the suite may take.
  const error = await errorOf(connect({ addresses: closed, requestTimeoutMs: 600_000 }));
  equal(error.message, `cannot connect to a cluster at ${closed.join(", ")}: connection refused`);
  deepEqual([error.code, error.retryable, error.outcome], ["UNAVAILABLE", true, "notDone"]);
  const working = await connect({ addresses: [...closed, ...addresses] });
  equal(await working.getText("suite:text"), "grüße");
  working.close();
});

test("a server that is no node, and one that closes every connection, are explained", async () => {
  for (const [answer, sentence] of [
    ["HTTP/1.1 400 Bad Request\r\n\r\n", /is not a Flotilla node/],
    ["", /closed the connection/],
  ] as const) {
    const server = createServer((socket) => {
      socket.on("error", () => undefined).resume();
      if (answer === "") socket.destroy();
      else socket.write(answer);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { port } = server.address() as { port: number };
    const error = await errorOf(connect({ addresses: [`127.0.0.1:${port}`], requestTimeoutMs: 500 }));
    server.close();
    match(error.message, sentence);
  }
});

test("the protocol's codecs", () => {
  const writer = new protocol.ByteWriter();
  encodeRequest(writer, { kind: "get", key: new Uint8Array([1]), consistency: "linearizable" }, 7);
  const reader = new FrameReader(1000);
  reader.push(writer.copy());
  const frame = reader.next()!;
  deepEqual([frame.requestId, decodeRequest(frame).kind], [7, "get"]);
  equal(slotOf(new TextEncoder().encode("123456789")), 0x31c3);
});

test("a closed client refuses requests, and lets the program end", async () => {
  await store.lock(`suite:held:${Math.random()}`, { ttlMs: 600_000 });
  const waiting = errorOf(store.get("suite:text"));
  store.close();
  match((await waiting).message, /the client was closed/);
  match((await errorOf(store.get("suite:text"))).message, /the client is closed/);
});
