/**
 * The caller of a request is the user on whose behalf it is executed. The node that receives a request from a
 * client stores the caller in the request, so that the caller is known even after forwarding. A request
 * without a caller was issued by a node itself.
 */
import type { ClientRequest } from "../messages.ts";

export interface Caller {
  readonly user: string;
  /** Whether the request comes from a Redis command whose permissions have already been checked. */
  readonly isCommand: boolean;
  /** `host:port` of the client. Only the node to which the client is connected knows this address. */
  readonly client?: string;
}

type Called = { caller?: Caller | undefined };

export function callerOf(request: ClientRequest): Caller | undefined {
  return (request as Called).caller;
}

export function withCaller(request: ClientRequest, caller: Caller | undefined): ClientRequest {
  const copy: ClientRequest & Called = { ...request };
  copy.caller = caller;
  return copy;
}

/** Modifies `request` in place, so use `withCaller` for a request that other code shares. */
export function setCaller(request: ClientRequest, caller: Caller | undefined): void {
  (request as Called).caller = caller;
}
