/** Runs a Redis command on a real Redis connection, which exists in memory for the duration of the request. */

import { ByteWriter } from "../../../protocol/cbor.ts";
import { RESP_LIMITS, RespWriter } from "../../../protocol/resp.ts";
import type { Connection } from "../../env/env.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import type { RedisPreset } from "../redis/connection/redis-preset.ts";
import { INTERNAL } from "../request-failure.ts";
import { parseCommand, replyAsJson } from "./command-json.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import { Problem, type ProblemCode, problemResponse } from "./problem.ts";
import { BYTES_SCHEMA, type Route } from "./route.ts";

export const COMMAND_ROUTE: Route = {
  name: "runCommand",
  method: "POST",
  path: "/v1/command",
  summary: "Run a Redis command",
  parameters: ["keyspace", "consistency", "redirect"],
  body: {
    description: "The name of the command and its arguments.",
    type: "application/json",
    schema: { type: "array", minItems: 1, items: { oneOf: [BYTES_SCHEMA, { type: "number" }] } },
  },
  responses: {
    200: {
      description: "The reply to the command.",
      type: "application/json",
      schema: { type: "object", required: ["result"], properties: { result: {} } },
    },
  },
  problems: [404, 409, 413],
  serve: runCommand,
};

/** Commands that only affect later commands of their connection, or that do not have exactly one reply. */
const NEEDS_CONNECTION =
  /^(auth|hello|quit|reset|select|multi|exec|discard|(un)?watch|[ps]?(un)?subscribe|monitor|readonly|readwrite|asking|client (reply|[gs]etname|setinfo|no-touch|no-evict))(?= |$)/;
/** A script that fails keeps the writes that it has made. */
const MAY_FAIL_HALFWAY = /^(eval|evalsha|fcall) /;

/** By the first word of a Redis error. */
const ERROR_CODES: ReadonlyMap<string, ProblemCode> = new Map([
  ["CLUSTERDOWN", "UNAVAILABLE"],
  ["LOADING", "UNAVAILABLE"],
  ["TIMEOUT", "TIMEOUT"],
  ["TRYAGAIN", "OVERLOADED"],
  ["MISCONF", "READ_ONLY"],
  ["NOAUTH", "UNAUTHENTICATED"],
  ["NOPERM", "DENIED"],
  ["CROSSSLOT", "CROSS_SHARD"],
  ["WRONGTYPE", "WRONG_TYPE"],
]);
const MINUS = 0x2d;
const ERROR_LENGTH_MAX = 4096;

async function runCommand(exchange: Exchange): Promise<HttpResponse> {
  const { request, query, bodies, caller, node } = exchange;
  const { consistency = "linearizable" } = query;
  if (consistency !== "linearizable" && consistency !== "stale") {
    throw new Problem("BAD_REQUEST", "the consistency of a command must be linearizable or stale");
  }
  const database = await exchange.keyspace();
  const args = parseCommand(await bodies.receive(request, RESP_LIMITS.commandBytesMax));
  const firstWords = args
    .slice(0, 2)
    .map((arg) => fromUtf8(arg.subarray(0, 32)).toLowerCase())
    .join(" ");
  const refused = NEEDS_CONNECTION.exec(firstWords)?.[0];
  if (refused !== undefined) {
    throw new Problem(
      "BAD_REQUEST",
      `${refused.toUpperCase()} needs a Redis connection; use a Redis client on the main port`,
    );
  }
  // The cluster may have got its first user while the body arrived.
  if (caller === undefined && !node.access.isOpen) throw new Problem("UNAUTHENTICATED", "authenticate first");
  const user = caller?.user ?? DEFAULT_USER_NAME;
  const reply = await roundTrip(exchange, encodeCommand(args), {
    user,
    database,
    readsStale: consistency === "stale",
  });
  if (reply.length === 0) return noReply();
  if (reply[0] === MINUS)
    return errorResponse(fromUtf8(reply.subarray(1, -2)), MAY_FAIL_HALFWAY.test(firstWords));
  try {
    return exchange.json({ result: replyAsJson(reply) }, reply.length);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    return noReply();
  }
}

function noReply(): HttpResponse {
  return problemResponse(
    "TIMEOUT",
    "the command may have run, but it was interrupted or too many large HTTP bodies are in transit",
  );
}

function errorResponse(error: string, isScript: boolean): HttpResponse {
  const code = error.endsWith(INTERNAL.message)
    ? "INTERNAL"
    : (ERROR_CODES.get(error.split(" ", 1)[0]!) ?? "COMMAND_FAILED");
  const mayBeApplied = isScript && (code === "COMMAND_FAILED" || code === "WRONG_TYPE");
  return problemResponse(code, shorten(error, ERROR_LENGTH_MAX), mayBeApplied);
}

function encodeCommand(args: readonly Uint8Array[]): Uint8Array {
  const bytes = new ByteWriter();
  const writer = new RespWriter(bytes);
  writer.arrayHeader(args.length);
  for (const arg of args) writer.bulk(arg);
  const { bulkBytesMax, commandBytesMax } = RESP_LIMITS;
  if (bytes.length <= commandBytesMax && args.every(({ length }) => length <= bulkBytesMax))
    return bytes.view();
  throw new Problem(
    "TOO_LARGE",
    `a command may have ${commandBytesMax} bytes, and each argument ${bulkBytesMax}`,
  );
}

/** Sends one command and half-closes the connection. Resolves with the reply, which is empty if either side aborted. */
async function roundTrip(
  { node, request, client, bodies }: Exchange,
  command: Uint8Array,
  preset: RedisPreset,
): Promise<Uint8Array> {
  const output = new ByteWriter();
  const { promise: reply, resolve } = Promise.withResolvers<Uint8Array>();
  const connection: Connection = {
    remote: client.remote,
    state: undefined,
    queuedBytes: 0,
    send: (bytes) => (bodies.mayCopy(bytes.length) ? output.append(bytes) : connection.destroy()),
    pause() {},
    resume() {},
    finish: () => resolve(output.view()),
    destroy: () => resolve(new Uint8Array(0)),
  };
  request.onAbort = connection.destroy;
  const server = node.serveRedis(connection, preset);
  server.received(command);
  server.ended();
  return await reply.finally(() => server.closed());
}
