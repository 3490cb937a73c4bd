import { afterEach, describe, expect, test } from "bun:test";
import { Side } from "../../test/support/connection-side.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { bunTransport } from "./bun-transport.ts";
import { type Connection, type ConnectionHandler, ListenError, type Listener } from "./env.ts";
import * as socketCalls from "./system-calls.ts";

const HOST = "127.0.0.1";
const MEBIBYTE = 1024 * 1024;

const transport = bunTransport();
const cleanUps: (() => void)[] = [];
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

async function listenFor(handler: ConnectionHandler): Promise<Listener> {
  const listener = await transport.listen(HOST, 0, handler);
  cleanUps.push(() => listener.close());
  return listener;
}

/** A server side and a client side, both open. */
async function pair(): Promise<{
  server: Side;
  client: Side;
  serverEnd: Connection;
  clientEnd: Connection;
}> {
  const server = new Side();
  const client = new Side();
  const listener = await listenFor(server);
  const clientEnd = transport.connect(HOST, listener.port, client);
  cleanUps.push(() => clientEnd.destroy());
  await Promise.all([
    server.until(() => server.connection !== undefined),
    client.until(() => client.connection !== undefined),
  ]);
  cleanUps.push(() => server.connection!.destroy());
  return { server, client, serverEnd: server.connection!, clientEnd };
}

/** Bytes without repetition, so that a lost or swapped piece shows. */
function pattern(length: number, seed: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(length / 4));
  let state = seed;
  for (let i = 0; i < words.length; i++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    words[i] = state;
  }
  return new Uint8Array(words.buffer, 0, length);
}

/** Waits for a round trip on another connection, so that all earlier events have been handled. */
async function anotherRoundTrip(): Promise<void> {
  const { server, client, serverEnd, clientEnd } = await pair();
  clientEnd.send(new Uint8Array(1));
  await server.until(() => server.receivedBytes === 1);
  serverEnd.send(new Uint8Array(1));
  await client.until(() => client.receivedBytes === 1);
}

describe("sending", () => {
  test("transfers 32 MiB in both directions at once without a change", async () => {
    const { server, client, serverEnd, clientEnd } = await pair();
    const up = pattern(32 * MEBIBYTE, 1);
    const down = pattern(32 * MEBIBYTE, 2);
    clientEnd.send(up);
    serverEnd.send(down);
    expect(clientEnd.queuedBytes).toBeGreaterThan(0);
    await Promise.all([
      server.until(() => server.receivedBytes >= up.length),
      client.until(() => client.receivedBytes >= down.length),
    ]);
    expect(Buffer.compare(server.bytes(), up)).toBe(0);
    expect(Buffer.compare(client.bytes(), down)).toBe(0);
    expect([clientEnd.queuedBytes, serverEnd.queuedBytes]).toEqual([0, 0]);
    expect([client.drains, server.drains]).toEqual([1, 1]);
  });

  test("borrows the bytes: changing them afterwards has no effect", async () => {
    const { server, clientEnd } = await pair();
    const bytes = pattern(16 * MEBIBYTE, 3);
    const copy = bytes.slice();
    clientEnd.send(bytes);
    bytes.fill(0);
    await server.until(() => server.receivedBytes >= copy.length);
    expect(Buffer.compare(server.bytes(), copy)).toBe(0);
  });

  test("delivers many small writes in order, even more than the kernel takes", async () => {
    const { server, serverEnd, clientEnd } = await pair();
    serverEnd.pause();
    const all = pattern(12 * MEBIBYTE, 4);
    const piece = 97;
    for (let at = 0; at < all.length; at += piece) clientEnd.send(all.subarray(at, at + piece));
    expect(clientEnd.queuedBytes).toBeGreaterThan(0);
    serverEnd.resume();
    await server.until(() => server.receivedBytes >= all.length);
    expect(Buffer.compare(server.bytes(), all)).toBe(0);
  });

  test("delivers what was sent before the connection was open", async () => {
    const server = new Side();
    const listener = await listenFor(server);
    const connection = transport.connect(HOST, listener.port, new Side());
    cleanUps.push(() => connection.destroy());
    connection.send(new Uint8Array([1, 2]));
    connection.send(new Uint8Array([3]));
    expect(connection.queuedBytes).toBe(3);
    await server.until(() => server.receivedBytes === 3);
    expect(server.bytes()).toEqual(Buffer.from([1, 2, 3]));
  });

  test("queues for a paused reader, and delivers everything later", async () => {
    const { server, client, serverEnd, clientEnd } = await pair();
    serverEnd.pause();
    const all = pattern(24 * MEBIBYTE, 5);
    const before = server.receivedBytes;
    for (let at = 0; at < all.length; at += MEBIBYTE) clientEnd.send(all.subarray(at, at + MEBIBYTE));
    await anotherRoundTrip();
    expect(server.receivedBytes).toBe(before);
    expect(clientEnd.queuedBytes).toBeGreaterThan(8 * MEBIBYTE);
    serverEnd.resume();
    await server.until(() => server.receivedBytes >= all.length);
    await client.until(() => client.drains === 1);
    expect(Buffer.compare(server.bytes(), all)).toBe(0);
    expect(clientEnd.queuedBytes).toBe(0);
  });

  test("works on a paused side", async () => {
    const { client, serverEnd } = await pair();
    serverEnd.pause();
    const all = pattern(16 * MEBIBYTE, 6);
    serverEnd.send(all);
    await client.until(() => client.receivedBytes >= all.length);
    expect(Buffer.compare(client.bytes(), all)).toBe(0);
  });
});

describe("closing", () => {
  test("finish delivers everything, however much, and then closes both sides", async () => {
    const { server, client, serverEnd, clientEnd } = await pair();
    const all = pattern(32 * MEBIBYTE, 7);
    clientEnd.send(all);
    clientEnd.finish();
    await server.until(() => server.ends === 1);
    expect(Buffer.compare(server.bytes(), all)).toBe(0);
    serverEnd.finish();
    await Promise.all([
      server.until(() => server.closes.length > 0),
      client.until(() => client.closes.length > 0),
    ]);
    await anotherRoundTrip();
    expect(server.closes).toEqual([undefined]);
    expect(client.closes).toEqual([undefined]);
  });

  test("finish delivers everything even if the other side keeps sending", async () => {
    const { server, client, serverEnd, clientEnd } = await pair();
    const all = pattern(8 * MEBIBYTE, 8);
    serverEnd.send(pattern(8 * MEBIBYTE, 9));
    clientEnd.send(all);
    clientEnd.finish();
    const heard = client.receivedBytes;
    await server.until(() => server.ends === 1);
    expect(Buffer.compare(server.bytes(), all)).toBe(0);
    serverEnd.finish();
    await client.until(() => client.closes.length > 0);
    expect(client.closes).toEqual([undefined]);
    expect(client.receivedBytes).toBe(heard);
  });

  test("a half-closed connection still delivers the response", async () => {
    const server = new Side();
    const listener = await listenFor(server);
    const heard: Uint8Array[] = [];
    const { promise: gone, resolve } = Promise.withResolvers<void>();
    const raw = await Bun.connect({
      hostname: HOST,
      port: listener.port,
      allowHalfOpen: true,
      socket: { data: (_socket, bytes) => void heard.push(bytes), close: () => resolve() },
    });
    raw.write("question");
    raw.shutdown();
    await server.until(() => server.ends === 1);
    expect(new TextDecoder().decode(server.bytes())).toBe("question");
    expect(server.closes).toEqual([]);
    server.connection!.send(new TextEncoder().encode("answer"));
    server.connection!.finish();
    await gone;
    expect(Buffer.concat(heard).toString()).toBe("answer");
    await server.until(() => server.closes.length > 0);
  });

  test("without an ended handler, a connection finishes when the other side does", async () => {
    const client = new Side();
    const handler: ConnectionHandler = { opened() {}, received() {}, closed() {} };
    const listener = await listenFor(handler);
    const connection = transport.connect(HOST, listener.port, client);
    connection.finish();
    await client.until(() => client.closes.length > 0);
    expect(client.closes).toEqual([undefined]);
  });

  test("a reset is reported once, as an error", async () => {
    const { server, serverEnd, clientEnd } = await pair();
    clientEnd.destroy();
    await server.until(() => server.closes.length > 0);
    serverEnd.send(new Uint8Array(10));
    serverEnd.finish();
    serverEnd.destroy();
    await anotherRoundTrip();
    expect(server.closes).toHaveLength(1);
    expect(server.closes[0]?.message).toContain("ECONNRESET");
  });

  test("destroy reports closed once, after the call, and nothing else", async () => {
    const { client, serverEnd, clientEnd } = await pair();
    serverEnd.send(pattern(MEBIBYTE, 10));
    clientEnd.send(pattern(32 * MEBIBYTE, 11));
    clientEnd.destroy();
    expect(client.closes).toEqual([]);
    expect(clientEnd.queuedBytes).toBe(0);
    clientEnd.destroy();
    clientEnd.finish();
    clientEnd.send(new Uint8Array(1));
    await client.until(() => client.closes.length > 0);
    const heard = client.receivedBytes;
    await anotherRoundTrip();
    expect(client.closes).toEqual([undefined]);
    expect(client.receivedBytes).toBe(heard);
    expect(client.events.at(-1)).toBe("closed");
  });

  test("a connection may be destroyed from its own callback", async () => {
    const { server, client, clientEnd } = await pair();
    server.onReceived = (connection) => connection.destroy();
    clientEnd.send(new Uint8Array(1));
    await server.until(() => server.closes.length > 0);
    await client.until(() => client.closes.length > 0);
    expect(server.closes).toEqual([undefined]);
    expect(client.closes).toHaveLength(1);
  });

  test("a finished connection is destroyed if the other side neither reads nor closes in time", async () => {
    const server = new Side();
    const client = new Side();
    const listener = await listenFor(server);
    const connection = bunTransport(50).connect(HOST, listener.port, client);
    await server.until(() => server.connection !== undefined);
    server.connection!.pause();
    connection.send(pattern(16 * MEBIBYTE, 12));
    connection.finish();
    await client.until(() => client.closes.length > 0);
    expect(client.closes[0]?.message).toContain("has neither read nor closed for 50 ms");
    server.connection!.destroy();
    await server.until(() => server.closes.length > 0);
  });

  test("connections outlive their listener", async () => {
    const server = new Side();
    const listener = await transport.listen(HOST, freePorts(1)[0]!, server);
    const client = new Side();
    const connection = transport.connect(HOST, listener.port, client);
    await server.until(() => server.connection !== undefined);
    listener.close();
    connection.send(new Uint8Array(5));
    await server.until(() => server.receivedBytes === 5);
    connection.destroy();
    const late = new Side();
    transport.connect(HOST, listener.port, late);
    await late.until(() => late.closes.length > 0);
    expect(late.connection).toBeUndefined();
  });
});

describe("connecting and listening", () => {
  test("a refused connection is closed with the reason, without being open before", async () => {
    const port = freePorts(1)[0]!;
    const client = new Side();
    const connection = transport.connect(HOST, port, client);
    expect(connection.remote).toBe(`${HOST}:${port}`);
    await client.until(() => client.closes.length > 0);
    await anotherRoundTrip();
    expect(client.events).toEqual(["closed"]);
    expect(client.closes.map((error) => error?.message)).toEqual([
      `cannot connect to ${HOST}:${port}: connection refused`,
    ]);
  });

  test("an impossible address closes the connection instead of throwing", async () => {
    const client = new Side();
    transport.connect(HOST, 70_000, client);
    expect(client.closes).toEqual([]);
    await client.until(() => client.closes.length > 0);
    expect(client.closes[0]?.message).toContain("70000");
  });

  test("a connection that is destroyed before it opens is closed and never opens", async () => {
    const server = new Side();
    const listener = await listenFor(server);
    const client = new Side();
    transport.connect(HOST, listener.port, client).destroy();
    await client.until(() => client.closes.length > 0);
    await anotherRoundTrip();
    expect(client.events).toEqual(["closed"]);
    expect(client.closes).toEqual([undefined]);
  });

  test("a port in use fails with a ListenError that says so", async () => {
    const listener = await listenFor(new Side());
    const error = await transport.listen(HOST, listener.port, new Side()).catch((reason) => reason);
    expect(error).toBeInstanceOf(ListenError);
    expect(error.code).toBe("EADDRINUSE");
    expect(error.message).toBe(
      `cannot listen on ${HOST}:${listener.port}: another process listens there already`,
    );
  });

  test("connections that are reset before they are accepted do no harm", async () => {
    let opened = 0;
    let closed = 0;
    const listener = await listenFor({
      opened: () => void opened++,
      received() {},
      closed: () => void closed++,
    });
    // While this thread waits for the other process, it accepts nothing, so the resets come first.
    const script = `
      import { connect } from "node:net";
      let left = 20;
      for (let i = left; i > 0; i--) {
        const socket = connect(${listener.port}, "${HOST}", () => socket.resetAndDestroy());
        socket.on("close", () => { if (--left === 0) process.exit(0); });
      }
    `;
    expect(Bun.spawnSync([process.execPath, "-e", script]).exitCode).toBe(0);
    const client = new Side();
    const connection = transport.connect(HOST, listener.port, client);
    await client.until(() => client.connection !== undefined);
    connection.destroy();
    await anotherRoundTrip();
    expect(opened).toBeGreaterThan(0);
    expect(closed).toBe(opened);
  });

  test("the server's side knows the address of the client", async () => {
    const { serverEnd } = await pair();
    expect(serverEnd.remote).toMatch(/^127\.0\.0\.1:\d+$/);
  });

  test("an exception in a handler becomes an uncaught exception of the process", async () => {
    const script = `
      import { bunTransport } from ${JSON.stringify(`${import.meta.dir}/bun-transport.ts`)};
      process.on("uncaughtException", (error) => { console.log("uncaught:", error.message); process.exit(0); });
      const transport = bunTransport();
      const quiet = { opened() {}, received() {}, closed() {} };
      const listener = await transport.listen("127.0.0.1", 0, { ...quiet, received() { throw new Error("broken"); } });
      transport.connect("127.0.0.1", listener.port, quiet).send(new Uint8Array(1));
    `;
    const child = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe", stderr: "inherit" });
    expect(await new Response(child.stdout).text()).toBe("uncaught: broken\n");
  });
});

test.skipIf(process.platform !== "linux")(
  "a connection with limited buffers leaves little to the kernel",
  async () => {
    const [server, client] = [new Side(), new Side()];
    const listener = await bunTransport(undefined, undefined, socketCalls).listen(HOST, 0, server);
    const clientEnd = transport.connect(HOST, listener.port, client);
    clientEnd.pause();
    await server.until(() => server.connection !== undefined);
    const serverEnd = server.connection!;
    cleanUps.push(...[serverEnd, clientEnd].map((end) => () => end.destroy()), () => listener.close());
    serverEnd.limitBuffers!(64 * 1024);
    serverEnd.send(new Uint8Array(8 * MEBIBYTE), true);
    expect(serverEnd.queuedBytes).toBeGreaterThan(7.5 * MEBIBYTE);
  },
);
