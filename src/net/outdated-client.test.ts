import { expect, test } from "bun:test";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../protocol/client/response-codec.ts";
import { FrameReader } from "../../protocol/frame.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import { written } from "../../test/support/protocol/frames.ts";
import { RawClient } from "../../test/support/server/raw-client.ts";
import { serverPerTest } from "../../test/support/server/test-server.ts";
import { concatBytes, utf8 } from "../lib/bytes.ts";

const start = serverPerTest();

const MAGIC = [0xf1, 0x46, 0x4c, 0x54];
const CLIENT = 1;
const PEER = 2;
const ADVICE = expect.stringMatching(/upgrade .* to Flotilla 0\.10\.0, .*offer protocol version 4/);
const GET: ClientRequest = { kind: "get", key: utf8("k"), consistency: "linearizable" };

const frameOf = (request: ClientRequest, id: number): Uint8Array =>
  written((writer) => encodeRequest(writer, request, id));

/** Sends a preamble, and returns the version that the node accepts. */
async function offer(client: RawClient, role: number, low: number, high: number): Promise<number> {
  client.write(Uint8Array.of(...MAGIC, role, low, high, 0));
  const reply = await client.take(8);
  expect([...reply]).toEqual([...MAGIC, 0, expect.any(Number), 0, 0]);
  return reply[5]!;
}

/** The responses until the node closes the connection. */
async function responsesOf(client: RawClient): Promise<readonly unknown[]> {
  await client.end();
  const reader = new FrameReader(1024);
  reader.push(client.received);
  const responses: unknown[] = [];
  for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
    expect(frame.extension).toBeUndefined();
    responses.push({ id: frame.requestId, ...decodeResponse(frame) });
  }
  return responses;
}

test.each([
  [CLIENT, 1, 4, 4],
  [CLIENT, 4, 9, 5],
  [PEER, 1, 1, 1],
])("role %d with versions %d to %d gets version %d", async (role, low, high, version) => {
  const { port } = await start();
  expect(await offer(await RawClient.connect(port), role, low, high)).toBe(version);
});

test.each([1, 2, 3])(
  "the requests of a client of version %d get the upgrade step, and do not run",
  async (high) => {
    const { port, handler, log } = await start();
    const client = await RawClient.connect(port);
    expect(await offer(client, CLIENT, 1, high)).toBe(high);
    client.write(concatBytes([frameOf(GET, 7), frameOf({ kind: "ping" }, 8)]));
    expect(await responsesOf(client)).toMatchObject([
      { id: 7, error: "UNSUPPORTED_VERSION", message: ADVICE },
      { id: 8, error: "UNSUPPORTED_VERSION", message: ADVICE },
    ]);
    expect(handler.executed).toBe(0);
    expect(log.lines.filter((line) => line.includes("too old"))).toHaveLength(1);
  },
);

test.each([
  ["a login", frameOf({ kind: "authenticate", user: "u", password: utf8("p") }, 5), 5, "UNAUTHENTICATED"],
  ["the start of a long frame", Uint8Array.of(0, 0x10, 0, 0), 0, "UNSUPPORTED_VERSION"],
])("%s from such a client gets the upgrade step too", async (_what, bytes, id, error) => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  await offer(client, CLIENT, 1, 3);
  client.write(bytes);
  expect(await responsesOf(client)).toMatchObject([{ id, error, message: ADVICE }]);
});
