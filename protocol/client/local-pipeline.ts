/**
 * A call or query may hold its pipeline unencoded while it stays on the client's node. The pipeline is
 * encoded only if the request is forwarded, so a leader copies and parses nothing for its own clients.
 */

import { ByteWriter } from "../cbor.ts";
import { decodePipeline, encodePipeline, type Pipeline, type Ticket } from "./call-codec.ts";
import type { Call, Query } from "./data-messages.ts";

export interface LocalPipeline extends Pipeline {
  /** An estimate of the pipeline's size when encoded. */
  readonly bytes: number;
}

/** A call or query that may carry its steps unencoded in `pipeline`, in which case `commands` is empty. */
export type LocalCall = (Call | Query) & { readonly pipeline?: LocalPipeline | undefined };

const NO_COMMAND = [new Uint8Array(0)];
const scratch = new ByteWriter();

export function pipelineOf(request: LocalCall): Pipeline {
  return request.pipeline ?? decodePipeline(request.commands);
}

/** The ticket of a blocking command. A malformed call has none, and gets its error when it is executed. */
export function ticketOf(request: LocalCall): Ticket | undefined {
  try {
    return pipelineOf(request).ticket;
  } catch {
    return undefined;
  }
}

/** Empties the call if it is a blocking command. */
export function withoutPop<Call extends LocalCall>(call: Call): Call {
  if (ticketOf(call) === undefined) return call;
  return { ...call, pipeline: { database: undefined, scripts: [], steps: [], bytes: 0 } };
}

export function encodedCommandsOf({ pipeline, commands }: LocalCall): Uint8Array {
  if (pipeline === undefined) return commands;
  scratch.reserve(pipeline.bytes);
  return encodePipeline(scratch, pipeline);
}

/**
 * Returns a query that makes the leader free the long read that `read` has started. A leader frees a read
 * when a request with its cursor fails, so the query has a command that no leader knows.
 */
export function releaseOf(read: LocalCall, cursor: number): LocalCall {
  const pipeline = { database: undefined, scripts: [], steps: [NO_COMMAND], cursor, bytes: 0 };
  const release = { ...read, pipeline };
  release.mayReturn = false;
  return release;
}
