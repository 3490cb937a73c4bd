/**
 * In whose name a request is executed. The node that has received it from a client notes the user in the
 * request, so that it stays with it on every way, also to other nodes. A request without a caller comes from
 * a node itself.
 */
import type { ClientRequest } from "../messages.ts";

export interface Caller {
  readonly user: string;
  /** The request is a part of a Redis command that the user was allowed to run. */
  readonly isCommand: boolean;
  /** `host:port` of the client; only known on the node that it is connected to. */
  readonly client?: string;
}

type Called = { caller?: Caller | undefined };

export function callerOf(request: ClientRequest): Caller | undefined {
  return (request as Called).caller;
}

/** A copy of `request` in the name of `caller`. */
export function withCaller(request: ClientRequest, caller: Caller | undefined): ClientRequest {
  const copy: ClientRequest & Called = { ...request };
  copy.caller = caller;
  return copy;
}

/** Notes the caller in `request`, which must not be shared with others. */
export function setCaller(request: ClientRequest, caller: Caller | undefined): void {
  (request as Called).caller = caller;
}
