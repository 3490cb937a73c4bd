import { expect, spyOn, test } from "bun:test";
import { pipelineOf } from "../../../../protocol/client/local-pipeline.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import { BATCH_KEYS_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import type { MemoryNode } from "../../../../test/support/server/memory-node.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { answerInAnyOrder } from "../../../../test/support/server/slow-store.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { turnClock } from "../../../../test/support/server/turn-clock.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { systemClock } from "../../../env/system-clock.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { Admission } from "./admission.ts";

const start = serverPerTest();
const hold = (server: MemoryNode): HeldRequest[] => {
  const held: HeldRequest[] = [];
  server.handler.held = held;
  return held;
};

test("replies have the order of the commands, whatever the order of the responses", async () => {
  const seed = testSeed("answers in random order");
  const random = seededRandom(seed);
  const server = await start({}, { shards: 8 });
  await server.handler.putAll(100, (i) => [`k${i}`, utf8(`v${i}`)]);
  answerInAnyOrder(server.handler, random);
  hold(server);
  const client = await RawClient.connect(server.port);
  let sent = "";
  let expected = "";
  for (let i = 0; i < 100; i++) {
    const kind = random.below(5);
    if (kind === 0) {
      sent += `ECHO e${i}\r\n`;
      expected += `$${`e${i}`.length}\r\ne${i}\r\n`;
    } else if (kind === 1) {
      sent += `nonsense ${i}\r\n`;
      expected += `-ERR unknown command 'nonsense', with args beginning with: '${i}' \r\n`;
    } else if (kind === 2) {
      sent += `EXISTS k${i} {k${i}}none k${i}\r\n`;
      expected += ":2\r\n";
    } else {
      sent += `GET k${i}\r\n`;
      expected += `$${`v${i}`.length}\r\nv${i}\r\n`;
    }
  }
  client.write(sent);
  expect(await client.expect(expected)).toBe(expected);
});

test("a reply waits for those of earlier commands", async () => {
  const server = await start();
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write("GET a\r\nPING\r\n");
  await waitFor(() => held.length === 1);
  const witness = await RawClient.connect(server.port);
  witness.write("PING\r\n");
  await witness.expect("+PONG\r\n");
  expect(client.received.length).toBe(0);
  server.handler.release(held[0]!);
  expect(await client.expect("$-1\r\n+PONG\r\n")).toBe("$-1\r\n+PONG\r\n");
});

test("HELLO changes the protocol after the replies of earlier commands", async () => {
  const server = await start();
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write("GET a\r\nHELLO 3\r\nGET a\r\n");
  await waitFor(() => held.length === 1);
  server.handler.release(held[0]!);
  await waitFor(() => held.length === 2);
  server.handler.release(held[1]!);
  await client.until(() => client.received.toString().endsWith("_\r\n"));
  expect(client.received.toString()).toStartWith("$-1\r\n%7\r\n");
});

test("commands may arrive one byte at a time", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  for (const byte of utf8("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nva\r\nl\r\nGET k\r\n")) {
    client.write(Uint8Array.of(byte));
    await waitFor(() => client.unsentBytes === 0);
  }
  expect(await client.expect("+OK\r\n$5\r\nva\r\nl\r\n")).toBe("+OK\r\n$5\r\nva\r\nl\r\n");
});

test.each([
  ["a number as argument", "*1\r\n:1\r\n", "-ERR Protocol error: expected '$', got ':'\r\n"],
  ["too many arguments", "*99999999999\r\n", "-ERR Protocol error: invalid multibulk length\r\n"],
  ["no number", "*x\r\n", "-ERR Protocol error: invalid multibulk length\r\n"],
  ["an argument that Redis refuses", "*1\r\n$536870913\r\n", "-ERR Protocol error: invalid bulk length\r\n"],
  ["a missing argument", "*1\r\n$-1\r\n", "-ERR Protocol error: invalid bulk length\r\n"],
  ["an open quote", "set a 'b\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n"],
  ["a line without end", "x".repeat(70_000), "-ERR Protocol error: too big inline request\r\n"],
])(
  "a protocol error (%s) closes the connection after the earlier replies",
  async (_what, bytes, expected) => {
    const { port, log } = await start();
    const client = await RawClient.connect(port);
    client.write(`PING\r\n${bytes}`);
    expect(await client.end()).toBe(`+PONG\r\n${expected}`);
    expect(log.lines.join("\n")).toContain("Protocol error");
  },
);

test("an argument above the limit fails its command or transaction, and the connection stays open", async () => {
  using client = await RespClient.connect((await start()).port);
  const large = ["SET", "k", Buffer.alloc(VALUE_BYTES_MAX + 1)];
  const error =
    "-ERR an argument has 8388609 bytes, at most 8388608 are allowed. To allow more, raise --step-mib, which is 17 on n1";
  const block = [["MULTI"], ["INCR", "k"], large, ["EXEC"]];
  expect(await client.pipeline([["SET", "k", "1"], large, ...block, ["GET", "k"]])).toEqual([
    ...["+OK", error, "+OK", "+QUEUED", error],
    "-EXECABORT Transaction discarded because of previous errors.",
    "$1\r\n1",
  ]);
});

test("a client that stops within an oversized argument is disconnected", async () => {
  const { port, log } = await start({ stalledRequestMsMax: 50, sweepMs: 10 });
  const client = await RawClient.connect(port);
  client.write("*1\r\n$9000000\r\nxx");
  expect(await client.end()).toBe("");
  expect(log.lines.join("\n")).toContain("nothing of its rest");
});

test.each(["POST / HTTP/1.1\r\n", "Host: here\r\n", "GET / HTTP/1.1\r\nHost: here\r\n\r\n"])(
  "HTTP requests (%j) are not served",
  async (bytes) => {
    const { port, handler } = await start();
    const client = await RawClient.connect(port);
    client.write(`${bytes}SET k v\r\n`);
    expect(await client.end()).not.toContain("OK");
    expect((await handler.keys()).length).toBe(0);
  },
);

test("QUIT closes the connection after the replies of earlier commands", async () => {
  const server = await start();
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write("GET a\r\nQUIT\r\nPING\r\n");
  await waitFor(() => held.length === 1);
  server.handler.release(held[0]!);
  expect(await client.end()).toBe("$-1\r\n+OK\r\n");
});

test("a client that sent FIN still gets all replies", async () => {
  const server = await start({ requestsInFlightMax: 3 });
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write("GET a\r\n".repeat(10));
  client.shutdown();
  await waitFor(() => held.length === 1);
  server.handler.held = undefined;
  server.handler.release(held[0]!);
  expect(await client.end()).toBe("$-1\r\n".repeat(10));
});

test("CLIENT REPLY OFF, ON and SKIP suppress the right replies", async () => {
  const server = await start();
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write("CLIENT REPLY SKIP\r\nGET a\r\nGET b\r\nCLIENT REPLY OFF\r\nPING\r\nnonsense\r\nGET c\r\n");
  client.write("CLIENT REPLY ON\r\nECHO on\r\n");
  await waitFor(() => held.length === 1);
  server.handler.held = undefined;
  server.handler.release(held[0]!);
  expect(await client.expect("$-1\r\n+OK\r\n$2\r\non\r\n")).toBe("$-1\r\n+OK\r\n$2\r\non\r\n");
  client.write("CLIENT REPLY OFF\r\nRESET\r\nPING\r\n");
  expect(await client.expect("+RESET\r\n+PONG\r\n")).toBe("+RESET\r\n+PONG\r\n");
});

test("commands beyond the limit of requests in flight wait", async () => {
  const server = await start({ requestsInFlightMax: 5 }, { clock: turnClock() });
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.write(Array.from({ length: 50 }, (_, i) => `GET k${i}\r\n`).join(""));
  for (let i = 0; i < 10; i++) {
    await waitFor(() => held.length > i);
    const { request } = held[i]!;
    expect(request.kind === "query" && pipelineOf(request).steps.length).toBe(5);
    server.handler.release(held[i]!);
  }
  expect(await client.expect("$-1\r\n".repeat(50))).toBe("$-1\r\n".repeat(50));
});

test("a client that reads no replies is not served, and is disconnected at its deadline", async () => {
  const clock = pushableClock();
  const { port, handler, server, log } = await start({ unreadReplyMsMax: 10_000 }, { clock });
  await handler.put("big", new Uint8Array(64 * 1024));
  const lazy = await RawClient.connect(port);
  lazy.pause();
  lazy.write("GET big\r\n".repeat(2_000));
  let seen = -1;
  await waitFor(() => {
    const stands = handler.executed === seen && seen > 0;
    seen = handler.executed;
    return stands;
  });
  expect(handler.executed).toBeLessThan(2_000);
  const witness = await RawClient.connect(port);
  witness.write("PING\r\n");
  expect(await witness.expect("+PONG\r\n")).toBe("+PONG\r\n");
  await waitFor(() => {
    clock.push(1_000);
    return server.connections === 1;
  });
  expect(log.lines.join("\n")).toContain("were not read for");
  lazy.close();
});

test("a client that reads late gets all replies, in order", async () => {
  const { port, handler } = await start({ replyBytesPause: 64 * 1024 });
  await handler.putAll(300, (i) => [`k${i}`, new Uint8Array(20_000).fill(i & 0xff)]);
  const client = await RawClient.connect(port);
  client.pause();
  client.write(Array.from({ length: 300 }, (_, i) => `GET k${i}\r\n`).join(""));
  await waitFor(() => handler.executed > 5);
  client.resume();
  for (let i = 0; i < 300; i++) {
    expect(await client.expect("$20000\r\n")).toBe("$20000\r\n");
    const value = await client.take(20_002);
    expect([value[0], value[19_999]]).toEqual([i & 0xff, i & 0xff]);
  }
});

test("large values whose responses come in any order are sent completely and in order", async () => {
  const seed = testSeed("values in random order");
  const random = seededRandom(seed);
  const server = await start({ replyBytesPause: 64 * 1024, replyBytesMax: 66 * 1024 * 1024 }, { shards: 8 });
  const { handler } = server;
  const bytes = 512 * 1024;
  await handler.putAll(7, (i) => [`k${i}`, new Uint8Array(bytes).fill(i)]);
  answerInAnyOrder(handler, random);
  hold(server);
  const client = await RawClient.connect(server.port);
  client.pause();
  client.write(Array.from({ length: 200 }, (_, i) => `GET k${i % 7}\r\nEXISTS k${i % 7}\r\n`).join(""));
  await waitFor(() => server.server.queues.find(({ name }) => name === "unreadAnswers")!.used > 0);
  client.write("PING\r\n");
  client.resume();
  for (let i = 0; i < 200; i++) {
    expect(await client.expect(`$${bytes}\r\n`)).toBe(`$${bytes}\r\n`);
    const value = await client.take(bytes + 2);
    expect([value[0], value[bytes - 1]]).toEqual([i % 7, i % 7]);
    expect(await client.expect(":1\r\n")).toBe(":1\r\n");
  }
  expect(await client.expect("+PONG\r\n")).toBe("+PONG\r\n");
});

test("a write waits for an earlier read of its key that waits for the client", async () => {
  const server = await start({ replyBytesPause: 64 * 1024 });
  const { handler } = server;
  const first = new Uint8Array(8 * 1024 * 1024).fill(1);
  await handler.put("a", first);
  await handler.put("b", utf8("old"));
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  client.pause();
  client.write("GET a\r\nGET b\r\nSET b new\r\nGET b\r\n");
  await waitFor(() => held.length === 1);
  handler.held = undefined;
  for (const executed of held) handler.release(executed);
  client.resume();
  await client.take(`$${first.length}\r\n`.length + first.length + 2);
  const expected = "$3\r\nold\r\n+OK\r\n$3\r\nnew\r\n";
  expect(await client.expect(expected)).toBe(expected);
});

test("a command whose reply would be too large is answered with an error", async () => {
  const { port, handler } = await start({ replyBytesPause: 50_000, gatherBytesMax: 100_000 });
  await handler.put("a", new Uint8Array(60_000));
  await handler.put("b", new Uint8Array(60_000));
  const client = await RawClient.connect(port);
  const refusal = "-ERR the replies of this connection would be larger than 100000 bytes";
  for (let i = 0; i < 2; i++) {
    client.write("MGET a b\r\nSCANPREFIX ''\r\n");
    const expected = `${refusal}\r\n${refusal}; ask for less with SCAN or LIMIT\r\n`;
    expect(await client.expect(expected)).toBe(expected);
  }
  // The bytes of the failed commands are released.
  client.write("MGET a\r\n");
  expect(await client.expect("*1\r\n$60000\r\n")).toBe("*1\r\n$60000\r\n");
});

test.each(["READONLY", "READWRITE"])(
  "pipelined MGETs across groups may exceed the limit of gathered bytes together, after %s",
  async (mode) => {
    const server = await start({ replyBytesPause: 30_000, gatherBytesMax: 100_000 }, { shards: 2 });
    const keys = ["{a}1", "{a}2", "{a}3"];
    for (const key of keys) await server.handler.put(key, utf8("x".repeat(60_000)));
    const client = await RawClient.connect(server.port);
    client.write(`${mode}\r\n`);
    await client.expect("+OK\r\n");
    client.write(keys.map((key) => `MGET ${key} {b}no${key}\r\n`).join(""));
    const expected = `*2\r\n$60000\r\n${"x".repeat(60_000)}\r\n$-1\r\n`.repeat(3);
    expect(await client.expect(expected)).toBe(expected);
  },
);

test("a long MGET that is refused has requested only a part of its values, even after missing keys", async () => {
  const server = await start({ replyBytesPause: 50_000, gatherBytesMax: 100_000 });
  await server.handler.put("a", new Uint8Array(60_000));
  const held = hold(server);
  const client = await RawClient.connect(server.port);
  const other = await RawClient.connect(server.port);
  client.write(`MGET ${"{b}none ".repeat(4)}${"a ".repeat(1000)}\r\n`);
  // The MGET is too large for a step, so it then reads each key separately.
  await waitFor(() => held.length === 1);
  server.handler.release(held.pop()!);
  await waitFor(() => held.length >= 4);
  for (const missing of held.slice(0, 4)) server.handler.release(missing);
  // Each round trip gives the command a turn to send more.
  for (let turn = 0; turn < 10; turn++) {
    other.write("PING\r\n");
    await other.expect("+PONG\r\n");
  }
  expect(held.length).toBeLessThan(200);
  server.handler.held = undefined;
  for (const read of held.slice(4)) server.handler.release(read);
  expect(await client.expect("-ERR the replies")).toBe("-ERR the replies");
});

test("keys of the greatest length work, also as a scan's cursor, and longer ones are refused", async () => {
  const server = await start();
  const client = await RawClient.connect(server.port);
  const longest = "k".repeat(KEY_BYTES_MAX);
  const set = (key: string): string => `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$1\r\nv\r\n`;
  client.write(set(longest) + set(`${longest}k`) + set("l"));
  const refused = `-ERR a key has ${KEY_BYTES_MAX + 1} bytes, at most ${KEY_BYTES_MAX} are allowed\r\n`;
  expect(await client.expect(`+OK\r\n${refused}+OK\r\n`)).toBe(`+OK\r\n${refused}+OK\r\n`);
  client.write("SCAN 0 COUNT 1\r\n");
  const first = await client.until(
    () => /^\*2\r\n\$\d+\r\n(\d+)\r\n\*1\r\n.*k\r\n$/s.exec(client.received.toString()) ?? undefined,
  );
  client.received = Buffer.alloc(0);
  client.write(`SCAN ${first[1]} COUNT 1\r\n`);
  expect(await client.expect("*2\r\n$1\r\n0\r\n*1\r\n$1\r\nl\r\n")).toBe(
    "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nl\r\n",
  );
});

test.each([
  // The commands in flight do not limit this pipeline. Its charges do, at the latest.
  ["a long pipeline", "PING\r\n".repeat(BATCH_KEYS_MAX + 1), 5500],
  [
    "a command on many keys",
    `MGET ${Array.from({ length: BATCH_KEYS_MAX + 1 }, (_, i) => `k${i}`).join(" ")}\r\n`,
    256,
  ],
])("%s is executed in time slices, between which other clients are served", async (_what, text, stepMax) => {
  const clock = systemClock();
  const { port, handler } = await start({}, { clock });
  /** How many reads were started between two callbacks of the clock. */
  const steps: number[] = [];
  let executed = 0;
  const count = (): void => {
    if (executed++ > 0) return;
    clock.endOfTurn(() => {
      steps.push(executed);
      executed = 0;
    });
  };
  const execute = handler.execute.bind(handler);
  handler.execute = (request, ...rest) => {
    if (request.kind === "get" && text.startsWith("MGET")) count();
    if (request.kind === "query") rest[0].reply(rest[1], errorResponse("TOO_LARGE", "too large for a step"));
    else execute(request, ...rest);
  };
  const { admit } = Admission.prototype;
  using _counted = spyOn(Admission.prototype, "admit").mockImplementation(function (
    this: Admission,
    ...args
  ) {
    if (args[0].name === "ping") count();
    return admit.apply(this, args);
  });
  const client = await RawClient.connect(port);
  client.write(text);
  await waitFor(() => steps.reduce((sum, count) => sum + count, 0) === BATCH_KEYS_MAX + 1);
  expect(Math.max(...steps)).toBeLessThanOrEqual(stepMax);
});

test("a long list is written as the client reads it, before the replies of later commands", async () => {
  const { port, server, handler } = await start();
  const bytes = 1024 * 1024;
  await handler.putAll(7, (i) => [`k${i}`, new Uint8Array(bytes).fill(i)]);
  const client = await RawClient.connect(port);
  client.pause();
  const keys = Array.from({ length: 40 }, (_, i) => `k${i % 7}`);
  client.write(`PING first\r\nMGET ${keys.join(" ")} none\r\nPING\r\nKEYS *\r\n`);
  const unread = () => server.queues.find(({ name }) => name === "unreadAnswers")!.used;
  await waitFor(() => unread() > bytes);
  const witness = await RawClient.connect(port);
  for (let i = 0; i < 20; i++) {
    witness.write("PING\r\n");
    await witness.expect("+PONG\r\n");
    expect(unread()).toBeLessThan(3 * bytes);
  }
  client.resume();
  expect(await client.expect("$5\r\nfirst\r\n*41\r\n")).toBe("$5\r\nfirst\r\n*41\r\n");
  for (let i = 0; i < 40; i++) {
    await client.expect(`$${bytes}\r\n`);
    const value = await client.take(bytes + 2);
    expect([value[0], value[bytes - 1]]).toEqual([i % 7, i % 7]);
  }
  const rest = `$-1\r\n+PONG\r\n*7\r\n`;
  expect(await client.expect(rest)).toBe(rest);
});
