import type { ShardId } from "../../protocol/ids.ts";
import type { Job } from "../time/background-work.ts";
import type { Charge } from "../time/time-budget.ts";
import type { Definition } from "./definition.ts";
import type { Document } from "./document.ts";
import type { FrozenSegment } from "./segment/segment.ts";

/** The documents of one index in one Raft group, as they were at one moment. */
export interface View {
  readonly definition: Definition;
  /** The segments in memory, from the oldest. */
  readonly frozen: readonly FrozenSegment[];
  /**
   * Runs `visit` for each segment. If the index does not fit into memory, this builds temporary segments for
   * the rest, so `visit` must keep no segment that `isTemporary`.
   */
  segments(visit: (frozen: FrozenSegment, isTemporary: boolean) => Job, isNewestFirst?: boolean): Job;
  /** Opens the document of a live row. It is valid until the next call, or the next `yield`. */
  open(key: Uint8Array, shard: ShardId): Document;
  /** Accounts for memory that the search keeps, or releases it. Throws if the node has no room. */
  hold(bytes: number): void;
  /** Like `hold`, but returns `false` if the node has no room now. */
  tryHold(bytes: number): boolean;
  /** Reports work that cannot yield. */
  readonly charge: Charge;
}
