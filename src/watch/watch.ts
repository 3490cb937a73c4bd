/**
 * A watch of a key or a prefix, for the client library and the HTTP API. It finds the positions to start
 * from, lets `feed-reader.ts` follow them, and turns the pages into events with tokens.
 */
import { decodeChanges } from "../../protocol/client/feed-codec.ts";
import type { Change, FeedPosition, KeyFilter } from "../../protocol/client/feed-messages.ts";
import { filterMatches, slotOfFilter } from "../../protocol/client/key-filter.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { SLOTS } from "../../protocol/limits.ts";
import { hasShard, type ShardRange, shardRange } from "../../protocol/shard-range.ts";
import { shardOfSlot } from "../../protocol/slots.ts";
import { shorten } from "../lib/printable-text.ts";
import { type Delivery, FeedReader, UNLISTED } from "./feed-reader.ts";
import type { FeedSource } from "./feed-source.ts";
import { decodeToken, encodeToken, type TokenContent, tokenMaker } from "./token.ts";
import { type SlotRange, WatchEvent } from "./watch-event.ts";

export interface WatchRequest {
  readonly filter: KeyFilter;
  readonly after: string | undefined;
  readonly initial: boolean;
}

const NO_EVENTS: readonly WatchEvent[] = [];

export class Watch {
  readonly #source: FeedSource;
  readonly #request: WatchRequest;
  readonly #shard: ShardId | undefined;
  readonly #reader: FeedReader;

  /** Resolves when the start is fixed, so that the watch will see every later write. */
  static async open(source: FeedSource, request: WatchRequest): Promise<Watch> {
    const { filter, after, initial } = request;
    const slot = source.keyspaceSlot ?? slotOfFilter(filter);
    const shard = slot === undefined ? undefined : shardOfSlot(slot, shardCountOf(source));
    const resumed = after === undefined ? undefined : parseToken(source, after, shard);
    const { history, positions } = await currentPositions(source, filter, shard);
    if (resumed?.history === history && isAhead(resumed.positions, positions)) {
      const message = "the token is ahead of the cluster, whose data may have been replaced by an older copy";
      throw source.errorOf("COMPACTED", `${message}; watch again with the current keys`);
    }
    const start = initial ? positions.map((position) => ({ ...position, index: UNLISTED })) : positions;
    return new Watch(source, request, shard, resumed ?? { history, positions: start });
  }

  private constructor(
    source: FeedSource,
    request: WatchRequest,
    shard: ShardId | undefined,
    start: TokenContent,
  ) {
    this.#source = source;
    this.#request = request;
    this.#shard = shard;
    this.#reader = new FeedReader(
      source,
      { filter: request.filter, shard },
      start,
      request.after !== undefined,
    );
  }

  /** The position before the page that is being delivered. */
  get token(): string {
    return encodeToken(this.#reader);
  }

  close(): void {
    this.#reader.close();
  }

  /** The events in pages. An empty page says that `token` may have advanced. */
  async *pages(): AsyncGenerator<readonly WatchEvent[], void> {
    const reader = this.#reader;
    let owesReady = this.#request.initial;
    for await (const delivery of reader.pages()) {
      if (delivery !== undefined) {
        const events = this.#eventsOf(delivery);
        reader.isBusy = events.length > 0;
        if (reader.isBusy) yield events;
      } else if (owesReady && reader.positions.every(({ index }) => index !== UNLISTED)) {
        owesReady = false;
        yield [new WatchEvent({ kind: "ready", revision: 0 }, this.token, false)];
      } else yield NO_EVENTS;
    }
  }

  #eventsOf({ at, page, isReset }: Delivery): readonly WatchEvent[] {
    if (page.body.length === 0 && !isReset) return NO_EVENTS;
    const { shards } = this.#reader.positions[at]!;
    const tokenAt = tokenMaker(this.#reader, at);
    const changes = decodeChanges(page.body).filter((change) => this.#selects(change));
    const events = changes.map((change, i) => {
      const { index, offset, revision } = change;
      const following = changes[i + 1];
      const more = index !== UNLISTED && (following ? following.revision === revision : page.isCut);
      const content =
        change.kind === "flush"
          ? { kind: change.kind, revision, slots: this.#slotsOf(change.shards) }
          : change;
      return new WatchEvent(content, tokenAt(index, offset), more);
    });
    if (!isReset) return events;
    const reset = { kind: "reset", revision: 0, slots: this.#slotsOf(shards) } as const;
    return [new WatchEvent(reset, this.token, false), ...events];
  }

  #selects(change: Change): boolean {
    if (change.kind !== "flush") return filterMatches(this.#request.filter, change.key);
    return this.#shard === undefined || hasShard(change.shards, this.#shard);
  }

  /** `slotOf` does not apply to the keys of a colocated keyspace, so they count as having any slot. */
  #slotsOf({ first, end }: ShardRange): SlotRange {
    if (this.#source.keyspaceSlot !== undefined) return { first: 0, last: SLOTS - 1 };
    const slotsPerShard = SLOTS / shardCountOf(this.#source);
    return { first: first * slotsPerShard, last: end * slotsPerShard - 1 };
  }
}

function shardCountOf({ groups }: FeedSource): number {
  return groups.at(-1)!.end;
}

function parseToken(source: FeedSource, token: string, shard: ShardId | undefined): TokenContent {
  const content = decodeToken(token);
  if (content === undefined)
    throw source.errorOf("BAD_REQUEST", `"${shorten(token)}" is not the token of a watch, or not all of it`);
  const covered = shardRange(content.positions[0]!.shards.first, content.positions.at(-1)!.shards.end);
  const coversAll = covered.first === 0 && covered.end === shardCountOf(source);
  if (shard === undefined ? coversAll : hasShard(covered, shard)) return content;
  throw source.errorOf("BAD_REQUEST", "the token belongs to a watch of other keys, or to another cluster");
}

function isAhead(positions: readonly FeedPosition[], current: readonly FeedPosition[]): boolean {
  return current.some(({ shards, index }) =>
    positions.some((position) => hasShard(position.shards, shards.first) && position.index > index),
  );
}

/** Where the log of each group continues now, or that of the group of the shard `only`. */
export async function currentPositions(
  source: FeedSource,
  filter: KeyFilter,
  only: ShardId | undefined,
): Promise<TokenContent> {
  let history = "";
  const positionsOf = async ({ first, end }: ShardRange): Promise<FeedPosition[]> => {
    const positions: FeedPosition[] = [];
    // The range may have split since the source learned of it.
    for (let shard = first; shard < end; shard = positions.at(-1)!.shards.end) {
      const page = await source.start({ kind: "watchStart", shard, ...filter, cursor: undefined });
      history = page.history;
      positions.push(page.next);
    }
    return positions;
  };
  const ranges = only === undefined ? source.groups : [shardRange(only)];
  const positions = (await Promise.all(ranges.map(positionsOf))).flat();
  return { history, positions };
}
