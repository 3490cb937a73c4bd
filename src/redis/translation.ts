/**
 * A command as native requests. A connection sends them to any shards or to a leaderless keyspace. In MULTI,
 * a pipeline or a script, the same requests execute on the transaction.
 */
import type { Count, KeyPlace } from "../../protocol/client/count-messages.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { DataRead, DataWrite } from "../data/requests.ts";
import type { Work } from "../data/work-meter.ts";
import type { Clock, Random } from "../env/env.ts";
import type { Arguments } from "./arguments.ts";
import type { ListItems, Reply } from "./reply.ts";
import type { Shape } from "./reply-shapes.ts";
import type { ScanCursors } from "./scan/scan-cursors.ts";

/** Throws `CommandError` for invalid arguments. */
export type Translate = (args: Arguments, scope: Scope) => Translation;
/** One request, several, or none. */
export type Translation = SingleRequest | RequestSeries | WriteReply;
export type NativeRequest = DataRead | DataWrite | Count;
export type WriteReply = (reply: Reply) => void;

export interface SingleRequest {
  readonly request: NativeRequest;
  readonly shape: Shape;
}

/**
 * Ends when no request is in flight and `next` has none, or at the first error. Atomic only in a transaction.
 */
export interface RequestSeries {
  /** `undefined`: there is nothing to send before the next response. */
  next(): NativeRequest | undefined;
  /**
   * Takes the borrowed response to the request with this index, never an error. Returns the bytes that it
   * adds to the reply.
   */
  collect(index: number, response: ClientResponse): number;
  /** Valid after the last response. A connection writes a long list in steps. */
  readonly reply: ListItems | WriteReply;
  /** A key of another type is no error: `collect` is not called for it. */
  readonly skipsCollections?: true;
  /** For a series of writes: whether no key occurs twice, so that the writes may be applied in any order. */
  readonly hasDistinctKeys?: () => boolean;
  /** Ends the error message for a reply that is too large. */
  readonly advice?: string;
}

/** The node, and the shards of the current database. */
export interface Scope {
  readonly node: {
    readonly clock: Pick<Clock, "wallMs">;
    readonly random: Random;
    readonly cursors: ScanCursors;
  };
  /** The meter of the node that runs the translation. */
  readonly work: Work;
  /** In ascending order. */
  shards(): readonly ShardId[];
  /**
   * The shards that SCAN, KEYS and DBSIZE cover. A cluster client asks every node, so it gets those that this
   * node leads.
   */
  listedShards(): readonly ShardId[];
  /** Whether one scan of all shards covers exactly the listed ones, and saves a round trip for each. */
  prefersMergedScans(): boolean;
  /**
   * The listed shards, in ranges within one group each, if their leaders can count keys. A transaction
   * has `count` instead.
   */
  listedRanges?(): readonly ShardRange[] | undefined;
  /** See `Transaction.count`. */
  count?(shard: ShardId): number | undefined;
  /** See `Transaction.randomPlace`. A connection asks the leaders with `count` instead. */
  randomPlace?(random: Random): KeyPlace | undefined;
  shardOf(key: Uint8Array): ShardId;
}

/** One independent request for each item. */
export function fanOut<Item>(
  items: readonly Item[],
  requestFor: (item: Item) => NativeRequest,
  reply: RequestSeries["reply"],
  collect: RequestSeries["collect"] = () => 0,
): RequestSeries {
  let sent = 0;
  return { next: () => (sent < items.length ? requestFor(items[sent++]!) : undefined), collect, reply };
}

export const writeOk: WriteReply = (reply) => reply.simple("OK");
