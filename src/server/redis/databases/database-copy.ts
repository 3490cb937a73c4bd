import type { LocalCall } from "../../../../protocol/client/local-pipeline.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Keyspace,
  NO_SESSION,
} from "../../../../protocol/messages.ts";
import { equalBytes, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { SERVER } from "../../../net/access.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { COPY, copyOptionsOf } from "../../../redis/commands/copies.ts";
import { COPY_OUT, copyIn } from "../../../redis/commands/copy-steps.ts";
import { CLEAR } from "../../../redis/commands/expiry-options.ts";
import { notSupported, SAME_OBJECTS } from "../../../redis/errors.ts";
import { decodePayload } from "../../../redis/rdb/dump-payload.ts";
import { RDB_TYPE, type RdbValue } from "../../../redis/rdb/value.ts";
import { SHAPE } from "../../../redis/reply-shapes.ts";
import type { CommandRow } from "../commands/server-command.ts";
import { outcomeOfStep, replyIn, requestOf } from "../connection/local-call.ts";
import { withTouchMode } from "../connection/requests.ts";
import type { CommandContext } from "../context.ts";
import { findDatabase } from "./database-search.ts";
import { authorizeDatabases } from "./keyspace-access.ts";

/** The source key, as DUMP and PEXPIRETIME return it. */
interface Source {
  readonly payload: Uint8Array;
  /** 0: none. */
  readonly expiryMs: number;
}

interface DatabaseCopy {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** The number of a database. */
  readonly database: Uint8Array;
  readonly replaces: boolean;
}

const LF = 0x0a;
const ERROR = 0x2d;
const EXPIRY = utf8("pexpiretime");

/** Without the option DB, COPY is an ordinary step. */
export const COPY_COMMAND: CommandRow = {
  ...COPY,
  group: "generic",
  categories: ["keyspace"],
  isLocal: (args) => args.slice(3).some((option) => optionName(option) !== "REPLACE"),
  run: copy,
};

function copy(context: CommandContext, args: Arguments, position: number): void {
  const { replaces, database } = copyOptionsOf(args);
  copyToDatabase(context, position, { from: args[1]!, to: args[2]!, database: database!, replaces });
}

/**
 * Copies a key to another database. The two lie in different shards, so it reads the value first and then
 * writes it: a change of the old key in between is not copied.
 */
function copyToDatabase(context: CommandContext, position: number, copy: DatabaseCopy): void {
  const { from, to, database } = copy;
  const { access } = context.server;
  const mayUse = (keyspace: Keyspace | undefined): boolean => {
    const denial = authorizeDatabases(access, context.identity, [keyspace]);
    if (denial !== undefined) context.error(position, denial);
    return denial === undefined;
  };
  if (!mayUse(context.database)) return;
  findDatabase(context, database, (found) => {
    if ("error" in found) context.error(position, found.error);
    else if (found.database?.id === context.database?.id && equalBytes(from, to)) {
      context.error(position, SAME_OBJECTS);
    } else if (mayUse(found.database)) {
      const commands = [
        [COPY_OUT, from],
        [EXPIRY, from],
      ];
      const step = { watched: [], commands };
      const query = { ...requestOf(from, step, "linearizable"), keyspace: context.database?.id };
      send(context, position, query, (reply) => {
        const source = sourceIn(reply);
        if (source === undefined) {
          context.begin(position).integer(0);
          context.end(position);
        } else if (typeof source === "string") context.error(position, source);
        else if (found.database?.mode !== "quorum")
          writeAnyType(context, position, copy, found.database, source);
        else writeString(context, position, copy, found.database, source);
      });
    }
  });
}

function writeAnyType(
  context: CommandContext,
  position: number,
  { to, replaces }: DatabaseCopy,
  target: Keyspace | undefined,
  { payload, expiryMs }: Source,
): void {
  const step = copyIn(to, replaces, expiryMs, payload);
  send(context, position, { ...requestOf(to, step), keyspace: target?.id }, (reply) => {
    context.begin(position).raw(reply);
    context.end(position);
  });
}

/** For a leaderless keyspace, which holds only strings. */
function writeString(
  context: CommandContext,
  position: number,
  { to, replaces }: DatabaseCopy,
  target: Keyspace | undefined,
  { payload, expiryMs }: Source,
): void {
  if (payload[0] !== RDB_TYPE.string) {
    context.error(position, notSupported("COPY of a collection to a leaderless keyspace"));
    return;
  }
  const value = decodePayload(payload, (found) => (found as Extract<RdbValue, { type: "string" }>).bytes);
  const expiry = expiryMs === 0 ? CLEAR : ({ expiry: "at", expiryMs } as const);
  const condition = replaces ? "always" : "ifAbsent";
  const put = { kind: "putWith", stamp: NO_SESSION, keyspace: target?.id, key: to, condition } as const;
  const request = { ...put, value, ...expiry, answersOld: false };
  context.server.clock.endOfTurn(() =>
    context.translate(() => ({ request, shape: SHAPE.flag }), [], position),
  );
}

/**
 * Sends a step in the name of the server, because the permission for COPY does not include DUMP and RESTORE.
 * `done` borrows the reply in RESP.
 */
function send(
  context: CommandContext,
  position: number,
  request: LocalCall,
  done: (reply: Uint8Array) => void,
): void {
  const { access, clock, handler } = context.server;
  const startedMs = clock.nowMs();
  const sent = { ...withTouchMode(context, request), caller: access.isOpen ? undefined : SERVER };
  const execute = (attempt: ClientRequest): void =>
    handler.execute(attempt, { reply, ordersWrites: true }, 0, "forward");
  const repeat = (): void => {
    // The age gives a step that was undone its turn among the large steps.
    const ageMs = request.kind === "call" ? Math.floor(clock.nowMs() - startedMs) : undefined;
    execute({ ...sent, pipeline: { ...request.pipeline!, ageMs } } as LocalCall);
  };
  const reply = (_id: number, response: ClientResponse): void => {
    const outcome = outcomeOfStep(response);
    if (outcome.kind === "retry" && outcome.reason === "mustRest") clock.timer(outcome.restMs, repeat);
    else {
      const result = replyIn(response);
      if (typeof result === "string") context.error(position, result);
      else done(result);
    }
  };
  // The handler must not be called from within its own response.
  clock.endOfTurn(() => execute(sent));
}

/** Parses a reply like `*2 $3 abc :-1`. `undefined`: there is no such key. A string is the error of DUMP. */
function sourceIn(reply: Uint8Array): Source | string | undefined {
  const first = reply.indexOf(LF) + 1;
  const start = reply.indexOf(LF, first) + 1;
  const header = fromUtf8(reply.subarray(first + 1, start - 2));
  if (reply[first] === ERROR) return header;
  if (Number(header) < 0) return undefined;
  const end = start + Number(header);
  const expiryMs = Math.max(0, Number(fromUtf8(reply.subarray(end + 3, -2))));
  return { payload: new Uint8Array(reply.subarray(start, end)), expiryMs };
}
