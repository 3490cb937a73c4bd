/** The accounting of memory, on nodes whose account is far smaller than what their clients ask for. */
import { afterEach, describe, expect, test } from "bun:test";
import { ASK_TOPOLOGY, NO_SESSION } from "../../protocol/messages.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import * as socketCalls from "../../src/env/system-calls.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { MemoryAccount } from "../../src/memory/memory-account.ts";
import { CONNECTION_BYTES } from "../../src/net/connection-memory.ts";
import { OUT_OF_MEMORY } from "../../src/redis/errors.ts";
import { eventually } from "../support/eventually.ts";
import { BinaryClient } from "../support/server/binary-client.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { pushableClock } from "../support/server/pushable-clock.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { waitFor } from "../support/server/wait-for.ts";

const MIB = 1024 * 1024;
const ACCOUNT_BYTES = 2 * MIB;
const VALUE = "x".repeat(MIB);
const BULK = `$${MIB}\r\n${VALUE}`;
const CLIENTS = 12;

const running: MemoryNode[] = [];
const sockets: { close(): void }[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.close();
  await Promise.all(running.splice(0).map(({ node }) => node.stop()));
});

/** With several nodes, the clients are on a follower. */
async function start(count = 1, options = {}) {
  const clock = pushableClock();
  const server = { accountBytes: ACCOUNT_BYTES, sweepMs: 5, stopMsMax: 200 };
  const nodes = await startMemoryNodes(count, { clock, server, http: true, ...options });
  running.push(...nodes);
  const connect = async (port: number) => {
    const client = await RespClient.connect(port);
    sockets.push(client.raw);
    return client;
  };
  const isLeader = async ({ port }: MemoryNode) =>
    (await (await connect(port)).call("ROLE")).includes("master");
  const node = count > 1 && (await isLeader(nodes[0]!)) ? nodes[1]! : nodes[0]!;
  const admin = await connect(node.port);
  const info = async () => {
    const fields = (await admin.call("INFO", "memory")).matchAll(/flotilla_(\w+):(-?\d+)/g);
    return Object.fromEntries<number>([...fields].map(([, name, value]) => [name!, Number(value)]));
  };
  return {
    ...node,
    clock,
    admin,
    info,
    /** Empties the account with unfinished requests, one of which takes the right to borrow. */
    async exhaust() {
      const stalled = await Promise.all([0, 1].map(() => connect(node.port)));
      for (const { raw } of stalled)
        raw.write(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${MIB}\r\n${VALUE.slice(MIB / 2)}`);
      await eventually("the account is empty", async () => (await info()).account_requests! > ACCOUNT_BYTES);
      return stalled;
    },
    clients: (n = CLIENTS) => Promise.all(Array.from({ length: n }, () => connect(node.port))),
    /** Waits until the open connections hold nothing. INFO itself is a request in flight. */
    expectEmpty: () =>
      eventually("the account returns to zero", async () => {
        const held = Object.entries(await info()).filter(
          ([name, bytes]) =>
            name.startsWith("account_") &&
            !/connections|scripts/.test(name) &&
            Math.abs(bytes) > (/requests|input/.test(name) ? 1024 : 0),
        );
        return held.length === 0;
      }),
  };
}

/** The most that any account has held while `work` ran. */
async function peakDuring(work: () => Promise<unknown>): Promise<number> {
  const { add } = MemoryAccount.prototype;
  let peak = 0;
  MemoryAccount.prototype.add = function (this: MemoryAccount, use, bytes) {
    add.call(this, use, bytes);
    peak = Math.max(peak, this.usedBytes - this.uses.input - this.uses.peers);
  };
  await work().finally(() => {
    MemoryAccount.prototype.add = add;
  });
  return peak;
}

const KEYS = ["a", "b", "c"];
const ARRAY = `*3\r\n${BULK}\r\n${BULK}\r\n${BULK}`;
const COMMANDS: Record<string, [commands: Word[][], replies: string[]]> = {
  GET: [KEYS.map((key) => ["GET", key]), [BULK, BULK, BULK]],
  HGET: [[["HGET", "hash", "f"]], [BULK]],
  MGET: [[["MGET", ...KEYS]], [ARRAY]],
  LRANGE: [[["LRANGE", "list", "0", "-1"]], [ARRAY]],
  SET: [KEYS.map((key) => ["SET", key, VALUE]), ["+OK", "+OK", "+OK"]],
  MSET: [[["MSET", ...KEYS.flatMap((key) => [key, VALUE])]], ["+OK"]],
  PUBLISH: [[["PUBLISH", "nobody", VALUE]], [":0"]],
  MULTI: [
    [["MULTI"], ["SET", "a", VALUE], ["EXEC"]],
    ["+OK", "+QUEUED", "*1\r\n+OK"],
  ],
};

describe.each([
  ["a single node", 1, {}],
  ["a node with four groups", 1, { shards: 4 }],
  ["a follower", 3, {}],
])("on %s", (_, count, options) => {
  test("large Redis commands wait for memory, all get their replies, and the account returns to zero", async () => {
    const { admin, clients, info, expectEmpty } = await start(count, options);
    for (const key of KEYS)
      await admin.pipeline([
        ["SET", key, VALUE],
        ["RPUSH", "list", VALUE],
      ]);
    await admin.call("HSET", "hash", "f", VALUE);
    const all = await clients();
    for (const [name, [commands, replies]] of Object.entries(COMMANDS)) {
      const ask = async (client: RespClient) => Bun.deepEquals(await client.pipeline(commands), replies);
      const peak = await peakDuring(async () =>
        expect([name, await Promise.all(all.map(ask))]).toEqual([name, all.map(() => true)]),
      );
      expect([name, peak < 5 * ACCOUNT_BYTES]).toEqual([name, true]);
      await expectEmpty();
    }
    expect((await info()).memory_waits).toBeGreaterThan(CLIENTS);
    expect((await info()).memory_disconnects).toBe(0);
  });

  test("so do large requests of the binary protocol and of HTTP", async () => {
    const { port, httpPort, info, expectEmpty } = await start(count, options);
    const [key, value] = [utf8("k"), utf8(VALUE)];
    const binary = async () => {
      const client = await BinaryClient.connect(port);
      sockets.push(client.raw);
      client.send({ ...ASK_TOPOLOGY, forward: true }, 1);
      await client.next();
      client.send({ kind: "put", stamp: NO_SESSION, key, value, condition: "always" }, 2);
      expect((await client.next()).response.kind).toBe("boolean");
      client.send({ kind: "get", key, consistency: "linearizable" }, 3);
      expect((await client.next()).response).toHaveProperty("value.length", MIB);
    };
    const http = async () => {
      const url = `http://127.0.0.1:${httpPort}/v1`;
      expect((await fetch(`${url}/keys/k`, { method: "PUT", body: value })).status).toBe(204);
      expect((await (await fetch(`${url}/keys/k`)).text()).length).toBe(MIB);
      const headers = { "content-type": "application/json" };
      const body = JSON.stringify(["SET", "k", VALUE, "GET"]);
      const command = await fetch(`${url}/command`, { method: "POST", headers, body });
      expect(await command.json()).toHaveProperty("result.length", MIB);
    };
    for (const run of [binary, http]) {
      const before = (await info()).memory_waits!;
      const peak = await peakDuring(() => Promise.all(Array.from({ length: CLIENTS }, run)));
      // A command by HTTP is charged as a body, as a command and with its reply.
      expect(peak).toBeLessThan(5 * ACCOUNT_BYTES);
      expect((await info()).memory_waits).toBeGreaterThan(before);
      await expectEmpty();
    }
  });
});

test("small requests pass clients that have stalled, which are closed after ten seconds with a reason", async () => {
  const { admin, clients, clock, log, info, exhaust, expectEmpty } = await start();
  const [writer] = await clients(1);
  const stalled = await exhaust();
  const written = writer!.call("SET", "k", VALUE);
  await eventually("the writer waits", async () => (await info()).memory_waiting === 1);
  expect(
    await admin.pipeline([
      ["SET", "a", "1"],
      ["GET", "a"],
    ]),
  ).toEqual(["+OK", "$1\r\n1"]);
  expect(await admin.call("CLIENT", "LIST")).toMatch(/tot-mem=1\d{6}\b/);
  await waitFor(() => {
    clock.push(500);
    return log.lines.some((line) => line.includes("has made no progress for 10 s"));
  });
  expect(await written).toBe("+OK");
  for (const { raw } of stalled) raw.close();
  await expectEmpty();
  await eventually(
    "two connections are left",
    async () => (await info()).account_connections! < 3 * CONNECTION_BYTES,
  );
});

test.each([1000, 100_000])(
  "a subscriber that falls behind with messages of %d bytes is closed, and one that reads gets all",
  async (bytes) => {
    const { admin, clients, log, expectEmpty } = await start();
    const [reader, ...stalled] = await clients(3);
    for (const client of [reader!, ...stalled]) await client.call("SUBSCRIBE", "c");
    for (const { raw } of stalled) raw.pause();
    const publishes = Array<Word[]>(100_000 / bytes).fill(["PUBLISH", "c", VALUE.slice(0, bytes)]);
    while ((await admin.pipeline(publishes)).at(-1) !== ":1")
      for (const _ of publishes) expect((await reader!.next()).length).toBeGreaterThan(bytes);
    expect(log.lines.filter((line) => line.includes("short of memory"))).toHaveLength(2);
    reader!.raw.close();
    await expectEmpty();
  },
);

test("a transaction that does not fit changes nothing, and one that is alone may exceed the account", async () => {
  const { admin, clients, info, expectEmpty } = await start();
  const [first, second] = await clients(2);
  const block = (key: string) => [["MULTI"], ...Array<Word[]>(15_000).fill(["INCR", key])];
  expect((await first!.pipeline(block("a"))).at(-1)).toBe("+QUEUED");
  expect((await info()).account_transactions).toBeGreaterThan(ACCOUNT_BYTES);
  expect(await admin.call("CLIENT", "LIST")).toMatch(/multi-mem=\d{7}/);
  expect(await second!.pipeline(block("b"))).toContain(`-${OUT_OF_MEMORY}`);
  expect(await second!.call("EXEC")).toStartWith("-EXECABORT");
  expect(await first!.call("EXEC")).toStartWith("*15000\r\n");
  expect(await admin.call("MGET", "a", "b")).toBe("*2\r\n$5\r\n15000\r\n$-1");
  await expectEmpty();
});

test("subscriptions and watches that do not fit are refused, and tracked keys are invalidated", async () => {
  const { clients, info, expectEmpty } = await start();
  const [first, subscriber, watcher, tracker] = await clients(4);
  const names = Array.from({ length: 5000 }, (_, i) => `name:${i}`);
  expect(await first!.call("WATCH", ...names)).toBe("+OK");
  expect(await subscriber!.call("SUBSCRIBE", ...names)).toBe(`-${OUT_OF_MEMORY}`);
  await subscriber!.raw.end();
  const transaction = [["WATCH", ...names], ["MULTI"], ["SET", "k", "v"], ["EXEC"], ["EXISTS", "k"]];
  expect(await watcher!.pipeline(transaction)).toEqual([`-${OUT_OF_MEMORY}`, "+OK", "+QUEUED", "*-1", ":0"]);
  await tracker!.pipeline([
    ["HELLO", "3"],
    ["CLIENT", "TRACKING", "ON"],
  ]);
  tracker!.raw.write(`EXISTS ${names.join(" ")}\r\n`);
  await tracker!.raw.until(() => tracker!.raw.received.includes("invalidate"));
  await eventually(
    "the table is charged",
    async () => (await info()).account_tracked_keys! > ACCOUNT_BYTES / 8,
  );
  expect((await info()).account_tracked_keys).toBeLessThanOrEqual(ACCOUNT_BYTES / 4);
  tracker!.raw.close();
  await first!.call("UNWATCH");
  await expectEmpty();
});

test("the last reply of a connection that is closing stays charged until it is read", async () => {
  const { admin, clients, info, expectEmpty } = await start();
  const [client] = await clients(1);
  await admin.call("SET", "k", VALUE.repeat(8));
  client!.raw.pause();
  client!.raw.write("GET k\r\n");
  client!.raw.shutdown();
  await eventually("the reply is sent", async () =>
    (await admin.call("INFO", "commandstats")).includes("_get:"),
  );
  for (let i = 0; i < 10; i++) expect((await info()).account_output).toBeGreaterThan(MIB);
  client!.raw.resume();
  expect((await client!.next()).length).toBeGreaterThan(8 * MIB);
  await expectEmpty();
});

test.skipIf(process.platform !== "linux")(
  "an unread reply stays in the account, not in the kernel",
  async () => {
    const { admin, clients, info } = await start(1, {
      transport: bunTransport(undefined, undefined, socketCalls),
    });
    const [client] = await clients(1);
    await admin.call("SET", "k", VALUE);
    client!.raw.pause();
    client!.raw.write("GET k\r\n");
    await eventually("the reply is sent", async () =>
      (await admin.call("INFO", "commandstats")).includes("_get:"),
    );
    expect((await info()).account_output).toBeGreaterThan(MIB / 2);
  },
);

test.skipIf(process.platform !== "linux")(
  "with free memory, a client may leave a few megabytes unread",
  async () => {
    const transport = bunTransport(undefined, undefined, socketCalls);
    const { admin, clients, clock, server, info } = await start(1, { transport, server: { stopMsMax: 200 } });
    const [late, closing] = await clients(2);
    await admin.call("SET", "k", VALUE.repeat(2));
    for (const { raw } of [late!, closing!]) raw.pause();
    closing!.raw.write("GET k\r\nINCR n\r\n");
    closing!.raw.shutdown();
    await eventually("its write has run", async () => (await admin.call("GET", "n")).endsWith("\n1"));
    await eventually("the kernel has its reply", async () => (await info()).account_output === 0);
    late!.raw.write("GET k\r\nINCR n\r\n");
    await eventually("its write has run", async () => (await admin.call("GET", "n")).endsWith("\n2"));
    for (let i = 0; i < 3; i++) {
      clock.push(60_000);
      server.sweep();
    }
    for (const client of [late!, closing!]) {
      client.raw.resume();
      expect((await client.next()).length).toBeGreaterThan(2 * MIB);
    }
  },
);

test("the pipelines of clients that are gone take only a share of the account", async () => {
  const { clients, log, expectEmpty } = await start();
  for (const { raw } of await clients(20)) {
    // The input alone is more than a connection may always hold, even if the node has not parsed any of it.
    raw.write("INCR n\r\n".repeat(10_000));
    raw.close();
  }
  await eventually("a pipeline is dropped", async () =>
    log.lines.some((line) => line.includes("will not run")),
  );
  await expectEmpty();
});

test("a write behind a reply that waits for memory leaves the write gate to the borrower", async () => {
  const server = { accountBytes: ACCOUNT_BYTES, writeBytesMax: MIB, sweepMs: 5, stopMsMax: 200 };
  const { admin, clients, expectEmpty } = await start(1, { server });
  await admin.call("SET", "a", VALUE);
  const all = await clients(6);
  const gather = [
    ["MGET", ...Array<string>(13).fill("a")],
    ["SET", "b", VALUE.slice(MIB / 2)],
  ];
  const replies = all.map((client, i) =>
    client.pipeline(i % 2 === 0 ? gather : KEYS.map((key) => ["SET", key, VALUE])),
  );
  expect((await Promise.all(replies)).map((each) => each.at(-1))).toEqual(all.map(() => "+OK"));
  await expectEmpty();
});

test("one message closes no subscriber that reads, although its copies exceed the account", async () => {
  const { admin, clients, info } = await start();
  const all = await clients(60);
  for (const client of all) await client.call("SUBSCRIBE", "c");
  expect(await admin.call("PUBLISH", "c", VALUE.slice(0, 30_000))).toBe(":60");
  expect((await info()).memory_disconnects).toBe(0);
  for (const client of all) expect((await client.next()).length).toBeGreaterThan(30_000);
});

test("a worker that waits for data stays connected, while stalled clients are closed", async () => {
  const { admin, clients, clock, info, exhaust } = await start();
  const [worker, writer] = await clients(2);
  const replies = worker!.pipeline([
    ["BLPOP", ...Array.from({ length: 800 }, (_, i) => `q${i}`), "0"],
    ["SET", "k", VALUE.slice(0, 100_000)],
  ]);
  await eventually("the worker waits", async () => (await admin.call("CLIENT", "LIST")).includes("flags=b"));
  const stalled = await exhaust();
  const written = writer!.call("SET", "k", VALUE.repeat(2));
  await eventually("the writer waits", async () => (await info()).memory_waiting === 1);
  await eventually("a client is closed", async () => {
    clock.push(500);
    return (await info()).memory_disconnects! > 0;
  });
  for (const { raw } of stalled) raw.close();
  expect(await written).toBe("+OK");
  await admin.call("RPUSH", "q7", "x");
  expect(await replies).toEqual(["*2\r\n$2\r\nq7\r\n$1\r\nx", "+OK"]);
});

test.each([[["PING"]], [["BLPOP", "q", "0"]]])(
  "a connection returns to its idle size after a deep pipeline and %j",
  async (last) => {
    const { clients, info } = await start();
    const [client] = await clients(1);
    await client!.pipeline([["SET", "a", "1"], ...Array<Word[]>(520).fill(["PING"])]);
    client!.raw.write(`${last.join(" ")}\r\n`);
    await eventually(
      "it has shrunk",
      async () => (await info()).account_connections === 2 * CONNECTION_BYTES,
    );
  },
);

describe("while others have emptied the account", () => {
  test("much smaller reads and writes pass them and the requests that wait for them", async () => {
    const { admin, clients, httpPort, info, exhaust } = await start();
    await exhaust();
    (await clients(1))[0]!.raw.write(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${BULK}`);
    await eventually("a large write waits", async () => (await info()).memory_waiting === 1);
    const [url, body] = [`http://127.0.0.1:${httpPort}/v1/keys/v`, VALUE.slice(0, 80_000)];
    for (let i = 0; i < 5; i++) {
      expect((await fetch(url, { method: "PUT", body })).status).toBe(204);
      expect(await admin.call("APPEND", "v", body)).toBe(":160000");
      expect(await admin.call("GET", "v")).toStartWith("$160000");
      expect((await (await fetch(url)).text()).length).toBe(160_000);
    }
    expect(await info()).toMatchObject({ memory_waiting: 1, memory_disconnects: 0 });
  });

  test.each([1, 500])("binary requests pass %d reads of their connection that wait", async (reads) => {
    const server = { accountBytes: ACCOUNT_BYTES, crowdedReadKeys: 1, stopMsMax: 200 };
    const { admin, port, info, exhaust } = await start(1, { server });
    await admin.call("MSET", "large", VALUE.slice(0, 200_000), "medium", VALUE.slice(0, 100_000));
    const stalled = await exhaust();
    const client = await BinaryClient.connect(port);
    sockets.push(client.raw);
    const get = (key: string) => ({ kind: "get", key: utf8(key), consistency: "linearizable" }) as const;
    for (let i = 0; i < reads; i++) client.send(get("large"), 10 + i);
    await eventually("the read waits", async () => (await info()).memory_waiting === 1);
    const put = { stamp: NO_SESSION, key: utf8("a"), value: utf8("1"), condition: "always" } as const;
    for (const request of [{ kind: "ping" }, { kind: "put", ...put }, get("a"), get("medium")] as const) {
      client.send(request, 1);
      expect((await client.next()).id).toBe(1);
    }
    for (const { raw } of stalled) raw.close();
    for (let i = 0; i < reads; i++)
      expect((await client.next()).response).toHaveProperty("value.length", 200_000);
  });

  test("a write does not wait because another command has had a long reply", async () => {
    const { admin, exhaust } = await start();
    await admin.pipeline([
      ["RPUSH", "list", VALUE],
      ["LPOP", "list"],
    ]);
    await exhaust();
    expect(await admin.call("INCR", "n")).toBe(":1");
  });

  test("a write stops waiting once the same command has had many short replies", async () => {
    const { admin, exhaust } = await start();
    await admin.call("RPUSH", "list", VALUE);
    await admin.pipeline(Array.from({ length: 9 }, () => ["LPOP", "list"]));
    await exhaust();
    expect(await admin.call("LPOP", "list")).toBe("$-1");
  });

  test("a write waits if the same command has had a long reply, even with short ones in between", async () => {
    const { clients, info, exhaust } = await start();
    const [worker] = await clients(1);
    await worker!.call("RPUSH", "list", VALUE, "next");
    for (const words of [
      ["LPOP", "list"],
      ["INCR", "done"],
      ["LPOP", "empty"],
    ])
      await worker!.call(...words);
    const stalled = await exhaust();
    const popped = worker!.call("LPOP", "list");
    await eventually("the pop waits", async () => (await info()).memory_waiting === 1);
    for (const { raw } of stalled) raw.close();
    expect(await popped).toBe("$4\r\nnext");
  });

  test("a large command behind a blocking one is kept", async () => {
    const { admin, clients, info, exhaust } = await start();
    const [client] = await clients(1);
    await exhaust();
    const replies = client!.pipeline([
      ["BLPOP", "q", "0"],
      ["SET", "k", VALUE.slice(MIB / 4)],
    ]);
    await eventually("the node has read it", async () => {
      const { account_input, account_requests } = await info();
      return account_input! + account_requests! > ACCOUNT_BYTES + (3 / 4) * MIB;
    });
    await admin.call("RPUSH", "q", "x");
    expect(await replies).toEqual(["*2\r\n$1\r\nq\r\n$1\r\nx", "+OK"]);
  });

  test("the node still reads ahead for a client that writes before it reads", async () => {
    const { clients, info, exhaust } = await start();
    const [client] = await clients(1);
    await exhaust();
    client!.raw.pause();
    client!.raw.write(`ECHO ${VALUE.slice(0, 1000)}\r\n`.repeat(20_000));
    await eventually(
      "half of the account is read ahead",
      async () => (await info()).account_read_ahead! >= MIB,
    );
  });
});

test("long names of clients are charged, and refused if they do not fit", async () => {
  const [first, second] = await (await start()).clients(2);
  expect(await first!.call("CLIENT", "SETNAME", VALUE)).toBe("+OK");
  expect(await second!.call("CLIENT", "SETINFO", "LIB-NAME", VALUE)).toBe(`-${OUT_OF_MEMORY}`);
});
