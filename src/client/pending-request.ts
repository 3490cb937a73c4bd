import { coordinated } from "../../protocol/client/coordinated.ts";
import { changesCluster, REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import type { TransactionRequest } from "../../protocol/client/transaction-messages.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import { type Batch, type ClientRequest, type ClientResponse, NO_SESSION } from "../../protocol/messages.ts";
import type { Timer } from "../env/env.ts";
import type { Deadlined } from "./deadlines.ts";

/** The expected kind of response, and what the caller receives from it. */
export interface Answer<T> {
  readonly kind: ClientResponse["kind"];
  pick(response: ClientResponse): T;
}

/**
 * A request whose stamp can be set. The session stamps it in place, since a copy of each write would be slow.
 */
export type Outgoing<R extends ClientRequest = ClientRequest> = { -readonly [Field in keyof R]: R[Field] };

/**
 * The node for a request. `slot`: the leader of the slot's shard, or with `isLeaderless` any of its replicas;
 * `address`: only this node; `any`: any node. A request with a `span` is atomic, and goes to the coordinator
 * if its keys belong to several groups.
 */
export type Route =
  | { readonly slot: number; readonly isLeaderless?: boolean; readonly span?: SlotSpan }
  | { readonly address: string }
  | "any";

/**
 * The lowest and the highest slot of a request's keys. A group that holds both holds all slots between them.
 */
export type SlotSpan = readonly [lowest: number, highest: number];

/** A `NodeConnection`, as seen from a request that it carries. */
interface RequestConnection {
  readonly address: string;
  has(pending: PendingClientRequest): boolean;
  forget(pending: PendingClientRequest): void;
}

/** A `WriteWindow`, as seen from a request that it has admitted. */
interface RequestWindow {
  finished(pending: PendingClientRequest): void;
}

/** A `ShardSession`, as seen from a request that it has admitted. */
export interface RequestSession extends RequestWindow {
  expired(session: number): void;
  blocked(pending: PendingClientRequest): void;
}

/** The first slot of the coordinator's shard. */
const COORDINATOR_SLOT = 0;

/**
 * A request in flight, with its promise and the state of its attempts. All parts of the client share this
 * object.
 */
export class PendingClientRequest implements Deadlined {
  request: Outgoing;
  readonly answer: Answer<unknown>;
  /** -1: the request does not belong to a slot. */
  slot: number;
  /** Set while the request may still be rerouted to the coordinator. */
  span: SlotSpan | undefined;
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
  /** By how much the deadline has been extended. */
  overdueMs = 0;
  earlier: Deadlined | undefined = undefined;
  later: Deadlined | undefined = undefined;

  /** The connection that has the request; `undefined` between attempts. */
  connection: RequestConnection | undefined = undefined;
  requestId = 0;
  /** The session that stamps it; `undefined` for reads and without sessions. */
  session: RequestSession | undefined = undefined;
  /** What bounds the writes to its shard, if that is leaderless. */
  window: RequestWindow | undefined = undefined;
  settled = false;
  attempts = 0;
  redirects = 0;
  /** The address of the node that answered the last attempt with an error. */
  refusedBy: string | undefined = undefined;
  /** How many attempts reached their node after their limit. */
  lateAttempts = 0;
  /** The address of each attempt that was sent, and then abandoned because its node was silent. */
  silentNodes: string[] | undefined;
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
    this.span = route !== "any" && "slot" in route ? route.span : undefined;
    this.address = route !== "any" && "address" in route ? route.address : undefined;
    this.isLeaderless = route !== "any" && "slot" in route && route.isLeaderless === true;
    this.isWrite = REQUEST_KINDS[request.kind].retry === "withSession";
    // In a leaderless keyspace only increments differ if they happen twice.
    this.canRepeat = !this.isWrite || (this.isLeaderless && request.kind !== "increment");
    this.resolve = resolve;
    this.reject = reject;
  }

  /**
   * Makes this a new request, without a stamp, for the coordinator. No earlier attempt may have been
   * executed, or be executed later.
   */
  reroute(): void {
    this.session?.finished(this);
    this.request = coordinated({ ...(this.request as Batch | TransactionRequest), stamp: NO_SESSION });
    this.slot = COORDINATOR_SLOT;
    this.span = undefined;
    this.session = undefined;
    this.mayHaveHappened = false;
    this.attempts = 0;
    this.redirects = 0;
    this.problem = "";
    this.problemCode = "UNAVAILABLE";
  }

  /** Whether it changes data or the cluster, so that an attempt without an answer has an unknown outcome. */
  get isChange(): boolean {
    return this.isWrite || changesCluster(this.request);
  }
}
