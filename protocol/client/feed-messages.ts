/**
 * The messages of the change feed. `docs/internals/decisions/writes.md#the-change-feed` explains the design.
 */

import type { ShardId } from "../ids.ts";
import type { KeyType } from "../key-types.ts";
import type { ShardRange } from "../shard-range.ts";
import type { InKeyspace } from "./data-messages.ts";

/** Selects one key, or all keys that begin with `key`. */
export interface KeyFilter {
  readonly key: Uint8Array;
  readonly isPrefix: boolean;
}

/** A position in the log of the group that had exactly `shards` at that time. */
export interface FeedPosition {
  readonly shards: ShardRange;
  /** The next entry to read. */
  readonly index: number;
  /** How many mutations of that entry were read already. */
  readonly offset: number;
}

/** A linearizable read of the current position of the group of `shard`. */
export interface WatchStart extends InKeyspace, KeyFilter {
  readonly kind: "watchStart";
  readonly shard: ShardId;
  /**
   * Also lists the group's keys at that position, as events. Empty for the first page, and then the `cursor`
   * of the last one.
   */
  readonly cursor: Uint8Array | undefined;
}

/**
 * Reads the changes after a position. The group's leader responds as soon as there are some, and after
 * `waitMs` at the latest.
 */
export interface Changes extends InKeyspace {
  readonly kind: "changes";
  /** The `history` of the page that the position came from; empty: unchecked. */
  readonly history: string;
  readonly from: FeedPosition;
  /** `undefined`: the mutations of all keyspaces instead of events, for a backup. */
  readonly filters: readonly KeyFilter[] | undefined;
  readonly waitMs: number;
  /** Any replica may respond. A leader that has compacted the position sends this to the others. */
  readonly isFallback: boolean;
}

export interface ChangePage {
  readonly kind: "changes";
  /** Names the cluster and its epoch. Positions of different histories are unrelated. */
  readonly history: string;
  /**
   * The position after the page. If its range is narrower than the requested one, the other shards continue
   * in a new group.
   */
  readonly next: FeedPosition;
  /**
   * All changes with a log time up to this one lie before `next`. For a part of a transaction across groups,
   * that of its commit counts.
   */
  readonly completeMs: number;
  /** The page ends inside a transaction that is too large for one page. */
  readonly isCut: boolean;
  /** Set if the list of keys continues. */
  readonly cursor: Uint8Array | undefined;
  /** Encoded `Change`s, or `LoggedRecord`s for a request without filters. */
  readonly body: Uint8Array;
}

export const KEY_CHANGE_KINDS = ["put", "update", "deadline", "delete", "expire"] as const;

export type Change = KeyChange | Flush;

interface ChangeAt {
  /** The position after the change; 0 and 0 for a listed key. */
  readonly index: number;
  readonly offset: number;
  readonly revision: number;
}

export interface KeyChange extends ChangeAt {
  readonly kind: (typeof KEY_CHANGE_KINDS)[number];
  readonly key: Uint8Array;
  /** The name of Redis' keyspace event; empty for none. */
  readonly operation: string;
  /** Only for `put` and `update`. */
  readonly type: KeyType | undefined;
  /** Only for `put`. */
  readonly value: Uint8Array | undefined;
  /** 0: the key has none from now on. `undefined`: the change does not set it. */
  readonly deadline: number | undefined;
}

/** All keys of the keyspace in `shards` were deleted. */
export interface Flush extends ChangeAt {
  readonly kind: "flush";
  readonly shards: ShardRange;
}
