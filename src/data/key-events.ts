/** What replicas report about their keys, for keyspace notifications and client-side caching. */
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { EventName } from "./events.ts";

export interface KeyEvent {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
  /** An `EventName`, or an event that only a newer version knows. */
  readonly name: string;
  /** 0: the event has no place in a log, and only one node reports it. */
  readonly revision: number;
  /** Whether this node caused the event. That is true on one node at most. */
  readonly isOwn: boolean;
}

/** All keys of the keyspace in the shard were deleted. */
export const FLUSH_EVENT = "flushdb";

export const EXPIRED = "expired";
export const EVICTED = "evicted";

/** The consumer of keyspace events. */
export interface KeyObserver {
  /** Whether a client of any node needs events. */
  readonly isWatching: boolean;
  /** The event `new` costs a read for each write. */
  readonly wantsNewKeys: boolean;
  expiredKeys: number;
  evictedKeys: number;
  /** A replica of `shards` has advanced from one revision to another, with these events. */
  applied(shards: ShardRange, from: number, to: number, events: readonly KeyEvent[]): void;
  /** Reports an event that no log holds. The key is borrowed. */
  happened(keyspace: KeyspaceId | undefined, key: Uint8Array, name: EventName): void;
}

/** How far a replica has applied the log of its group. */
export interface GroupProgress {
  readonly shards: ShardRange;
  readonly revision: number;
  /**
   * The revision covers everything that was committed this long ago. Only a leader knows that; on other
   * replicas it is infinite.
   */
  readonly ageMs: number;
}
