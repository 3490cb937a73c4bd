/**
 * Follows the logs of several groups from one position each. It has one request in flight for each group, and
 * asks for the next page when the consumer has finished the last. So a slow consumer piles nothing up, here
 * or on a node.
 *
 * A page that ends with a split names the parent's smaller range. The other shards continue at the same
 * index, in the child's log.
 */

import { validateHistory } from "../../protocol/client/feed-history.ts";
import type { ChangePage, FeedPosition, KeyFilter } from "../../protocol/client/feed-messages.ts";
import { ERRORS } from "../../protocol/errors.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { hasShard, shardRange } from "../../protocol/shard-range.ts";
import type { CodedError, FeedSource } from "./feed-source.ts";
import type { TokenContent } from "./token.ts";

/** In place of an index: the group's current keys must be listed first, which gives its position. */
export const UNLISTED = 0;

export interface FeedSelection {
  /** `undefined`: the mutations of all keyspaces. */
  readonly filter: KeyFilter | undefined;
  /** The shard of all selected keys, if they have one. Other groups are not followed. */
  readonly shard: ShardId | undefined;
}

export interface Delivery {
  /** The group's place in `positions`. */
  readonly at: number;
  readonly page: ChangePage;
  /** The page begins a list of keys again, which may have been delivered in part before. */
  readonly isReset: boolean;
}

interface Stream {
  position: FeedPosition;
  cursor: Uint8Array;
  isReset: boolean;
  /** The first request does not wait, so that an invalid position is reported at once. */
  isFirst: boolean;
  lostSnapshots: number;
}

type Arrival =
  | { readonly stream: Stream; readonly page: ChangePage | undefined }
  | { readonly error: unknown };

const FIRST_PAGE = new Uint8Array(0);
/** Further pages are dropped, and requested again in their turn. */
const QUEUED_BYTES_MAX = 2 * 1024 * 1024;
/** A consumer that outlasts the lease of each snapshot would otherwise start again for ever. */
const LOST_SNAPSHOTS_MAX = 5;

export class FeedReader implements TokenContent {
  history: string;
  /** The consumer tells whether the last page had changes for it. */
  isBusy = false;
  readonly #source: FeedSource;
  readonly #selection: FeedSelection;
  readonly #streams: Stream[];
  readonly #arrivals: Arrival[] = [];
  #listing: Stream | undefined;
  #queuedBytes = 0;
  /** Its last page has ended inside a transaction, so the pages of other groups must wait. */
  #unfinished: Stream | undefined;
  #wake: (() => void) | undefined;
  #isClosed = false;

  /** `isResumed`: the consumer may have seen keys of the unlisted groups before. */
  constructor(source: FeedSource, selection: FeedSelection, start: TokenContent, isResumed: boolean) {
    this.#source = source;
    this.#selection = selection;
    this.history = start.history;
    this.#streams = start.positions
      .filter((position) => this.#isSelected(position))
      .map((position) => streamAt(position, isResumed && position.index === UNLISTED));
  }

  /** The positions before the page that is being delivered. */
  get positions(): readonly FeedPosition[] {
    return this.#streams.map(({ position }) => position);
  }

  /** Ends `pages`. The responses to requests in flight are ignored. */
  close(): void {
    this.#isClosed = true;
    this.#wake?.();
  }

  /**
   * Yields the pages of each group in order. Yields `undefined` after each page, when `positions` includes
   * it.
   */
  async *pages(): AsyncGenerator<Delivery | undefined, void> {
    this.#continue(this.#streams);
    try {
      while (!this.#isClosed) {
        const arrival = this.#takeArrival();
        if (arrival === undefined) {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
          this.#wake = undefined;
          continue;
        }
        if ("error" in arrival) throw arrival.error;
        const { stream, page } = arrival;
        if (page === undefined) void this.#fetch(stream);
        else {
          this.#queuedBytes -= page.body.length;
          this.history ||= page.history;
          this.#unfinished = page.isCut ? stream : undefined;
          yield { at: this.#streams.indexOf(stream), page, isReset: stream.isReset };
          this.#continue(this.#advance(stream, page));
          yield undefined;
        }
      }
    } finally {
      this.#isClosed = true;
    }
  }

  #takeArrival(): Arrival | undefined {
    const unfinished = this.#unfinished;
    if (unfinished === undefined) return this.#arrivals.shift();
    const at = this.#arrivals.findIndex((arrival) => "error" in arrival || arrival.stream === unfinished);
    return at < 0 ? undefined : this.#arrivals.splice(at, 1)[0];
  }

  /**
   * Requests the next pages. Groups are listed one at a time, so that no snapshot waits for the keys of all
   * others.
   */
  #continue(streams: readonly Stream[]): void {
    for (const stream of streams) if (stream.position.index !== UNLISTED) void this.#fetch(stream);
    if (this.#listing !== undefined && !streams.includes(this.#listing)) return;
    this.#listing = this.#streams.find(({ position }) => position.index === UNLISTED);
    if (this.#listing !== undefined) void this.#fetch(this.#listing);
  }

  /** Moves a stream past its page. Returns the streams that continue it. */
  #advance(stream: Stream, { next, cursor }: ChangePage): readonly Stream[] {
    const { shards, index } = stream.position;
    const isListing = index === UNLISTED;
    const own = { ...next, index: cursor === undefined ? next.index : UNLISTED };
    const streams = [stream];
    stream.position = own;
    stream.cursor = cursor ?? FIRST_PAGE;
    stream.isReset = false;
    stream.isFirst = false;
    if (next.shards.end < shards.end) {
      const child = { ...own, shards: shardRange(next.shards.end, shards.end) };
      streams.push(streamAt(isListing ? { ...child, index: UNLISTED } : child, false));
    }
    const selected = streams.filter(({ position }) => this.#isSelected(position));
    if (streams.length > 1) this.#streams.splice(this.#streams.indexOf(stream), 1, ...selected);
    return selected;
  }

  #isSelected({ shards }: FeedPosition): boolean {
    const { shard } = this.#selection;
    return shard === undefined || hasShard(shards, shard);
  }

  async #fetch(stream: Stream): Promise<void> {
    try {
      let page = await this.#request(stream);
      while (page !== undefined && this.#isOnlyProgress(stream, page)) {
        stream.position = page.next;
        this.isBusy = false;
        page = await this.#request(stream);
      }
      // A page of a list is kept, because its snapshot may end before its turn.
      const mayDrop =
        this.#queuedBytes >= QUEUED_BYTES_MAX && stream !== this.#listing && stream !== this.#unfinished;
      if (mayDrop && page?.body.length !== 0) page = undefined;
      this.#queuedBytes += page?.body.length ?? 0;
      this.#arrivals.push({ stream, page });
    } catch (error) {
      this.#arrivals.push({ error });
    }
    this.#wake?.();
  }

  /**
   * Thousands of idle watchers must not resume their consumers for nothing. A consumer that does not wait
   * stops the requests.
   */
  #isOnlyProgress(stream: Stream, { body, next }: ChangePage): boolean {
    const isWaiting =
      this.#wake !== undefined && this.#arrivals.length === 0 && this.#unfinished === undefined;
    const isPlain =
      !stream.isFirst && stream !== this.#listing && next.shards.end === stream.position.shards.end;
    return !this.#source.wantsProgress && isWaiting && isPlain && body.length === 0;
  }

  /** `undefined`: the reader was closed. */
  async #request(stream: Stream): Promise<ChangePage | undefined> {
    for (let failures = 1; !this.#isClosed; failures++) {
      try {
        return await (stream.position.index === UNLISTED ? this.#list(stream) : this.#changes(stream));
      } catch (thrown) {
        const error = thrown as CodedError;
        if (error.code === "SNAPSHOT_GONE" && ++stream.lostSnapshots < LOST_SNAPSHOTS_MAX) {
          stream.cursor = FIRST_PAGE;
          stream.isReset = true;
        } else if (!ERRORS[error.code]?.retryable) throw error;
        else if (!(await this.#source.backOff(error, failures))) this.close();
      }
    }
    return undefined;
  }

  async #list({ position, cursor }: Stream): Promise<ChangePage> {
    const { filter, shard = position.shards.first } = this.#selection;
    const page = await this.#source.start({ kind: "watchStart", shard, ...filter!, cursor });
    const error = validateHistory(this.history, page.history);
    if (error === undefined) return page;
    throw this.#source.errorOf(error.error, error.message);
  }

  #changes({ position, isFirst }: Stream): Promise<ChangePage> {
    const { filter } = this.#selection;
    return this.#source.changes(
      {
        kind: "changes",
        history: this.history,
        from: position,
        filters: filter && [filter],
        waitMs: isFirst ? 0 : this.#source.waitMs,
        isFallback: false,
      },
      this.isBusy,
    );
  }
}

function streamAt(position: FeedPosition, isReset: boolean): Stream {
  return { position, cursor: FIRST_PAGE, isReset, isFirst: true, lostSnapshots: 0 };
}
