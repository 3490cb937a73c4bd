/**
 * The short way of a GET. A single node has most values at hand, and then a GET needs nothing of what other
 * commands do: arguments, a position for a later reply, a place behind writes of its key. In a pipeline that
 * saves a fifth of its processor time in the node.
 */
import type { Get } from "../../../../protocol/messages.ts";
import type { RespReader, RespWriter } from "../../../../protocol/resp/resp.ts";
import { utf8 } from "../../../lib/bytes.ts";
import type { BufferedConnection } from "../../../net/buffered-connection.ts";
import { recordCommand } from "../../activity/sampled-requests.ts";
import { findCommand } from "../commands/command-table.ts";
import type { ConnectedClient, ServerContext } from "../context.ts";

/** A connection that has no command in flight and suppresses no replies. */
interface QuickClient extends ConnectedClient {
  readonly connection: BufferedConnection;
  readonly input: RespReader;
}

export const GET = findCommand(utf8("get"))!;
/** Used again by each GET: it is answered at once. */
const request: { -readonly [Field in keyof Get]: Get[Field] } = {
  kind: "get",
  key: new Uint8Array(0),
  consistency: "linearizable",
};

/** Answers the client's next command. `false`: it is no GET, or it has to go the usual way. */
export function answerGet(client: QuickClient, writer: RespWriter): boolean {
  const { connection, input, server } = client;
  const isPlain = client.transaction === undefined && client.database === undefined && !client.isSubscribed;
  if (!isPlain || client.tracker !== undefined || isWatched(server)) return false;
  const found = input.peekGet();
  if (found === undefined) return false;
  const startedMs = server.times.startMs();
  request.key = found.key;
  const response = server.handler.answerAtOnce?.(request);
  if (response?.kind !== "value") return false;
  input.skip(found);
  const { value } = response;
  if (value === undefined) writer.nullBulk();
  else writer.bulk(value);
  server.times.lookedUp(value !== undefined);
  server.times.answered(GET, [found.name, found.key], client, startedMs, false);
  if (server.sampler.isDue()) recordCommand(server.sampler, GET, [found.name, found.key], client);
  connection.written();
  return true;
}

/** Whether something has to see each command before it runs. */
function isWatched({ access, keyEvents, monitors, pause }: ServerContext): boolean {
  return !access.isOpen || monitors.areWatching || pause.isActive || keyEvents.wantsMisses;
}
