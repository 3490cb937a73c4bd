/** Builds the requests of a connection. */
import { encodeStep, isMultiBlock, type Step } from "../../../../protocol/client/call-codec.ts";
import { withCaller } from "../../../../protocol/client/caller.ts";
import type { LocalCall, LocalPipeline } from "../../../../protocol/client/local-pipeline.ts";
import { REQUEST_KINDS } from "../../../../protocol/client/request-kinds.ts";
import { CALL_BYTES_MAX } from "../../../../protocol/limits.ts";
import { type ClientRequest, NO_SESSION } from "../../../../protocol/messages.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import type { Client } from "./client.ts";
import type { PendingCommand } from "./pending-command.ts";
import { sizeOfStep } from "./step-size.ts";

const UNENCODED = { commands: new Uint8Array(0), isTransaction: false, isPipeline: true } as const;
/** An upper bound of what the encoding adds for a pipeline or a script. */
const HEADER_BYTES = 256;

/**
 * The call or query that executes the commands of one group. `withTexts`: the leader does not know all of their scripts. `cursor`: continues
 * a long read.
 */
export function callOf(
  client: Client,
  batch: readonly PendingCommand[],
  withTexts: boolean,
  cursor = 0,
): LocalCall {
  const { server, protocolVersion } = client;
  const { step, homeKey, isReadOnly, scripts, blocking } = batch[0]!;
  let pipeline = server.sendsPipelines
    ? buildPipeline(client, batch, withTexts, isReadOnly ? cursor : undefined)
    : undefined;
  // The largest MULTI block fits only without the header of a pipeline.
  if (pipeline !== undefined && batch.length === 1 && pipeline.bytes > CALL_BYTES_MAX) pipeline = undefined;
  const { commands, isTransaction, isPipeline } =
    pipeline === undefined ? encodeStep(server.scratch, step, scripts) : UNENCODED;
  const key = homeKey ?? batch[0]!.key ?? NO_KEY;
  if (!isReadOnly) {
    return {
      kind: "call",
      stamp: NO_SESSION,
      key,
      commands,
      isTransaction,
      isPipeline,
      protocolVersion,
      pipeline,
    };
  }
  // Only the leader tracks watched keys and waiters, also after READONLY.
  const consistency =
    blocking !== undefined || (isMultiBlock(step) && step.watched.length > 0) ? "lease" : "linearizable";
  return { kind: "query", consistency, key, commands, isTransaction, isPipeline, protocolVersion, pipeline };
}

function buildPipeline(
  { database, tracker }: Client,
  batch: readonly PendingCommand[],
  withTexts: boolean,
  cursor: number | undefined,
): LocalPipeline {
  const scripts: { sha: string; text: Uint8Array | undefined }[] = [];
  const steps: Step[] = [];
  let bytes = HEADER_BYTES;
  for (const pending of batch) {
    steps.push(pending.step);
    bytes += pending.bytes || sizeOfStep(pending.step);
    for (const { sha, text } of pending.scripts) {
      if (scripts.some((listed) => listed.sha === sha)) continue;
      scripts.push({ sha, text: withTexts ? text : undefined });
      bytes += HEADER_BYTES + (withTexts ? text.length : 0);
    }
  }
  return {
    database: database?.name ?? "0",
    wantsScriptKeys: tracker !== undefined && batch.some(({ tracking }) => tracking?.wantsKeys === true),
    scripts,
    steps,
    ticket: batch[0]!.blocking?.ticket(),
    cursor,
    bytes,
  };
}

/** `request` with the connection's keyspace, user and read consistency. */
export function scoped(client: Client, request: ClientRequest): ClientRequest {
  const { database, readsStale, server } = client;
  let result = request;
  if (database !== undefined && !("keyspace" in request) && REQUEST_KINDS[request.kind].access !== "admin") {
    result = { ...result, keyspace: database.id } as ClientRequest;
  }
  // A scan covers all shards, also those that this node has no replica of. A stale value could be cached after its invalidation.
  if (
    readsStale &&
    client.tracker === undefined &&
    "consistency" in request &&
    request.consistency === "linearizable" &&
    request.kind !== "scan"
  ) {
    result = { ...result, consistency: "stale" } as ClientRequest;
  }
  return server.access.isOpen ? result : withCaller(result, client.identity.caller);
}
