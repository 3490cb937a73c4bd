/** Batches that a busy leader has returned, while something else happens to their connections. */
import { expect, spyOn, test } from "bun:test";
import { LEADER_BUSY } from "../../../../protocol/errors.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { BufferedConnection } from "../../../net/buffered-connection.ts";
import { Departures } from "../../../net/departures.ts";
import { Backlog } from "./backlog.ts";
import { Scheduler } from "./scheduler.ts";

const start = serverPerTest();

/** Resolves to the node's next request, which it does not execute. */
async function intercept({ handler }: MemoryNode): Promise<HeldRequest> {
  const held: HeldRequest[] = [];
  handler.held = held;
  await waitFor(() => held.length > 0);
  handler.held = undefined;
  return held[0]!;
}

test("a returned batch that is divided differently after CLIENT PAUSE gets the right replies", async () => {
  const node = await start();
  using client = await RespClient.connect(node.port);
  using admin = await RespClient.connect(node.port);
  using enqueue = spyOn(Scheduler.prototype, "enqueue");
  using putBack = spyOn(Scheduler.prototype, "putBack");
  client.raw.write("SET a 1\r\nGET a\r\n");
  const { sink, requestId } = await intercept(node);
  // So many reads do not share the call of a write, so SET will be sent alone.
  client.raw.write("GET a\r\n".repeat(20));
  await waitFor(() => enqueue.mock.calls.length === 22);
  await admin.call("CLIENT", "PAUSE", "100000", "WRITE");
  sink.reply(requestId, LEADER_BUSY);
  await waitFor(() => putBack.mock.calls.length > 0);
  await admin.call("CLIENT", "UNPAUSE");
  expect(await client.next()).toBe("+OK");
  for (let i = 0; i < 21; i++) expect(await client.next()).toBe("$1\r\n1");
});

test("an HTTP client has not given up because its node stops", async () => {
  const node = (await startMemoryNodes(1, { http: true }))[0]!;
  using _ = spyOn(Departures.prototype, "isLate").mockReturnValue(true);
  const response = fetch(`http://127.0.0.1:${node.httpPort}/v1/command`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(["HSET", "hash", "field", "value"]),
  });
  const { sink, requestId } = await intercept(node);
  using ended = spyOn(BufferedConnection.prototype, "ended");
  const stopped = node.node.stop();
  await waitFor(() => ended.mock.calls.length > 0);
  sink.reply(requestId, LEADER_BUSY);
  expect(await (await response).json()).toEqual({ result: 1 });
  await stopped;
});

test("an HTTP client that resets its connection has its command cancelled", async () => {
  const node = (await startMemoryNodes(1, { http: true }))[0]!;
  using _ = spyOn(Departures.prototype, "isLate").mockReturnValue(true);
  using removed = spyOn(Backlog.prototype, "remove");
  const client = await RawClient.connect(node.httpPort!);
  const body = JSON.stringify(["HSET", "hash", "field", "value"]);
  const headers = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  client.write(`POST /v1/command HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  const { sink, requestId } = await intercept(node);
  using closed = spyOn(BufferedConnection.prototype, "closed");
  client.close();
  await waitFor(() => closed.mock.calls.length > 0);
  sink.reply(requestId, LEADER_BUSY);
  await waitFor(() => removed.mock.calls.length > 0);
  using reader = await RespClient.connect(node.port);
  expect(await reader.call("EXISTS", "hash")).toBe(":0");
  await node.node.stop();
});
