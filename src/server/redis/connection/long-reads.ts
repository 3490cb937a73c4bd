/** The further requests of a read whose reply the leader returns in parts. */
import type { CallResult } from "../../../../protocol/client/call-codec.ts";
import { releaseOf } from "../../../../protocol/client/local-pipeline.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { Query } from "../../../../protocol/messages.ts";
import type { Client } from "./client.ts";
import type { PendingCommand } from "./pending-command.ts";
import { callOf, PLAIN_CALL } from "./requests.ts";
import { StreamedReply } from "./streamed-reply.ts";

const IGNORED: ReplySink = { reply() {} };

/** Returns the reply of `pending`, whose `query` has returned the part `first`. */
export function streamReply(
  client: Client,
  pending: PendingCommand,
  query: Query,
  first: CallResult,
): StreamedReply {
  const { connection } = client;
  return new StreamedReply(
    {
      request: (cursor, sink) => client.execute(callOf(client, [pending], PLAIN_CALL, cursor), sink, 0),
      release: (cursor) => releaseParts(client, query, cursor),
      resume: () => connection.queueFlush(),
      memory: connection.memory,
      onMemory: connection.resume,
      abort: (reason) => connection.disconnect(reason),
    },
    first,
  );
}

/** Frees the memory and the snapshot that the leader holds for the parts after `cursor`, if there are any. */
export function releaseParts({ server }: Client, query: Query, cursor: number | undefined): void {
  if (cursor)
    server.guard.later(() => server.handler.execute(releaseOf(query, cursor), IGNORED, 0, "forward"));
}
