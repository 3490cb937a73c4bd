import { afterAll, afterEach, expect, test } from "bun:test";
import { TestCertificates } from "../../test/support/certificates.ts";
import { eventually, within } from "../../test/support/eventually.ts";
import { HANG_MS } from "../../test/support/hang-limit.ts";
import { hasSecondLoopback } from "../../test/support/prerequisites.ts";
import { bunTransport } from "./bun-transport.ts";
import { createNodeCertificate, createUserCertificate } from "./certificate-authority.ts";
import type { Connection, ConnectionHandler, Encryption, Listener } from "./env.ts";
import * as socketCalls from "./system-calls.ts";
import type { TlsTexts } from "./system-certificates.ts";

const HOST = "127.0.0.1";
const own = new TestCertificates("n1", "n2").user("app").expired("old");
const foreign = new TestCertificates("n1");
const listeners: Listener[] = [];
afterEach(() => {
  for (const listener of listeners.splice(0)) listener.close();
});
afterAll(() => {
  own.remove();
  foreign.remove();
});

const source = (texts: TlsTexts) => ({
  texts,
  isDefault: true,
  certificate:
    texts.cert === undefined ? undefined : { names: [], expiresAtMs: 0, authorityExpiresAtMs: undefined },
});

/** Sends back what it receives, and notes the encryption of each connection. */
class Echo implements ConnectionHandler {
  readonly seen: (Encryption | undefined)[] = [];
  opened(): void {}
  received(connection: Connection, bytes: Uint8Array): void {
    this.seen.push(connection.encryption);
    connection.send(bytes);
  }
  ended(connection: Connection): void {
    connection.finish();
  }
  closed(): void {}
}

async function listen(texts: TlsTexts = own.texts("n1")): Promise<{ echo: Echo; port: number }> {
  const echo = new Echo();
  const listener = await bunTransport(200, source(texts)).listen(HOST, 0, echo);
  listeners.push(listener);
  return { echo, port: listener.port };
}

/** Sends `bytes` and finishes when all have come back. Rejects if the connection fails before that. */
function roundTrip(
  port: number,
  texts: TlsTexts | undefined,
  bytes: Uint8Array = new Uint8Array([1]),
): Promise<Uint8Array> {
  const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
  const chunks: Uint8Array[] = [];
  let length = 0;
  const transport = texts === undefined ? bunTransport(200) : bunTransport(200, source(texts));
  transport.connect(HOST, port, {
    opened: (connection) => connection.send(bytes),
    received: (connection, chunk) => {
      chunks.push(chunk);
      length += chunk.length;
      if (length === bytes.length) connection.finish();
    },
    closed: (_connection, error) =>
      length === bytes.length
        ? resolve(Buffer.concat(chunks))
        : reject(error ?? new Error("closed too early")),
  });
  return within("the bytes are back", promise);
}

test("plain and encrypted connections share a port", async () => {
  const { echo, port } = await listen();
  await roundTrip(port, undefined);
  await roundTrip(port, own.texts());
  await roundTrip(port, own.texts("n2"));
  await roundTrip(port, own.texts("app"));
  expect(echo.seen).toEqual([
    undefined,
    { names: [], fault: undefined },
    { names: ["flotilla:node:n2"], fault: undefined },
    { names: ["flotilla:user:app"], fault: undefined },
  ]);
});

test("many bytes arrive whole in both directions", async () => {
  const { port } = await listen();
  const bytes = new Uint8Array(24 * 1024 * 1024);
  for (let i = 0; i < bytes.length; i += 4093) bytes[i] = i % 251;
  expect(Buffer.compare(await roundTrip(port, own.texts(), bytes), bytes)).toBe(0);
});

test("a client certificate that is expired or of another authority proves nothing", async () => {
  const { echo, port } = await listen();
  await roundTrip(port, own.texts("old"));
  await roundTrip(port, { ...foreign.texts("n1"), ca: own.texts().ca! });
  expect(echo.seen.map((encryption) => encryption?.names)).toEqual([[], []]);
  expect(echo.seen.map((encryption) => encryption?.fault)).toEqual([
    expect.stringMatching(/expired/i),
    expect.stringMatching(/verif|issuer/i),
  ]);
});

test.each<readonly [string, () => TlsTexts, RegExp]>([
  ["expired", () => own.texts("old"), /expired/i],
  ["of another authority", () => foreign.texts("n1"), /self signed|verif|issuer/i],
  ["that of a user", () => own.texts("app"), /purpose/i],
])("a server whose certificate is %s is refused", async (_what, texts, reason) => {
  const { echo, port } = await listen(texts());
  await expect(roundTrip(port, own.texts())).rejects.toThrow(reason);
  await roundTrip(port, undefined);
  expect(echo.seen).toEqual([undefined]);
});

test.if(hasSecondLoopback)(
  "a node that has moved to another host is still trusted, by its name",
  async () => {
    const moved = "127.0.0.2";
    const listener = await bunTransport(200, source(own.texts("n1"))).listen(moved, 0, new Echo());
    listeners.push(listener);
    const { promise, resolve, reject } = Promise.withResolvers<Encryption | undefined>();
    bunTransport(200, source(own.texts())).connect(moved, listener.port, {
      opened: (connection) => {
        resolve(connection.encryption);
        connection.destroy();
      },
      received: () => {},
      closed: (_connection, error) => reject(error),
    });
    expect(await promise).toEqual({ names: ["flotilla:node:n1"], fault: undefined });
  },
);

test("bytes that are no handshake end the connection, and the listener goes on", async () => {
  const { port } = await listen();
  const closed = Promise.withResolvers<void>();
  bunTransport(200).connect(HOST, port, {
    opened: (connection) => connection.send(Uint8Array.of(0x16, 3, 1, 0, 50, ...new Uint8Array(300).fill(7))),
    received: () => {},
    closed: () => closed.resolve(),
  });
  await within("the connection is closed", closed.promise);
  await roundTrip(port, own.texts());
});

test("a connection reports that TLS may hold sent bytes until the other side has made room", async () => {
  const accepted = Promise.withResolvers<Connection>();
  const handler = { opened: () => {}, received: accepted.resolve, closed: () => {} };
  const listener = await bunTransport(200, source(own.texts("n1")), socketCalls).listen(HOST, 0, handler);
  listeners.push(listener);
  const client = bunTransport(200, source(own.texts())).connect(HOST, listener.port, {
    ...handler,
    opened: (connection) => connection.send(Uint8Array.of(1)),
  });
  const server = await accepted.promise;
  expect(server.heldBytes).toBe(0);
  // The client cannot read during this loop. Bun holds a part of the last bytes that it accepts.
  let heldBeforeQueuing = 0;
  for (const bytes = new Uint8Array(4096); server.queuedBytes === 0; server.send(bytes))
    heldBeforeQueuing = server.heldBytes!;
  expect(heldBeforeQueuing).toBeGreaterThan(128 * 1024);
  await eventually("the client has read enough", () => server.queuedBytes + server.heldBytes! === 0);
  client.destroy();
});

test.each([false, true])(
  "queued bytes can be written while the event loop is blocked (TLS: %p)",
  async (isTls) => {
    const options = JSON.stringify({ hostname: HOST, port: 0, ...(isTls && { tls: own.texts("n1") }) });
    const script = `console.write(String(Bun.listen({ ...${options}, socket: { data() {} } }).port))`;
    await using reader = Bun.spawn([process.execPath, "-e", script]);
    const port = Number(Buffer.from((await reader.stdout.getReader().read()).value!));
    const opened = Promise.withResolvers<Connection>();
    const handler = { opened: opened.resolve, received: () => {}, closed: () => {} };
    bunTransport(200, source(own.texts()), socketCalls).connect(HOST, port, handler, isTls);
    const connection = await within("the connection is open", opened.promise);
    connection.limitUnsent!(128 * 1024);
    reader.kill("SIGSTOP");
    connection.send(new Uint8Array(16 << 20));
    reader.kill("SIGCONT");
    expect(connection.queuedBytes).toBeGreaterThan(0);
    const endMs = performance.now() + HANG_MS;
    while (connection.queuedBytes > 0 && performance.now() < endMs) connection.writeQueued!();
    expect(connection.queuedBytes).toBe(0);
    connection.destroy();
  },
);

test("a caller that leaves during the handshake harms nothing", async () => {
  const { port } = await listen();
  const hello = await clientHello();
  for (let length = 1; length <= hello.length; length += 61) {
    for (const leave of ["terminate", "end"] as const) {
      const socket = await Bun.connect({ hostname: HOST, port, socket: { data() {} } });
      socket.write(hello.subarray(0, length));
      socket[leave]();
    }
  }
  await roundTrip(port, own.texts());
});

test("a connection that the server finishes at once gets no handshake", async () => {
  const finishing: ConnectionHandler = {
    opened: (connection) => connection.finish(),
    received: () => {},
    closed: () => {},
  };
  const listener = await bunTransport(200, source(own.texts("n1"))).listen(HOST, 0, finishing);
  listeners.push(listener);
  for (let i = 0; i < 20; i++) await expect(roundTrip(listener.port, own.texts())).rejects.toThrow();
  await expect(roundTrip(listener.port, own.texts())).rejects.toThrow();
});

/** The first bytes of a TLS connection. */
async function clientHello(): Promise<Uint8Array> {
  const { promise, resolve } = Promise.withResolvers<Uint8Array>();
  const listener = await bunTransport(200).listen(HOST, 0, {
    opened: () => {},
    received: (connection, bytes) => {
      resolve(bytes);
      connection.destroy();
    },
    closed: () => {},
  });
  listeners.push(listener);
  roundTrip(listener.port, own.texts()).catch(() => {});
  return promise;
}

test("a certificate of a node is never replaced by that of a user with the same name", () => {
  expect(() => createUserCertificate(own.directory, "n1")).toThrow("belongs to another node or user");
  expect(() => createNodeCertificate(own.directory, "n3", ["a,URI:flotilla:node:n1"])).toThrow(
    "neither a host name",
  );
  expect(() => createNodeCertificate(own.directory, "../n3")).toThrow("can't be the name");
});
