/** A leader refuses the first attempt of a pipeline in each way that leads to a retry. */
import { expect, spyOn, test } from "bun:test";
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { type CallResult, encodeResult } from "../../../../protocol/client/call-codec.ts";
import { errorResponse, LEADER_BUSY } from "../../../../protocol/errors.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import type { MemoryNode } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { BufferedConnection } from "../../../net/buffered-connection.ts";
import { Scheduler } from "./scheduler.ts";

const start = serverPerTest();

function emptyResult(fields: Partial<CallResult> = {}): ClientResponse {
  const writer = new ByteWriter();
  encodeResult(writer, { replies: [], messages: [], ...fields });
  return { kind: "value", value: writer.view(), ageMs: 0 };
}

/** Resolves to the node's next request, which it does not execute. */
async function intercept({ handler }: MemoryNode): Promise<HeldRequest> {
  const held: HeldRequest[] = [];
  handler.held = held;
  await waitFor(() => held.length > 0);
  handler.held = undefined;
  return held[0]!;
}

test.each<[string, ClientResponse]>([
  ["leaderBusy", LEADER_BUSY],
  ["mustRest", emptyResult({ restMs: 1 })],
  ["missingScript", emptyResult()],
  ["tooLarge", errorResponse("TOO_LARGE", "too large")],
  ["crossShard", errorResponse("CROSS_SHARD", "several groups")],
])("after %s, each write runs once, and before those that have arrived meanwhile", async (_, response) => {
  const node = await start();
  using client = await RespClient.connect(node.port);
  using enqueue = spyOn(Scheduler.prototype, "enqueue");
  client.raw.write("RPUSH list a\r\nRPUSH list b\r\nLLEN list\r\n");
  const { sink, requestId } = await intercept(node);
  client.raw.write("RPUSH list c\r\n");
  await waitFor(() => enqueue.mock.calls.length === 4);
  sink.reply(requestId, response);
  for (const reply of [":1", ":2", ":2", ":3"]) expect(await client.next()).toBe(reply);
  for (const element of ["a", "b", "c"]) expect(await client.call("LPOP", "list")).toBe(`$1\r\n${element}`);
});

test("a write with an unknown outcome is not sent again, and the reads of its call fail too", async () => {
  const node = await start();
  using client = await RespClient.connect(node.port);
  client.raw.write("RPUSH list a\r\nLLEN list\r\n");
  const held = await intercept(node);
  node.handler.release({
    ...held,
    sink: { reply: (id) => held.sink.reply(id, errorResponse("TIMEOUT", "lost")) },
  });
  expect([await client.next(), await client.next()]).toEqual([
    "-TIMEOUT lost",
    expect.stringMatching(/^-TIMEOUT .*lost$/),
  ]);
  expect(await client.call("LLEN", "list")).toBe(":1");
});

test.each<[string, ClientResponse]>([
  ["leaderBusy", LEADER_BUSY],
  ["staleAttempt", emptyResult()],
  ["crossShard", errorResponse("CROSS_SHARD", "several groups")],
])("after %s, a pop is not repeated for a client that has left", async (_, response) => {
  const node = await start();
  using reader = await RespClient.connect(node.port);
  await reader.call("RPUSH", "list", "a");
  const worker = await RespClient.connect(node.port);
  worker.raw.write("BLPOP list 0\r\n");
  const { sink, requestId } = await intercept(node);
  using ended = spyOn(BufferedConnection.prototype, "ended");
  worker.raw.shutdown();
  await waitFor(() => ended.mock.calls.length > 0);
  sink.reply(requestId, response);
  await worker.raw.end();
  expect(await reader.call("LLEN", "list")).toBe(":1");
});
