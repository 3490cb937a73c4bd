/**
 * The request with which a node searches a Raft group for a Redis client. `src/search/results.ts` has its
 * response.
 */
import { type ShardId, shardId } from "../ids.ts";
import {
  BOOL,
  BYTES,
  CONSISTENCY,
  type Item,
  KEY,
  KEYSPACE,
  listOf,
  orNil,
  SHARD,
  TEXT,
  UINT,
} from "./body-items.ts";
import type { Consistency, InKeyspace } from "./data-messages.ts";
import { arrayBody, type Body } from "./declare-request.ts";
import { INDEX_PREFIXES_MAX } from "./search-indexes.ts";

/**
 * Starts or continues a search of the shards from `shard` up to `shardEnd` (excluded). The leader keeps a
 * search open between requests, so that all parts of its results are of one moment.
 */
export interface Search extends InKeyspace {
  readonly kind: "search";
  readonly shard: ShardId;
  readonly shardEnd: ShardId;
  /** The id of the index, and its prefixes, which the user must be allowed to read. */
  readonly index: string;
  readonly prefixes: readonly Uint8Array[];
  /** Identifies the search. */
  readonly token: string;
  /** Counts the requests of the search. Only request 0 has the `task`. */
  readonly sequence: number;
  readonly task: Uint8Array;
  /** The rank of the first hit to return, and the most hits. */
  readonly from: number;
  readonly count: number;
  /**
   * Whether the hits come with their fields. The leader closes the search when it has returned all of those,
   * and at once if `count` is 0.
   */
  readonly withContent: boolean;
  readonly consistency: Consistency;
}

const SHARD_END: Item<ShardId> = {
  encode: (writer, end) => writer.uint(end - 1),
  decode: (reader) => shardId(SHARD.decode(reader) + 1),
};

export const SEARCH_BODY: Pick<Body<Search>, "encode" | "decode"> = arrayBody("search", {
  shard: SHARD,
  shardEnd: SHARD_END,
  index: TEXT,
  prefixes: listOf(KEY, INDEX_PREFIXES_MAX, "prefixes"),
  token: TEXT,
  sequence: UINT,
  task: BYTES,
  from: UINT,
  count: UINT,
  withContent: BOOL,
  consistency: CONSISTENCY,
  keyspace: orNil(KEYSPACE),
});
