import { encodeStep } from "../../../../protocol/call-codec.ts";
import { withCaller } from "../../../../protocol/caller.ts";
import { ByteWriter } from "../../../../protocol/cbor.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Keyspace,
  NO_SESSION,
} from "../../../../protocol/messages.ts";
import { equalBytes, fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { CopyOptions } from "../../../redis/commands/copies.ts";
import { COPY, copyOptionsOf } from "../../../redis/commands/copies.ts";
import { CLEAR, type ExpiryChange } from "../../../redis/commands/expiry-options.ts";
import { CommandError, errorText, SAME_OBJECTS } from "../../../redis/errors.ts";
import { SHAPE } from "../../../redis/reply-shapes.ts";
import { SERVER } from "../../access.ts";
import { callLeader } from "../commands/dispatch.ts";
import { defineServerCommand } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { findDatabase } from "./database-search.ts";
import { authorizeDatabases } from "./keyspace-access.ts";

interface DatabaseCopy {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** The number of a database. */
  readonly database: Uint8Array;
  readonly replaces: boolean;
}

const LF = 0x0a;
const GET = utf8("get");
const EXPIRY = utf8("pexpiretime");

const COPY_WITHIN_DATABASE = defineServerCommand(COPY);

export function copy(context: CommandContext, args: Arguments, position: number): void {
  let options: CopyOptions;
  try {
    options = copyOptionsOf(args);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.error(position, error.message);
    return;
  }
  const { replaces, database } = options;
  if (database === undefined) callLeader(context, COPY_WITHIN_DATABASE, args, position);
  else copyToDatabase(context, position, { from: args[1]!, to: args[2]!, database, replaces });
}

/**
 * Copies a key to another database. The two lie in different shards, so it reads the value first and then writes it: a change of the old
 * key in between is not copied.
 */
function copyToDatabase(context: CommandContext, position: number, copy: DatabaseCopy): void {
  const { from, to, database, replaces } = copy;
  const { access, clock, handler } = context.server;
  const denial = authorizeDatabases(access, context.identity, [context.database]);
  if (denial !== undefined) {
    context.error(position, denial);
    return;
  }
  // The user may read the key with COPY, but may lack the commands of the query.
  const query = withCaller(queryFor(from, context.database), access.isOpen ? undefined : SERVER);

  const write = (target: Keyspace | undefined, response: ClientResponse): void => {
    if (response.kind !== "value" || response.value === undefined) {
      context.error(position, errorText(response));
      return;
    }
    const source = sourceIn(response.value);
    if (source === undefined) {
      context.begin(position).integer(0);
      context.end(position);
      return;
    }
    const condition = replaces ? "always" : "ifAbsent";
    const put = { kind: "putWith", stamp: NO_SESSION, keyspace: target?.id, key: to, condition } as const;
    clock.endOfTurn(() => context.request({ ...put, ...source, answersOld: false }, position, SHAPE.flag));
  };

  findDatabase(context, database, (found) => {
    if ("error" in found) context.error(position, found.error);
    else if (found.database?.id === context.database?.id && equalBytes(from, to)) {
      context.error(position, SAME_OBJECTS);
    } else {
      const reply = (_id: number, response: ClientResponse): void => write(found.database, response);
      // The handler must not be called from within its own response.
      clock.endOfTurn(() => handler.execute(query, { reply }, 0, "forward"));
    }
  });
}

/** Reads value and expiry in one step. */
function queryFor(key: Uint8Array, database: Keyspace | undefined): ClientRequest {
  const commands = [
    [GET, key],
    [EXPIRY, key],
  ];
  return {
    kind: "query",
    keyspace: database?.id,
    key,
    ...encodeStep(new ByteWriter(), { watched: [], commands }),
    protocolVersion: 2,
    consistency: "linearizable",
  };
}

/** What to write after a reply like `*2 $3 abc :-1`; `undefined`: there is no such key. */
function sourceIn(reply: Uint8Array): (ExpiryChange & { readonly value: Uint8Array }) | undefined {
  const start = reply.indexOf(LF, reply.indexOf(LF) + 1) + 1;
  const length = Number(fromUtf8(reply.subarray(reply.indexOf(LF) + 2, start - 2)));
  if (!(length >= 0)) return undefined;
  const end = start + length;
  const expiryMs = Number(fromUtf8(reply.subarray(end + 3, -2)));
  const expiry = expiryMs < 0 ? CLEAR : ({ expiry: "at", expiryMs } as const);
  return { value: reply.slice(start, end), ...expiry };
}
