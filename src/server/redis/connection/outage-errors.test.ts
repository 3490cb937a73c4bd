import { expect, test } from "bun:test";
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { encodeResult } from "../../../../protocol/client/call-codec.ts";
import { type ErrorName, errorResponse } from "../../../../protocol/errors.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { IDLE_HOLDER, memoryAccount } from "../../../../test/support/memory-account.ts";
import { keyPerShard } from "../../../../test/support/server/groups.ts";
import type { HeldRequest } from "../../../../test/support/server/interceptor.ts";
import type { MemoryNode, MemoryNodeOptions } from "../../../../test/support/server/memory-node.ts";
import { sendCommands } from "../../../../test/support/server/random/compare.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";

const startServer = serverPerTest();
const LOADING = "-LOADING outage\r\n";

async function start(options: MemoryNodeOptions = { redisOutage: "reconnect" }) {
  const server = await startServer({}, options);
  const client = await RawClient.connect(server.port);
  const send = (...lines: string[]) =>
    sendCommands(
      client,
      lines.map((line) => line.split(" ")),
    );
  return { server, client, send };
}

/** Fails the requests of clients with `error`, after the first `spared` ones. */
function fail({ handler }: MemoryNode, error: ErrorName, spared = 0): void {
  const release = handler.release.bind(handler);
  handler.answerAtOnce = () => undefined;
  handler.release = (held) => {
    if (held.request.kind === "topology" || spared-- > 0) release(held);
    else held.sink.reply(held.requestId, errorResponse(error, "outage"));
  };
}

/** Answers the requests that a command sends one after the other. */
async function answer(held: HeldRequest[], responses: readonly ClientResponse[]): Promise<void> {
  for (const response of responses) {
    await waitFor(() => held.length === 1);
    const { sink, requestId } = held.pop()!;
    sink.reply(requestId, response);
  }
}

test("by default, an outage is reported with its own errors", async () => {
  const { server, send } = await start({ timings: { blockingOutageMs: 0 } });
  fail(server, "UNAVAILABLE");
  expect(await send("GET a", "BLPOP q 0")).toEqual(Array(2).fill("-CLUSTERDOWN outage\r\n"));
  fail(server, "TIMEOUT");
  expect(await send("SET a 1", "PING")).toEqual(["-TIMEOUT outage\r\n", "+PONG\r\n"]);
});

test.each(["UNAVAILABLE", "OVERLOADED"] as const)("with reconnect, %s becomes LOADING", async (error) => {
  const { server, send } = await start({ redisOutage: "reconnect", timings: { blockingOutageMs: 0 } });
  fail(server, error);
  const commands = ["GET a", "SET a 1", "LPUSH q x", "EVAL return(1) 0", "KEYS *", "FLUSHALL", "BLPOP q 0"];
  for (const command of commands) expect(await send(command, "PING")).toEqual([LOADING, "+PONG\r\n"]);
  expect(await send("GET a", "SET a 1")).toEqual([LOADING, expect.stringMatching(/^-LOADING an earlier/)]);
  expect((await send("MULTI", "INCR a", "EXEC")).at(-1)).toBe(LOADING);
  expect((await send("MULTI", "INCR a", "CLIENT SETNAME n", "EXEC")).at(-1)).toBe(LOADING);
});

test("INFO shows the mode", async () => {
  const { send } = await start();
  expect((await send("INFO server"))[0]).toContain("flotilla_redis_outage:reconnect\r\n");
});

test("a failed SELECT still closes the connection, so that no write goes to the wrong database", async () => {
  const { server, client } = await start();
  fail(server, "SHUTTING_DOWN");
  client.write("SELECT 1\r\nSET a 1\r\n");
  expect(await client.end()).toBe(LOADING);
});

test.each(["SET a 1", "MULTI\r\nINCR a\r\nCLIENT SETNAME n\r\nEXEC"])(
  "TIMEOUT closes the connection after the earlier replies, and before the later ones: %j",
  async (command) => {
    const { server, client } = await start();
    fail(server, "TIMEOUT", 1);
    client.write(`GET b\r\n${command}\r\nPING\r\n`);
    const queued = command.startsWith("MULTI") ? "+OK\r\n+QUEUED\r\n+QUEUED\r\n" : "";
    expect(await client.end()).toBe(`$-1\r\n${queued}`);
  },
);

test("TIMEOUT waits for an earlier reply that arrives later", async () => {
  const { server, client } = await start({ redisOutage: "reconnect", shards: 2, groups: 2 });
  const [first, second] = keyPerShard(2);
  const held: HeldRequest[] = [];
  server.handler.held = held;
  client.write(`INCR ${first}\r\nINCR ${second}\r\nPING\r\n`);
  await waitFor(() => held.length === 2);
  const heldFor = (key: string) =>
    held.find(({ request }) => "key" in request && fromUtf8(request.key) === key)!;
  const later = heldFor(second!);
  later.sink.reply(later.requestId, errorResponse("TIMEOUT", "outage"));
  server.handler.release(heldFor(first!));
  expect(await client.end()).toBe(":1\r\n");
});

test("a command that was applied in part closes the connection", async () => {
  const { server, client } = await start({ redisOutage: "reconnect", shards: 2, groups: 2 });
  // FLUSHALL lists the databases, and then clears one shard after the other.
  fail(server, "UNAVAILABLE", 2);
  client.write("FLUSHALL\r\nPING\r\n");
  expect(await client.end()).toBe("");
});

test("ACL DELUSER does not claim that nothing was done after it has deleted a user", async () => {
  const { server, send } = await start({});
  const held: HeldRequest[] = [];
  server.handler.held = held;
  const replies = send("ACL DELUSER a b");
  await answer(held, [{ kind: "boolean", value: true }, errorResponse("UNAVAILABLE", "outage")]);
  expect(await replies).toEqual(["-TIMEOUT the command may have been applied in part: outage\r\n"]);
});

test("an unknown outcome does not close a connection that has turned its replies off", async () => {
  const { server, client } = await start();
  fail(server, "TIMEOUT");
  client.write("CLIENT REPLY SKIP\r\nSET a 1\r\nPING\r\n");
  expect(await client.expect("+PONG\r\n")).toBe("+PONG\r\n");
});

test("the errors of scripts are not translated", async () => {
  const { client } = await start();
  for (const error of ["TIMEOUT x", "CLUSTERDOWN x"]) {
    const script = ["EVAL", `return redis.error_reply('${error}')`, "0"];
    expect(
      await sendCommands(client, [script, ["MULTI"], script, ["CLIENT", "SETNAME", "n"], ["EXEC"]]),
    ).toEqual([`-${error}\r\n`, "+OK\r\n", "+QUEUED\r\n", "+QUEUED\r\n", `*2\r\n-${error}\r\n+OK\r\n`]);
  }
});

test("the command of an HTTP request keeps the ordinary errors and timeouts", async () => {
  const { server } = await start();
  fail(server, "UNAVAILABLE");
  const { promise: reply, resolve } = Promise.withResolvers<string>();
  const ignore = (): void => {};
  const connection = server.server.serveRedis(
    {
      remote: "127.0.0.1:1",
      state: undefined,
      queuedBytes: 0,
      send: (bytes) => resolve(fromUtf8(bytes)),
      pause: ignore,
      resume: ignore,
      finish: ignore,
      destroy: ignore,
    },
    { user: "default", database: undefined, readsStale: false, memory: memoryAccount().open(IDLE_HOLDER) },
  );
  const held: HeldRequest[] = [];
  server.handler.held = held;
  connection.received(utf8("BLPOP q 0\r\n"));
  await waitFor(() => held.length === 1);
  expect(held[0]!.sink.isPatient!(held[0]!.requestId)).toBe(false);
  server.handler.release(held[0]!);
  expect(await reply).toBe("-CLUSTERDOWN outage\r\n");
  connection.closed();
});

test("a long read that fails before its first byte gets LOADING", async () => {
  const { server, send } = await start();
  const held: HeldRequest[] = [];
  server.handler.held = held;
  const replies = send("LRANGE list 0 -1");
  const emptyPart = new ByteWriter();
  encodeResult(emptyPart, { replies: [new Uint8Array(0)], messages: [], part: { isFirst: true, cursor: 1 } });
  const responses = [
    { kind: "value", value: emptyPart.view(), ageMs: 0 },
    errorResponse("UNAVAILABLE", "outage"),
  ] as const;
  await answer(held, responses);
  expect(await replies).toEqual([LOADING]);
});
