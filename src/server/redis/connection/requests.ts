/** Builds the requests of a connection. */
import { encodePipeline, encodeStep, isMultiBlock } from "../../../../protocol/call-codec.ts";
import { withCaller } from "../../../../protocol/caller.ts";
import { CALL_BYTES_MAX } from "../../../../protocol/limits.ts";
import { type Call, type ClientRequest, NO_SESSION, type Query } from "../../../../protocol/messages.ts";
import { REQUEST_KINDS } from "../../../../protocol/request-kinds.ts";
import { keysIn } from "../../../redis/command.ts";
import type { Client } from "./client.ts";
import type { PendingCommand } from "./pending-command.ts";

/** The call or query that executes the commands of one group. `withTexts`: the leader does not know all of their scripts. */
export function callOf(client: Client, batch: readonly PendingCommand[], withTexts: boolean): Call | Query {
  const { server, protocolVersion } = client;
  const { command, args, step, homeKey, isReadOnly, scripts: ownScripts } = batch[0]!;
  const scripts: { sha: string; text: Uint8Array | undefined }[] = [];
  for (const pending of batch) {
    for (const { sha, text } of pending.scripts) {
      if (!scripts.some((listed) => listed.sha === sha))
        scripts.push({ sha, text: withTexts ? text : undefined });
    }
  }
  const pipeline = {
    database: client.database?.name ?? "0",
    scripts,
    steps: batch.map((pending) => pending.step),
  };
  let encoded = server.sendsPipelines ? encodePipeline(server.scratch, pipeline) : undefined;
  // The largest MULTI block fits only without the header of a pipeline.
  if (encoded === undefined || encoded.commands.length > CALL_BYTES_MAX) {
    encoded = encodeStep(server.scratch, step, ownScripts);
  }
  const { commands, isTransaction, isPipeline } = encoded;
  const key = homeKey ?? keysIn(command, args)[0]!;
  if (!isReadOnly)
    return { kind: "call", stamp: NO_SESSION, key, commands, isTransaction, isPipeline, protocolVersion };
  // Only the leader knows whether a watched key has changed, also after READONLY.
  const consistency = isMultiBlock(step) && step.watched.length > 0 ? "lease" : "linearizable";
  return { kind: "query", consistency, key, commands, isTransaction, isPipeline, protocolVersion };
}

/** `request` with the connection's keyspace, user and read consistency. */
export function scoped(client: Client, request: ClientRequest): ClientRequest {
  const { database, readsStale, server } = client;
  let result = request;
  if (database !== undefined && !("keyspace" in request) && REQUEST_KINDS[request.kind].access !== "admin") {
    result = { ...result, keyspace: database.id } as ClientRequest;
  }
  // A scan covers all shards, also those that this node has no replica of.
  if (
    readsStale &&
    "consistency" in request &&
    request.consistency === "linearizable" &&
    request.kind !== "scan"
  ) {
    result = { ...result, consistency: "stale" } as ClientRequest;
  }
  return server.access.isOpen ? result : withCaller(result, client.identity.caller);
}
