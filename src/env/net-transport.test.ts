import { afterEach, expect, test } from "bun:test";
import { TestCertificates } from "../../test/support/certificates.ts";
import { Side } from "../../test/support/connection-side.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { bunTransport } from "./bun-transport.ts";
import type { Connection } from "./env.ts";
import { netTransport } from "./net-transport.ts";

const HOST = "127.0.0.1";
const MEBIBYTE = 1024 * 1024;

const cleanUps: (() => void)[] = [];
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

/** A connection to a server side, both open. */
async function pair(finishStallMs?: number): Promise<{ server: Side; client: Side; connection: Connection }> {
  const server = new Side();
  const client = new Side();
  const listener = await bunTransport().listen(HOST, 0, server);
  const connection = netTransport(undefined, finishStallMs).connect(HOST, listener.port, client);
  await server.until(() => server.connection !== undefined);
  await client.until(() => client.connection !== undefined);
  cleanUps.push(() => {
    connection.destroy();
    server.connection!.destroy();
    listener.close();
  });
  return { server, client, connection };
}

const numbered = (bytes: number): Uint8Array =>
  Uint8Array.from({ length: bytes }, (_, i) => i * 31 + (i >> 8));

test("delivers large data in both directions, from a buffer that is used again at once", async () => {
  const { server, client, connection } = await pair();
  const all = numbered(8 * MEBIBYTE);
  const lent = all.slice();
  connection.send(lent);
  lent.fill(0);
  expect(connection.queuedBytes).toBeGreaterThan(0);
  server.connection!.send(all);
  await server.until(() => server.receivedBytes === all.length);
  await client.until(() => client.receivedBytes === all.length && client.drains > 0);
  expect(Buffer.compare(server.bytes(), all)).toBe(0);
  expect(Buffer.compare(client.bytes(), all)).toBe(0);
  expect(connection.queuedBytes).toBe(0);
});

test("finish delivers everything, and then only reports the end", async () => {
  const { server, client, connection } = await pair();
  connection.send(numbered(8 * MEBIBYTE));
  connection.finish();
  await server.until(() => server.ends === 1);
  expect(server.receivedBytes).toBe(8 * MEBIBYTE);
  server.connection!.send(new Uint8Array(3));
  server.connection!.finish();
  await client.until(() => client.closes.length > 0);
  expect([client.receivedBytes, client.closes]).toEqual([0, [undefined]]);
});

test("a finished connection is closed even if the other side does not react", async () => {
  const { server, client, connection } = await pair(50);
  server.connection!.pause();
  connection.finish();
  await client.until(() => client.closes.length > 0);
});

test("the end of the other side is reported, and a reset as an error", async () => {
  const { server, client } = await pair();
  server.connection!.finish();
  await client.until(() => client.ends === 1);
  const second = await pair();
  second.connection.send(numbered(MEBIBYTE));
  second.server.connection!.destroy();
  await second.client.until(() => second.client.closes.length > 0);
});

test("a refused connection is closed with the address and the reason", async () => {
  const port = freePorts(1)[0]!;
  const client = new Side();
  netTransport().connect(HOST, port, client);
  await client.until(() => client.closes.length > 0);
  expect(client.events).toEqual(["closed"]);
  expect(client.closes[0]).toMatchObject({
    code: "ECONNREFUSED",
    message: `cannot connect to ${HOST}:${port}: connection refused`,
  });
});

test("a connection with TLS is open once the certificate was checked, and then works as another", async () => {
  const own = new TestCertificates("n1");
  const foreign = new TestCertificates("n1");
  cleanUps.push(() => own.remove());
  cleanUps.push(() => foreign.remove());
  const server = new Side();
  const certificate = { names: [], expiresAtMs: 0, authorityExpiresAtMs: undefined };
  const listening = bunTransport(undefined, { texts: own.texts("n1"), isDefault: true, certificate });
  const listener = await listening.listen(HOST, 0, server);
  cleanUps.push(() => listener.close());
  const client = new Side();
  const connection = netTransport(own.texts()).connect(HOST, listener.port, client);
  const all = numbered(MEBIBYTE);
  connection.send(all);
  await server.until(() => server.receivedBytes === all.length);
  expect(Buffer.compare(server.bytes(), all)).toBe(0);
  server.connection!.send(all);
  server.connection!.finish();
  await client.until(() => client.ends === 1);
  expect(Buffer.compare(client.bytes(), all)).toBe(0);
  connection.finish();
  await client.until(() => client.closes.length > 0);

  const distrustful = new Side();
  netTransport(foreign.texts()).connect(HOST, listener.port, distrustful);
  await distrustful.until(() => distrustful.closes.length > 0);
  expect(distrustful.events).toEqual(["closed"]);
  expect(distrustful.closes[0]?.message).toContain(`cannot connect to ${HOST}:${listener.port} with TLS: `);
});
