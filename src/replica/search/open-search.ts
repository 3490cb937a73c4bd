import type { Search as SearchRequest } from "../../../protocol/client/search-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { DataError } from "../../data/errors.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import type { PartialGroup } from "../../search/aggregate/groups.ts";
import { DOCUMENT_US, InvalidDocument } from "../../search/document.ts";
import type { Hit } from "../../search/hits.ts";
import { PART_BYTES, ResultsWriter } from "../../search/results.ts";
import { Search } from "../../search/search.ts";
import type { DecodedTask } from "../../search/tasks.ts";
import { BLOCKED, type Job } from "../../time/background-work.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import type { ReadTime } from "../read/read-transaction.ts";
import { IndexView } from "./index-view.ts";
import type { NodeIndexes, Part } from "./node-indexes.ts";
import { type SearchMemory, WAITS_FOR_MEMORY } from "./search-memory.ts";

/** A request is answered after this long, even without rows, so that it never reaches its timeout. */
const REQUEST_MS_MAX = 500;
const NEEDS_LOG_TIME = -3;
const FIELD_US = 0.1;

/**
 * `unfinished`: the request must run again later. `needsLogTime`: the same, after an entry has advanced the
 * log time.
 */
export type Progress =
  | "unfinished"
  | "needsLogTime"
  | { readonly part: Uint8Array; readonly isOver: boolean };

/** A search on a leader, from its first request to its last. */
export class OpenSearch {
  readonly part: Part;
  readonly generation: number;
  view: IndexView | undefined;
  /**
   * The only request that the search may serve. Each is answered once, because its hits may then be freed.
   */
  sequence = 0;
  /** When the latest request arrived. */
  askedMs: number;
  #isAsked = true;
  readonly #startedMs: number;
  readonly #indexes: NodeIndexes;
  readonly #time: TimeBudget;
  readonly #memory: SearchMemory;
  readonly #random: Random;
  readonly #task: DecodedTask;
  /** Unset once the search has found all hits. */
  #job: Job | undefined;
  #search: Search | undefined;
  #results = new ResultsWriter();
  #heldResultBytes = 0;

  constructor(
    deps: {
      readonly indexes: NodeIndexes;
      readonly time: TimeBudget;
      readonly memory: SearchMemory;
      readonly random: Random;
    },
    part: Part,
    task: DecodedTask,
    request: SearchRequest,
    { checksClockExpiry, clockMs }: Readonly<ReadTime>,
    nowMs: number,
  ) {
    this.#indexes = deps.indexes;
    this.#time = deps.time;
    this.#memory = deps.memory;
    this.#random = deps.random;
    this.part = part;
    this.generation = part.generation;
    this.askedMs = this.#startedMs = nowMs;
    this.#task = task;
    this.#job = this.#run(request, checksClockExpiry ? clockMs : 0);
  }

  /** Works on a request for one share of the turn. */
  serve(request: SearchRequest, nowMs: number): Progress {
    if (!this.#isAsked) [this.#isAsked, this.askedMs] = [true, nowMs];
    const time = this.#time;
    const endMs = time.countedMs(WORK.reads) + time.shareMs;
    for (;;) {
      if (this.#isDone(request)) return this.#respond(request, true);
      const cost = this.#results.bytes < PART_BYTES ? this.#step(request) : WAITS_FOR_MEMORY;
      if (cost === NEEDS_LOG_TIME) return "needsLogTime";
      if (cost === WAITS_FOR_MEMORY) return this.#respond(request, false);
      const isBlocked = cost === BLOCKED || this.part.index.documents.mustYield;
      if (isBlocked) time.exhaust(WORK.reads);
      else time.charge(cost);
      if (isBlocked || time.countedMs(WORK.reads) >= endMs) break;
    }
    this.view?.preserve();
    return nowMs < this.askedMs + REQUEST_MS_MAX ? "unfinished" : this.#respond(request, false);
  }

  close(): void {
    this.view?.release();
    this.#memory.release();
  }

  /** Keys with a deadline up to `arrivedMs` must not be found, although the log time may lag behind it. */
  *#run({ shard, shardEnd }: SearchRequest, arrivedMs: number): Job {
    const { part } = this;
    const { index, replica } = part;
    yield* this.#indexes.catchUp(part);
    while (
      replica.logTimeMs < arrivedMs &&
      (!index.isComplete || index.segments.some(({ firstDeadline }) => firstDeadline <= arrivedMs))
    ) {
      yield NEEDS_LOG_TIME;
      yield* this.#indexes.catchUp(part);
    }
    const shards = shardRange(shard, shardEnd);
    this.view = new IndexView(index, shards, replica.logTimeMs, this.#indexes.settings, this.#memory);
    this.#search = new Search(this.#task, this.view, { send: this.#send, random: this.#random });
    yield* this.#search.run();
  }

  #nextHit({ from, count }: SearchRequest): Hit | undefined {
    const { count: written } = this.#results;
    return written < count ? this.#search?.hits[from + written - this.#search.skipped] : undefined;
  }

  #isDone(request: SearchRequest): boolean {
    return this.#job === undefined && this.#nextHit(request) === undefined;
  }

  #step(request: SearchRequest): number {
    const hit = this.#nextHit(request);
    const task = this.#task;
    const hasContent = request.withContent && (task.outputsAll || task.outputs.length > 0);
    try {
      if (hit === undefined) {
        const { done, value } = this.#job!.next();
        if (done) this.#job = undefined;
        return value ?? 0;
      }
      this.#results.add(
        hit,
        task,
        hasContent ? this.view!.open(bytesOfName(hit.key), hit.shard) : undefined,
        this.#indexes.settings,
        this.#wrote,
      );
    } catch (error) {
      throw error instanceof InvalidDocument ? new DataError("TOO_LARGE", error.message) : error;
    }
    return hasContent ? DOCUMENT_US : FIELD_US;
  }

  readonly #send = (partial: PartialGroup): void => {
    this.#results.addPartial(partial);
    this.#wrote(this.#results.bytes);
  };

  readonly #wrote = (bytes: number): void => {
    this.#memory.hold(bytes - this.#heldResultBytes);
    this.#heldResultBytes = bytes;
    this.#time.charge(FIELD_US);
  };

  #respond(request: SearchRequest, isDone: boolean): Progress {
    const { count } = this.#results;
    [this.#isAsked, this.sequence] = [false, this.sequence + 1];
    // Without a count, the content of a hit is read only once.
    if (this.#task.count === undefined && request.withContent) this.#search?.skipTo(request.from + count);
    const figures = this.#task.kind === "info" ? this.#indexes.figuresOf(this.part) : undefined;
    const part = this.#results.finish({
      state: isDone ? "done" : "more",
      startedMs: this.#startedMs,
      total: this.#search?.total ?? 0,
      figures,
      failure: isDone ? this.#search?.failure : undefined,
    });
    const isOver = isDone && request.withContent;
    if (!isOver) {
      this.view?.preserve();
      this.#results = new ResultsWriter();
      this.#memory.hold(-this.#heldResultBytes);
      this.#heldResultBytes = 0;
    }
    return { part, isOver };
  }
}
