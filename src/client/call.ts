import { changesCluster, REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import type { Timer } from "../env/env.ts";
import type { Deadlined } from "./deadlines.ts";

/** The expected kind of response, and what the caller receives from it. */
export interface Answer<T> {
  readonly kind: ClientResponse["kind"];
  pick(response: ClientResponse): T;
}

/** A request whose stamp can be set. The session stamps it in place, since a copy of each write would be slow. */
export type Outgoing<R extends ClientRequest = ClientRequest> = { -readonly [Field in keyof R]: R[Field] };

/**
 * The node for a request. `slot`: the leader of the slot's shard, or with `isLeaderless` any of its replicas; `address`: only this
 * node; `any`: any node.
 */
export type Route =
  | { readonly slot: number; readonly isLeaderless?: boolean }
  | { readonly address: string }
  | "any";

/** A `NodeConnection`, as seen from a call that it carries. */
interface CallConnection {
  readonly address: string;
  has(call: Call): boolean;
  forget(call: Call): void;
}

/** A `WriteWindow`, as seen from a call that it has admitted. */
interface CallWindow {
  finished(call: Call): void;
}

/** A `ShardSession`, as seen from a call that it has admitted. */
export interface CallSession extends CallWindow {
  expired(session: number): void;
}

/** A request in flight, with its promise and the state of its attempts. All parts of the client share this object. */
export class Call implements Deadlined {
  readonly request: Outgoing;
  readonly answer: Answer<unknown>;
  /** -1: the request does not belong to a slot. */
  readonly slot: number;
  /** The only node to ask, if the caller named one. */
  readonly address: string | undefined;
  /** Whether it changes data. */
  readonly isWrite: boolean;
  /** Whether it may happen twice. Other writes are sent again only with a session. */
  readonly canRepeat: boolean;
  /** Whether any replica can execute it, without a session. */
  readonly isLeaderless: boolean;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;

  deadlineMs = 0;
  earlier: Deadlined | undefined = undefined;
  later: Deadlined | undefined = undefined;

  /** The connection that has the call; `undefined` between attempts. */
  connection: CallConnection | undefined = undefined;
  requestId = 0;
  /** The session that stamps it; `undefined` for reads and without sessions. */
  session: CallSession | undefined = undefined;
  /** What bounds the writes to its shard, if that is leaderless. */
  window: CallWindow | undefined = undefined;
  settled = false;
  attempts = 0;
  redirects = 0;
  /** The address of the node that answered the last attempt with an error. */
  refusedBy: string | undefined = undefined;
  /** How many attempts reached their node after their limit. */
  lateAttempts = 0;
  /** An earlier attempt may have been executed. */
  mayHaveHappened = false;
  /** The timer of the next attempt. */
  backoff: Timer | undefined = undefined;
  /** Why the last attempt failed, and the error code for it. */
  problem = "";
  problemCode: ErrorName = "UNAVAILABLE";

  constructor(
    request: Outgoing,
    answer: Answer<unknown>,
    route: Route,
    resolve: (value: unknown) => void,
    reject: (error: Error) => void,
  ) {
    this.request = request;
    this.answer = answer;
    this.slot = route !== "any" && "slot" in route ? route.slot : -1;
    this.address = route !== "any" && "address" in route ? route.address : undefined;
    this.isLeaderless = route !== "any" && "slot" in route && route.isLeaderless === true;
    this.isWrite = REQUEST_KINDS[request.kind].retry === "withSession";
    // In a leaderless keyspace only increments differ if they happen twice.
    this.canRepeat = !this.isWrite || (this.isLeaderless && request.kind !== "increment");
    this.resolve = resolve;
    this.reject = reject;
  }

  /** Whether it changes data or the cluster, so that an attempt without an answer has an unknown outcome. */
  get isChange(): boolean {
    return this.isWrite || changesCluster(this.request);
  }
}
