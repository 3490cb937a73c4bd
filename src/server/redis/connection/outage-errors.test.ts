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
import { connect } from "../../../client/client.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../net/limits.ts";

const startServer = serverPerTest();
const BEHIND_WRITE = expect.stringMatching(/^-TIMEOUT this command has not run, but a write of its/);
const PATIENT = { timings: { tickMs: 5 } };
const LOADING = "-LOADING outage\r\n";

/** Starts a node whose commands give up at once, unless the options have other timings. */
async function start(options: MemoryNodeOptions = {}) {
  const server = await startServer({}, { timings: { tickMs: 5, blockingOutageMs: 0 }, ...options });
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

test("the mode errors reports an outage with its own errors", async () => {
  const { server, send } = await start({ redisOutage: "errors" });
  fail(server, "UNAVAILABLE");
  expect(await send("GET a", "BLPOP q 0")).toEqual(Array(2).fill("-CLUSTERDOWN outage\r\n"));
  fail(server, "TIMEOUT");
  expect(await send("SET a 1", "PING")).toEqual(["-TIMEOUT outage\r\n", "+PONG\r\n"]);
});

test.each(["UNAVAILABLE", "OVERLOADED"] as const)("after the wait, %s becomes LOADING", async (error) => {
  const { server, send } = await start();
  fail(server, error);
  const commands = ["GET a", "SET a 1", "LPUSH q x", "EVAL return(1) 0", "KEYS *", "FLUSHALL", "BLPOP q 0"];
  for (const command of commands) expect(await send(command, "PING")).toEqual([LOADING, "+PONG\r\n"]);
  expect(await send("SET a 1", "ECHO end")).toEqual([LOADING, "$3\r\nend\r\n"]);
  expect(await send("GET a", "SET a 1")).toEqual([LOADING, expect.stringMatching(/^-LOADING an earlier/)]);
  expect((await send("MULTI", "INCR a", "EXEC")).at(-1)).toBe(LOADING);
  expect((await send("MULTI", "INCR a", "CLIENT SETNAME n", "EXEC")).at(-1)).toBe(LOADING);
});

test("a command of the client library is refused at once, so that it can move to another node", async () => {
  const { server } = await start(PATIENT);
  using client = await connect(`127.0.0.1:${server.port}`);
  await client.command(["INCR", "a"]);
  const { release } = server.handler;
  fail(server, "UNAVAILABLE");
  const reply = client.command<number>(["INCR", "a"]);
  // A command that waits has not failed.
  await waitFor(() => new Map(server.server.commandCounts).get("incr")!.failed > 0);
  server.handler.release = release;
  expect(await reply).toBe(2);
});

test("INFO shows the mode", async () => {
  const { send } = await start();
  expect((await send("INFO server"))[0]).toContain("flotilla_redis_outage:wait\r\n");
});

test.each([
  ["GET a", "$1\r\n1\r\n"],
  ["INCR a", ":2\r\n"],
  ["LPUSH q x", ":1\r\n"],
  ["KEYS a", "*1\r\n$1\r\na\r\n"],
  ["SELECT 3", "+OK\r\n"],
  ["WATCH a", "+OK\r\n"],
  ["FLUSHALL", "+OK\r\n"],
  ["FUNCTION FLUSH", "+OK\r\n"],
  ["ACL DELUSER nobody", ":0\r\n"],
])("%s is repeated after a refusal", async (command, reply) => {
  const { server, send } = await start(PATIENT);
  await send("SET a 1");
  const release = server.handler.release.bind(server.handler);
  fail(server, "UNAVAILABLE");
  const refuse = server.handler.release;
  const refused = new Set<string>();
  server.handler.release = (held) => {
    const isFirst = !refused.has(held.request.kind);
    refused.add(held.request.kind);
    (isFirst ? refuse : release)(held);
  };
  expect(await send(command)).toEqual([reply]);
});

test("a failed SELECT closes the connection after the replies of its pipeline", async () => {
  const { server, client } = await start();
  fail(server, "SHUTTING_DOWN");
  client.write("SELECT 1\r\nSET a 1\r\nGET a\r\n");
  expect(await client.end()).toMatch(/^-LOADING outage\r\n(-LOADING an earlier command .*\r\n){2}$/);
});

test.each(["TIMEOUT", "RESTORING"] as const)(
  "no write follows LOADING in its pipeline, even if %s has ended",
  async (error) => {
    const { server, send } = await start();
    const held: HeldRequest[] = [];
    server.handler.held = held;
    const replies = send("GET a", "CLIENT SETNAME n", "MULTI", "INCR a", "EXEC", "PUBLISH c m", "FLUSHALL");
    await waitFor(() => held.length === 1);
    server.handler.held = undefined;
    await answer(held, [errorResponse(error, "outage")]);
    const codes = (await replies).map((reply) => reply.split(/\s/)[0]);
    expect(codes).toEqual(["-LOADING", "+OK", "+OK", "+QUEUED", "-LOADING", "-LOADING", "-LOADING"]);
    expect(await send("INCR a")).toEqual([":1\r\n"]);
  },
);

test.each(["UNAVAILABLE", "RESTORING"] as const)(
  "behind a write that has run, %s becomes TIMEOUT, and in the next pipeline LOADING",
  async (error) => {
    const { server, send } = await start();
    fail(server, error, 1);
    const replies = await send("INCR a", "CLIENT SETNAME n", "GET a", "INCR a");
    expect(replies).toEqual([":1\r\n", "+OK\r\n", BEHIND_WRITE, BEHIND_WRITE]);
    expect(await send("GET a")).toEqual([LOADING]);
  },
);

test("the part of a long pipeline that the node has not read yet neither runs nor gets LOADING", async () => {
  const { server, client } = await start();
  const { requestsInFlightMax } = DEFAULT_SERVER_LIMITS;
  const held: HeldRequest[] = [];
  server.handler.held = held;
  client.write("INCR a\r\n".repeat(requestsInFlightMax));
  await waitFor(() => held.length === 1);
  client.write("INCR b\r\nQUIT\r\n");
  server.handler.held = undefined;
  await answer(held, [errorResponse("TIMEOUT", "outage")]);
  expect((await client.end()).split("\r\n")[requestsInFlightMax]).toEqual(BEHIND_WRITE);
});

test("behind a write that may have run, a command gets TIMEOUT, and the connection stays open", async () => {
  const { server, send } = await start(PATIENT);
  fail(server, "TIMEOUT");
  const replies = await send("SET a 1", "CLIENT SETNAME n", "GET a", "PING");
  expect(replies).toEqual(["-TIMEOUT outage\r\n", "+OK\r\n", BEHIND_WRITE, "+PONG\r\n"]);
});

test("a command gets no LOADING while a later write of its pipeline is in flight", async () => {
  const { server, send } = await start({ pipelineOrder: "group", shards: 2, groups: 2 });
  const [first, second] = keyPerShard(2);
  const held: HeldRequest[] = [];
  server.handler.held = held;
  const replies = send(`INCR ${first}`, `INCR ${second}`);
  await waitFor(() => held.length === 2);
  held[0]!.sink.reply(held[0]!.requestId, errorResponse("UNAVAILABLE", "outage"));
  server.handler.release(held[1]!);
  expect(await replies).toEqual([BEHIND_WRITE, ":1\r\n"]);
});

test("ACL DELUSER does not claim that nothing was done after it has deleted a user", async () => {
  const { server, send } = await start();
  const held: HeldRequest[] = [];
  server.handler.held = held;
  const replies = send("ACL DELUSER a b");
  await answer(held, [{ kind: "boolean", value: true }, errorResponse("UNAVAILABLE", "outage")]);
  expect(await replies).toEqual(["-TIMEOUT the command may have been applied in part: outage\r\n"]);
});

test("a connection that has turned its replies off writes again after an outage", async () => {
  const { server, client } = await start();
  const held: HeldRequest[] = [];
  server.handler.held = held;
  client.write("CLIENT REPLY OFF\r\nINCR a\r\n");
  await answer(held, [errorResponse("UNAVAILABLE", "outage")]);
  server.handler.held = undefined;
  client.write("INCR a\r\nCLIENT REPLY ON\r\nGET a\r\n");
  expect(await client.expect("+OK\r\n$1\r\n1\r\n")).toBe("+OK\r\n$1\r\n1\r\n");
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
  const { server } = await start(PATIENT);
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
