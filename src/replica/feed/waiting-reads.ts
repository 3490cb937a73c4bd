import type { Changes, FeedPosition } from "../../../protocol/client/feed-messages.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { Term } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { Replica } from "../replica.ts";
import { FilterIndex, type IndexedFilter } from "./filter-index.ts";

/** A request for changes that has no response yet. */
export interface FeedRead {
  readonly request: Changes;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly replica: Replica;
  /** The log has no change for the request before this position. */
  from: FeedPosition;
  /** 0 once the request must get its response, with or without changes. */
  waitMs: number;
}

/**
 * The requests that wait for the next change in one group, while this node leads it. They share one deadline,
 * so a client gets the same position for all of its idle watchers, and can merge their next requests.
 */
export class WaitingReads {
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly #replica: Replica;
  readonly #term: Term;
  readonly #end: number;
  readonly #resume: (read: FeedRead) => void;
  readonly #index = new FilterIndex<FeedRead>();
  readonly #reads = new Map<FeedRead, readonly IndexedFilter<FeedRead>[]>();
  /** The reads of all mutations. */
  readonly #unfiltered = new Set<FeedRead>();

  /** `resume` is called with each read that stops waiting. */
  constructor(replica: Replica, resume: (read: FeedRead) => void) {
    this.#replica = replica;
    this.#term = replica.term;
    this.#end = replica.shards.end;
    this.#resume = resume;
  }

  /**
   * Whether `applying` has seen all that the reads must learn. A split has no mutations, and a follower may
   * skip entries by a snapshot.
   */
  get isIntact(): boolean {
    const { isLeader, term, shards } = this.#replica;
    return isLeader && term === this.#term && shards.end === this.#end;
  }

  /** The read must have seen all applied entries. */
  add(read: FeedRead, nowMs: number): void {
    const { filters, keyspace } = read.request;
    if (filters === undefined) this.#unfiltered.add(read);
    this.#reads.set(read, filters?.map((filter) => this.#index.add(keyspace, filter, read)) ?? []);
    this.deadlineMs = Math.min(this.deadlineMs, nowMs + read.waitMs);
  }

  /** Resumes the reads that a record of the entry in application concerns. */
  applying(mutations: readonly Mutation[]): void {
    if (this.#reads.size === 0) return;
    if (this.#unfiltered.size > 0) for (const read of this.#unfiltered) this.#wake(read);
    let isCleared = false;
    for (const mutation of mutations) {
      if (isKeyMutation(mutation)) this.#index.match(mutation.keyspace, mutation.key, this.#wake);
      else isCleared ||= mutation.kind === "clear";
    }
    if (isCleared) for (const read of this.#reads.keys()) this.#wake(read);
  }

  /** Resumes all reads for their response. The object must not be used afterwards. */
  release(): void {
    for (const read of this.#reads.keys()) {
      read.waitMs = 0;
      this.#skipApplied(read);
      this.#resume(read);
    }
  }

  readonly #wake = (read: FeedRead): void => {
    for (const indexed of this.#reads.get(read)!) this.#index.delete(indexed);
    this.#reads.delete(read);
    this.#unfiltered.delete(read);
    this.#skipApplied(read);
    this.#resume(read);
  };

  #skipApplied(read: FeedRead): void {
    const index = this.#replica.appliedIndex + 1;
    if (index > read.from.index && this.isIntact) read.from = { shards: read.from.shards, index, offset: 0 };
  }
}
