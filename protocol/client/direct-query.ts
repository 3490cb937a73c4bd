import type { ClientRequest, Query } from "../messages.ts";

/**
 * A query of one Redis command that reads only `key`. It is passed only to `RequestHandler.answerAtOnce`, and
 * is never encoded. The value of its response is the command's reply, without the envelope of a pipeline.
 */
export interface DirectQuery extends Query {
  readonly args: readonly Uint8Array[];
}

export function isDirect(request: ClientRequest): request is DirectQuery {
  return request.kind === "query" && "args" in request;
}
