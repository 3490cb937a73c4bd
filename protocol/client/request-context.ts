/**
 * What a request carries besides its body. `request-codec.ts` turns these fields into the flags of a frame,
 * and into the items that follow its body.
 *
 * The fields are part of the request object, so an ordinary request needs no second object. Assign a field
 * only if no other code shares the request. Otherwise copy the request, as in `{ ...request, caller }`.
 */
import type { GroupId, NodeId, Term } from "../ids.ts";

export interface RequestContext {
  /**
   * The user on whose behalf the request runs. The client's node sets it, and forwards it. A request without
   * a caller was issued by a node itself.
   */
  caller?: Caller | undefined;
  /** Sends the request to the coordinator (`coordinated.ts`). */
  readonly isCoordinated?: boolean;
  /** After CLIENT NO-TOUCH ON, the keys read do not count as used for eviction. */
  readonly isNoTouch?: boolean;
  /**
   * A busy leader may return this call or query with `LEADER_BUSY` after a short wait, because its sender has
   * a backlog for it.
   *
   * The leader returns a write without consulting its session. So the sender must clear this field before it
   * repeats a write whose outcome is unknown.
   */
  mayReturn?: boolean;

  /** The highest clock value that the sender has seen, or 0 for none (`causal-clock.ts`). */
  clock?: number | undefined;
  /** The highest timestamp that this attempt of a write may get. It is sent only together with `clock`. */
  timestampLimit?: number | undefined;

  /** A stale read first waits briefly for the entries that its replica has received. */
  catchesUp?: boolean;
  /** Shared by the requests of one read. It is never encoded. */
  series?: ReadSeries | undefined;
  /** Only for `RequestHandler.answerAtOnce`: the sender, if it can wait for a probe and then ask again. */
  waiter?: ProbeWaiter | undefined;
  /** The mark to send with this attempt of a read (`read-mark.ts`). There is none without `ownTerm`. */
  ownGroup?: number;
  ownTerm?: number | undefined;
  /** The mark that was received, and the peer that has sent it. */
  sender?: NodeId;
  senderGroup?: number;
  senderTerm?: number;
}

export interface Caller {
  readonly user: string;
  /** Whether the request comes from a Redis command whose permissions have already been checked. */
  readonly isCommand: boolean;
  /** `host:port` of the client. Only the node to which the client is connected knows this address. */
  readonly client?: string;
}

/**
 * The state that the requests of one read share, such as the pages of a SCAN, so that a leader confirms only
 * the first (`docs/internals/decisions/reads.md#read-confirmations`).
 */
export interface ReadSeries {
  /** The group whose leader on this node has confirmed the series, if any, and that leader's term. */
  group: GroupId | undefined;
  term: Term;
}

export interface ProbeListener {
  /** A probe has confirmed the leader of `group` in `term`, or has failed if `group` is `undefined`. */
  probed(group: GroupId | undefined, term: Term): void;
}

export interface ProbeWaiter extends ProbeListener {
  /** Called by a leader that lacks only a confirmation. If the result is `true`, `probed` follows. */
  beginWait(): boolean;
  /** The duration of the latest wait, for the statistics. */
  readonly waitedMs: number;
}
