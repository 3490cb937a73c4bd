/**
 * Runs a Redis command on a real Redis connection, which exists in memory for the duration of the request.
 */

import { ProtocolError } from "../../../protocol/errors.ts";
import type { RespLimits } from "../../../protocol/resp/resp-limits.ts";
import { type RespReply, RespReplyReader, replyAsJson } from "../../../protocol/resp/resp-reply.ts";
import { encodeSingleCommand, errorCodeOf, isWritingScript } from "../../../protocol/resp/single-command.ts";
import type { Connection } from "../../env/env.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { DEFAULT_SERVER_LIMITS } from "../../net/limits.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import type { RedisPreset } from "../redis/connection/redis-connection.ts";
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
  descriptions: {
    consistency: "How current a read must be. A command allows only `linearizable` and `stale`.",
  },
  body: {
    description: "The name of the command and its arguments.",
    type: "application/json",
    schema: { type: "array", minItems: 1, items: { oneOf: [BYTES_SCHEMA, { type: "number" }] } },
  },
  responses: {
    200: {
      description:
        "The RESP3 reply. A map becomes an object, or a list of pairs if a key is not text. Integers beyond 2^53 and infinities become strings, " +
        "and an error inside an array becomes an object with `error`. If the client closes its sending side or the node stops, a blocked " +
        "command ends with 504 and takes no element.",
      type: "application/json",
      schema: { type: "object", required: ["result"], properties: { result: {} } },
    },
  },
  problems: [404, 409, 413],
  serve: runCommand,
};

const ERROR_LENGTH_MAX = 4096;
/** The node holds the whole reply in memory. If a step may be larger, its limit applies instead. */
const REPLY_BYTES_MAX = DEFAULT_SERVER_LIMITS.gatherBytesMax;
/** The errors of a Redis connection whose reply would exceed its own limit. */
const REPLY_TOO_LARGE = /^ERR the replies (of this connection would be|are) larger than \d+ bytes/;
/**
 * Parsing this many arguments takes long enough that other clients are served, for `PAUSE_MS`, before the
 * command runs.
 */
const MANY_ARGUMENTS = 50_000;
const PAUSE_MS = 5;

interface Received {
  /** `undefined`: the reply is incomplete. */
  readonly reply: RespReply<ReturnType<typeof bytesAsJson>> | undefined;
  readonly bytes: number;
}

async function runCommand(exchange: Exchange): Promise<HttpResponse> {
  const { query, bodies, caller, node, memory } = exchange;
  const { consistency = "linearizable" } = query;
  if (consistency !== "linearizable" && consistency !== "stale") {
    throw new Problem("BAD_REQUEST", "the consistency of a command must be linearizable or stale");
  }
  const database = await exchange.keyspace();
  const limits = node.stepLimits();
  const args = parseCommand(await bodies.receive(limits.commandBytesMax, limits.remedy));
  const command = encodeOrRefuse(args, limits);
  const replyBytesMax = Math.max(REPLY_BYTES_MAX, limits.stepBytesMax);
  if (args.length >= MANY_ARGUMENTS)
    await new Promise<void>((resolve) => node.clock.timer(PAUSE_MS, resolve));
  // The cluster may have got its first user while the body arrived.
  if (caller === undefined && !node.access.isOpen) throw new Problem("UNAUTHENTICATED", "authenticate first");
  const user = caller?.user ?? DEFAULT_USER_NAME;
  const preset = { user, database, readsStale: consistency === "stale", memory };
  const { reply: result, bytes } = await roundTrip(exchange, command, preset, replyBytesMax);
  if (bytes > replyBytesMax) {
    const detail = `a reply may have ${replyBytesMax} bytes; read the data in parts, or use a Redis client`;
    return problemResponse("TOO_LARGE", detail, isWritingScript(args));
  }
  if (result === undefined)
    return problemResponse("TIMEOUT", "the command may have run, but it was interrupted");
  if (result instanceof Error) return errorResponse(result.message, isWritingScript(args));
  return exchange.json({ result: replyAsJson(result) }, bytes);
}

function errorResponse(error: string, isScript: boolean): HttpResponse {
  const code = errorCodeOf(error) ?? (REPLY_TOO_LARGE.test(error) ? "TOO_LARGE" : "COMMAND_FAILED");
  // A script can return any text, also that of a rollback.
  const mayBeApplied =
    isScript && (code === "COMMAND_FAILED" || code === "WRONG_TYPE" || code === "TOO_LARGE");
  return problemResponse(code, shorten(error, ERROR_LENGTH_MAX), mayBeApplied);
}

function encodeOrRefuse(args: readonly Uint8Array[], limits: RespLimits): Uint8Array {
  try {
    return encodeSingleCommand(args, limits);
  } catch (error) {
    throw error instanceof ProtocolError ? new Problem(error.error, error.message) : error;
  }
}

/**
 * Sends one command. Half-closing the Redis connection ends a blocked command, so that follows the HTTP
 * connection.
 */
async function roundTrip(
  { node, request, client, bodies }: Exchange,
  command: Uint8Array,
  preset: RedisPreset,
  replyBytesMax: number,
): Promise<Received> {
  const reader = new RespReplyReader(bytesAsJson);
  const { promise, resolve } = Promise.withResolvers<Received["reply"]>();
  let bytes = 0;
  let isOver = false;
  const end = (reply?: Received["reply"]): void => {
    isOver = true;
    resolve(reply);
  };
  // A pop whose reply is dropped here must not count as delivered.
  let droppedBytes = 0;
  const connection: Connection = {
    remote: client.remote,
    state: undefined,
    get queuedBytes(): number {
      return droppedBytes;
    },
    send: (part) => {
      if (!isOver) bytes += part.length;
      if (isOver || bytes > replyBytesMax) {
        droppedBytes += part.length;
        end();
        return;
      }
      bodies.chargeMemory(part.length);
      for (const reply of reader.read(new Uint8Array(part))) end(reply);
    },
    pause() {},
    resume() {},
    finish: () => end(),
    destroy: () => end(),
  };
  const server = node.serveRedis(connection, preset);
  request.onClose.add(() => {
    end();
    // The client may have given up on a command that waits for a busy leader.
    server.ended();
  });
  request.onEnding = () => {
    // If only the node is stopping, the client must not count as one that has given up.
    if (!request.hasLeft) server.stop();
    server.ended();
  };
  server.received(command);
  if (request.isEnding || request.hasLeft) request.onEnding();
  const reply = await promise.finally(() => server.closed());
  return { reply, bytes };
}
