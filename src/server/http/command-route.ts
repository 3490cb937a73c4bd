/** Runs a Redis command on a real Redis connection, which exists in memory for the duration of the request. */

import { ByteWriter } from "../../../protocol/cbor.ts";
import { ProtocolError } from "../../../protocol/errors.ts";
import { RESP_LIMITS } from "../../../protocol/resp.ts";
import { RespReplyReader, replyAsJson } from "../../../protocol/resp-reply.ts";
import { encodeSingleCommand, errorCodeOf, isWritingScript } from "../../../protocol/single-command.ts";
import type { Connection } from "../../env/env.ts";
import { shorten } from "../../lib/printable-text.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import type { RedisPreset } from "../redis/connection/redis-preset.ts";
import { parseCommand } from "./command-json.ts";
import type { HttpResponse } from "./connection/response.ts";
import type { Exchange } from "./exchange.ts";
import { Problem, problemResponse } from "./problem.ts";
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

const ERROR_LENGTH_MAX = 4096;

async function runCommand(exchange: Exchange): Promise<HttpResponse> {
  const { request, query, bodies, caller, node } = exchange;
  const { consistency = "linearizable" } = query;
  if (consistency !== "linearizable" && consistency !== "stale") {
    throw new Problem("BAD_REQUEST", "the consistency of a command must be linearizable or stale");
  }
  const database = await exchange.keyspace();
  const args = parseCommand(await bodies.receive(request, RESP_LIMITS.commandBytesMax));
  const command = encodeOrRefuse(args);
  // The cluster may have got its first user while the body arrived.
  if (caller === undefined && !node.access.isOpen) throw new Problem("UNAUTHENTICATED", "authenticate first");
  const user = caller?.user ?? DEFAULT_USER_NAME;
  const reply = await roundTrip(exchange, command, {
    user,
    database,
    readsStale: consistency === "stale",
  });
  const [result] = new RespReplyReader().read(reply);
  if (result === undefined) return noReply();
  if (result instanceof Error) return errorResponse(result.message, isWritingScript(args));
  try {
    return exchange.json({ result: replyAsJson(result) }, reply.length);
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
  const code = errorCodeOf(error) ?? "COMMAND_FAILED";
  const mayBeApplied = isScript && (code === "COMMAND_FAILED" || code === "WRONG_TYPE");
  return problemResponse(code, shorten(error, ERROR_LENGTH_MAX), mayBeApplied);
}

function encodeOrRefuse(args: readonly Uint8Array[]): Uint8Array {
  try {
    return encodeSingleCommand(args);
  } catch (error) {
    throw error instanceof ProtocolError ? new Problem(error.error, error.message) : error;
  }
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
