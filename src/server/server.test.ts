import { expect, spyOn, test } from "bun:test";
import { encodePreamble, parsePreambleReply } from "../../protocol/preamble.ts";
import { testSeed } from "../../test/support/seed.ts";
import { BinaryClient } from "../../test/support/server/binary-client.ts";
import { pushableClock } from "../../test/support/server/pushable-clock.ts";
import { RawClient } from "../../test/support/server/raw-client.ts";
import { serverPerTest } from "../../test/support/server/test-server.ts";
import { waitFor } from "../../test/support/server/wait-for.ts";
import { bunTransport } from "../env/bun-transport.ts";
import { concatBytes, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { TimeBudget } from "../time/time-budget.ts";

const start = serverPerTest();

test("one port speaks both protocols, told apart by the first byte", async () => {
  const { port } = await start();
  const binary = await BinaryClient.connect(port);
  const text = await RawClient.connect(port);
  text.write("PING\r\n");
  binary.send({ kind: "ping" }, 7);
  expect(await text.expect("+PONG\r\n")).toBe("+PONG\r\n");
  expect(await binary.next()).toEqual({ id: 7, response: { kind: "pong" } });
});

test("a preamble may arrive one byte at a time", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  for (const byte of encodePreamble("client")) {
    client.write(Uint8Array.of(byte));
    await waitFor(() => client.unsentBytes === 0);
  }
  expect(parsePreambleReply(await client.take(8), 0)).toMatchObject({
    kind: "reply",
    error: undefined,
    version: 4,
  });
});

test.each([
  ["a wrong magic", Uint8Array.of(0xf1, 0x46, 0x4c, 0x55, 1, 1, 1, 0), "BAD_FRAME", "byte 3"],
  ["a wrong role", Uint8Array.of(0xf1, 0x46, 0x4c, 0x54, 9, 1, 1, 0), "BAD_FRAME", "role 9"],
  ["no version", Uint8Array.of(0xf1, 0x46, 0x4c, 0x54, 1, 0, 0, 0), "BAD_FRAME", "versions 0 to 0"],
  ["a version of the future", encodePreamble("client", 7, 9), "UNSUPPORTED_VERSION", "7 to 9"],
])(
  "a preamble with %s gets an error message, and the connection closes",
  async (_what, bytes, error, part) => {
    const { port, log } = await start();
    const client = await RawClient.connect(port);
    client.write(bytes);
    await client.end();
    const reply = parsePreambleReply(client.received, 0);
    expect(reply).toMatchObject({ kind: "reply", error });
    expect(reply.kind === "reply" && reply.message).toContain(part);
    expect(log.lines.join("\n")).toContain(part);
  },
);

test("an incomplete preamble or first command has a deadline, but a silent connection has none", async () => {
  const clock = pushableClock();
  const { port, server, log } = await start({ handshakeMsMax: 1_000 }, { clock });
  const half = await RawClient.connect(port);
  half.write(encodePreamble("client").subarray(0, 4));
  const silent = await RawClient.connect(port);
  const mistyped = await RawClient.connect(port);
  mistyped.write("nope\r\n");
  await mistyped.expect("-ERR unknown command 'nope', with args beginning with: \r\n");
  const slowText = await RawClient.connect(port);
  slowText.write("*2\r\n$4\r\nECHO\r\n");
  const wholeText = await RawClient.connect(port);
  wholeText.write("PING\r\n");
  await wholeText.expect("+PONG\r\n");
  await waitFor(() => server.connections === 5 && server.queues[0]!.used === 14);
  clock.push(2_000);
  await half.end();
  await slowText.end();
  expect(server.connections).toBe(3);
  expect(log.lines.join("\n")).toContain("no preamble or command came in time");
  expect(log.lines.join("\n")).toContain("no complete request came in time");
  // The deadline counts from the first byte.
  silent.write("PI");
  await waitFor(() => server.queues[0]!.used === 2);
  server.sweep();
  for (const client of [silent, mistyped, wholeText]) {
    client.write(client === silent ? "NG\r\n" : "PING\r\n");
    expect(await client.expect("+PONG\r\n")).toBe("+PONG\r\n");
  }
});

test("a first command that has waited for its turn keeps its deadline, unless it is complete", async () => {
  const clock = pushableClock();
  const { port, server, log } = await start({ handshakeMsMax: 1_000 }, { clock });
  const turns: (() => void)[] = [];
  const hasTime = spyOn(TimeBudget.prototype, "hasTime").mockReturnValue(false);
  const defer = spyOn(TimeBudget.prototype, "defer").mockImplementation((_, task) => {
    turns.push(() => task(0));
  });
  const [half, whole] = [await RawClient.connect(port), await RawClient.connect(port)];
  try {
    half.write("*2\r\n$3");
    whole.write("PING\r\n");
    await waitFor(() => turns.length === 2);
    clock.push(2_000);
    server.sweep();
  } finally {
    hasTime.mockRestore();
    defer.mockRestore();
  }
  for (const turn of turns) turn();
  expect(await whole.expect("+PONG\r\n")).toBe("+PONG\r\n");
  server.sweep();
  expect(log.lines.filter((line) => line.includes("no complete request came in time"))).toHaveLength(1);
  await half.end();
});

test("at the limit of connections, the oldest silent one makes room for a new one", async () => {
  const { port, server } = await start({ connectionsMax: 3, handshakesMax: 1 });
  const open: RawClient[] = [];
  for (let i = 0; i < 4; i++) {
    open.push(await RawClient.connect(port));
    await waitFor(() => server.connections === open.length);
  }
  const [active, oldest, younger] = open as [RawClient, RawClient, RawClient];
  active.write("PING\r\n");
  await active.expect("+PONG\r\n");
  const late = await RawClient.connect(port);
  expect(await oldest.end()).toBe("");
  for (const client of [late, active, younger]) {
    client.write("PING\r\n");
    expect(await client.expect("+PONG\r\n")).toBe("+PONG\r\n");
  }
});

test("thousands of connections that never finish their first request use little memory, and are closed", async () => {
  const clock = pushableClock();
  const { port, server } = await start({ handshakeMsMax: 5_000, stalledRequestMsMax: 5_000 }, { clock });
  const witness = await RawClient.connect(port);
  witness.write("PING\r\n");
  await witness.expect("+PONG\r\n");
  const beginnings = [
    encodePreamble("client").subarray(0, 5),
    utf8("*2\r\n$4\r\nECHO\r\n$8000000\r\n"),
    concatBytes([encodePreamble("client"), Uint8Array.of(0, 0xff, 0xff, 0xff, 1)]),
  ];
  const count = 5_000;
  Bun.gc(true);
  const before = process.memoryUsage().rss;
  const idle: RawClient[] = [];
  while (idle.length < count) {
    const some = Array.from({ length: 250 }, () => RawClient.connect(port));
    for (const client of await Promise.all(some)) {
      const beginning = beginnings[idle.push(client) % beginnings.length]!;
      client.write(beginning);
    }
    await waitFor(() => server.connections === idle.length + 1);
  }
  // Both sides of each connection are in this process.
  expect((process.memoryUsage().rss - before) / count).toBeLessThan(64 * 1024);
  witness.write("PING\r\n");
  expect(await witness.expect("+PONG\r\n")).toBe("+PONG\r\n");
  await waitFor(() => {
    clock.push(1_000);
    return server.connections === 1;
  });
  await Promise.all(idle.map((client) => client.end()));
  witness.write("PING\r\n");
  expect(await witness.expect("+PONG\r\n")).toBe("+PONG\r\n");
});

test.each(["redis", "binary"])(
  "a connection is closed if its request stops halfway (%s)",
  async (protocol) => {
    const clock = pushableClock();
    const { port, server, log } = await start({ stalledRequestMsMax: 1_000 }, { clock });
    const binary = protocol === "binary";
    const client = binary ? (await BinaryClient.connect(port)).raw : await RawClient.connect(port);
    if (!binary) {
      client.write("PING\r\n");
      await client.expect("+PONG\r\n");
    }
    // Between requests a client may be silent without a limit.
    clock.push(60_000);
    const idle = await RawClient.connect(port);
    idle.write("PING\r\n");
    await idle.expect("+PONG\r\n");
    expect(server.connections).toBe(2);
    client.write(binary ? Uint8Array.of(0, 0, 1, 0, 1, 0) : "*2\r\n$4\r\nECHO\r\n$100\r\n");
    await waitFor(() => {
      clock.push(500);
      return server.connections === 1;
    });
    expect(log.lines.join("\n")).toContain("bytes of a request came, and nothing of its rest for");
    await client.end();
  },
);

test("a FIN in the middle of a preamble closes the connection", async () => {
  const { port, server } = await start();
  const client = await RawClient.connect(port);
  client.write(encodePreamble("client").subarray(0, 4));
  client.shutdown();
  await client.end();
  await waitFor(() => server.connections === 0);
});

test("a client beyond the limit gets an error in its own protocol", async () => {
  const { port, server } = await start({ connectionsMax: 2 });
  const first = await RawClient.connect(port);
  first.write("PING\r\n");
  await first.expect("+PONG\r\n");
  const second = await BinaryClient.connect(port);
  const third = await RawClient.connect(port);
  third.write("PING\r\n");
  expect(await third.end()).toBe("-ERR max number of clients reached\r\n");
  const fourth = await BinaryClient.connect(port);
  expect(await fourth.next()).toMatchObject({ id: 0, response: { kind: "error", error: "OVERLOADED" } });
  await fourth.raw.end();
  first.write("PING\r\n");
  expect(await first.expect("+PONG\r\n")).toBe("+PONG\r\n");
  second.raw.close();
  await waitFor(() => server.connections === 1);
  const fifth = await RawClient.connect(port);
  fifth.write("PING\r\n");
  expect(await fifth.expect("+PONG\r\n")).toBe("+PONG\r\n");
});

test("peers are accepted beyond the limit of clients, up to a limit of their own", async () => {
  const { port, server } = await start({ connectionsMax: 1, handshakesMax: 2 });
  const client = await RawClient.connect(port);
  client.write("PING\r\n");
  await client.expect("+PONG\r\n");
  const peer = await RawClient.connect(port);
  peer.write(encodePreamble("peer"));
  expect(parsePreambleReply(await peer.take(8), 0)).toMatchObject({ kind: "reply", error: undefined });
  const other = await RawClient.connect(port);
  other.write(encodePreamble("peer"));
  await other.take(8);
  expect(server.connections).toBe(3);
  const beyond = await RawClient.connect(port);
  expect(await beyond.end()).toBe("-ERR max number of clients reached\r\n");
});

test("refused clients that stay connected take a bounded number of connections", async () => {
  const { port } = await start({ connectionsMax: 1, handshakesMax: 0, refusalsMax: 2 });
  const client = await RawClient.connect(port);
  client.write("PING\r\n");
  await client.expect("+PONG\r\n");
  const answers: string[] = [];
  const open: Bun.Socket<undefined>[] = [];
  for (let n = 1; n <= 4; n++) {
    // It does not close when the server has ended the connection.
    const answer = (text: string): void => void answers.push(text);
    await Bun.connect<undefined>({
      hostname: "127.0.0.1",
      port,
      allowHalfOpen: true,
      socket: {
        data: (_socket, bytes) => answer(Buffer.from(bytes).toString()),
        end() {},
        close: () => answer("closed"),
      },
    }).then(
      (socket) => open.push(socket),
      () => answer("closed"),
    );
    await waitFor(() => answers.length >= n);
  }
  const refusal = "-ERR max number of clients reached\r\n";
  expect(answers.slice(0, 4)).toEqual([refusal, refusal, "closed", "closed"]);
  for (const socket of open) socket.terminate();
  client.close();
});

test("a stopping server closes its peers last, because requests in flight may need them", async () => {
  const { port, server, handler } = await start({ stopMsMax: 10_000 });
  handler.held = [];
  const peer = await RawClient.connect(port);
  peer.write(encodePreamble("peer"));
  await peer.take(8);
  const client = await RawClient.connect(port);
  client.write("SET k v\r\n");
  await waitFor(() => handler.held?.length === 1);
  const stopped = server.stop();
  const other = await RawClient.connect(port).catch(() => undefined);
  await other?.end();
  expect(peer.over).toBe(false);
  handler.release(handler.held[0]!);
  expect(await client.end()).toBe("+OK\r\n");
  await peer.end();
  await stopped;
});

test("random bytes affect only their own connection", async () => {
  const seed = testSeed("random bytes");
  const random = seededRandom(seed);
  const { port, server } = await start();
  const witness = await BinaryClient.connect(port);
  for (let round = 0; round < 40; round++) {
    const client = await RawClient.connect(port);
    const bytes = Uint8Array.from({ length: random.below(4_000) + 1 }, () => random.below(256));
    // One third of the rounds each: Redis commands, behind a valid preamble, and a broken preamble.
    if (round % 3 === 1) client.write(encodePreamble("client"));
    if (round % 3 === 2) bytes[0] = 0xf1;
    client.write(bytes);
    client.shutdown();
    await client.until(() => client.over);
    client.close();
    witness.send({ kind: "ping" }, round);
    expect(await witness.next()).toEqual({ id: round, response: { kind: "pong" } });
  }
  await waitFor(() => server.connections === 1);
});

test("a stopping server answers the requests in flight, and accepts no new ones", async () => {
  const { port, server, handler } = await start();
  handler.held = [];
  const binary = await BinaryClient.connect(port);
  const text = await RawClient.connect(port);
  const idle = await RawClient.connect(port);
  binary.send({ kind: "ping" }, 3);
  text.write("SET k v\r\n");
  await waitFor(() => handler.held?.length === 2);
  const stopped = server.stop();
  for (const executed of handler.held) handler.release(executed);
  expect(await binary.next()).toEqual({ id: 3, response: { kind: "pong" } });
  expect(await text.end()).toBe("+OK\r\n");
  await idle.end();
  await stopped;
  expect(server.connections).toBe(0);
  await expect(RawClient.connect(port)).rejects.toThrow();
});

test("a stopping server waits for missing responses only up to its deadline", async () => {
  const { port, server, handler } = await start({ stopMsMax: 30 });
  handler.held = [];
  const client = await RawClient.connect(port);
  client.write("GET k\r\n");
  await waitFor(() => handler.held?.length === 1);
  await server.stop();
  expect(await client.end()).toBe("");
  // A response that comes later has no effect.
  handler.release(handler.held[0]!);
});

test("a connection that was accepted while the server stopped is closed without a reply", async () => {
  const transport = bunTransport();
  const accepted: (() => void)[] = [];
  const { server, port } = await start(
    {},
    {
      transport: {
        ...transport,
        listen: (host, at, handler) =>
          transport.listen(host, at, {
            opened: (connection) => accepted.push(() => handler.opened(connection)),
            received: (connection, bytes) => handler.received(connection, bytes),
            ended: (connection) => handler.ended?.(connection),
            closed: (connection, error) => handler.closed(connection, error),
          }),
      },
    },
  );
  const client = await RawClient.connect(port);
  await waitFor(() => accepted.length === 1);
  const stopped = server.stop();
  accepted[0]!();
  expect(await client.end()).toBe("");
  await stopped;
});

test("a crowded node limits the socket buffers of new clients, and leaves those of earlier ones", async () => {
  const limited: number[] = [];
  const limitBuffers = (descriptor: number): void => void limited.push(descriptor);
  const transport = bunTransport(undefined, undefined, {
    isWritable: () => true,
    limitBuffers,
    limitUnsent() {},
  });
  // Half of the account has room for the chunks of two clients.
  const { port, server } = await start({ accountBytes: 2 * 1024 * 1024 }, { transport });
  for (const count of [0, 0, 1, 2]) {
    const client = await RawClient.connect(port);
    client.write("PING\r\n");
    await client.expect("+PONG\r\n");
    server.sweep();
    expect(limited.length).toBe(count);
  }
});
