import type { SearchIndex } from "../../../../protocol/client/search-indexes.ts";
import type { Search } from "../../../../protocol/client/search-messages.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import type { ShardRange } from "../../../../protocol/shard-range.ts";
import { CommandError, errorText } from "../../../redis/errors.ts";
import type { PartialGroup } from "../../../search/aggregate/groups.ts";
import { bytesOfValue } from "../../../search/aggregate/values.ts";
import { definitionOf } from "../../../search/definition.ts";
import { isLabelIndex } from "../../../search/label-index.ts";
import {
  decodePart,
  type IndexFigures,
  PART_BYTES,
  type Part,
  type ResultRow,
  type Results,
} from "../../../search/results.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import type { ReplyMemory } from "./reply-memory.ts";

/** The memory of a `ResultRow`, besides its bytes. */
const ROW_BYTES = 256;
/** After a response without rows, which may mean that the leader waits for memory. */
const PAUSE_MS = 5;
/**
 * A search whose client has left is cancelled after this long, so that retries do not pile up. A shorter one
 * finishes, because the client may have closed only its sending side.
 */
const UNWANTED_MS = 400;
/** See `fetchAhead`. */
const AHEAD_BYTES_MAX = 1024 * 1024;
const NO_TASK = new Uint8Array(0);

/** A leader cannot continue a search, so the command must start again. */
export class Restart extends Error {
  override readonly name = "Restart";
  readonly part: Exclude<Part, Results>;

  constructor(part: Exclude<Part, Results>) {
    super(part.state);
    this.part = part;
  }
}

export function newToken({ random, runId }: ServerContext): string {
  return `${runId.slice(0, 12)}-${random.below(2 ** 31).toString(36)}${random.below(2 ** 31).toString(36)}`;
}

/** The search of one Raft group, as the client's node sees it. */
export class GroupSearch {
  /** The hits that `fetch` has received since the last `want`. */
  rows: ResultRow[] = [];
  /** See `Results`, for these two. */
  partials: PartialGroup[] = [];
  failure: string | undefined;
  total = 0;
  figures: IndexFigures | undefined;
  /** Whether the total is final, and all wanted hits have arrived. */
  isDone = false;
  /** An unfinished search fails after this time, because results are never partial. */
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly #context: CommandContext;
  readonly #memory: ReplyMemory;
  #request: Search;
  /** Whether the leader may hold the search. */
  #isOpen = false;
  #rowBytes = 0;
  #receivedBytes = 0;
  #startedMs: number | undefined;
  #abandonedFromMs: number;

  constructor(
    context: CommandContext,
    memory: ReplyMemory,
    index: SearchIndex,
    shards: ShardRange,
    task: Uint8Array,
  ) {
    this.#context = context;
    this.#memory = memory;
    this.#abandonedFromMs = context.server.clock.nowMs() + UNWANTED_MS;
    this.#request = {
      kind: "search",
      shard: shards.first,
      shardEnd: shards.end,
      keyspace: index.keyspace,
      index: index.id,
      // The client's node checks each series that a query by labels has found.
      prefixes: isLabelIndex(index.id) ? [] : definitionOf(index).keyPrefixes,
      token: newToken(context.server),
      sequence: 0,
      task,
      from: 0,
      count: Number.MAX_SAFE_INTEGER,
      withContent: true,
      consistency: "linearizable",
    };
  }

  /** Whether the results so far are few enough for `fetchAhead`. */
  get isSmall(): boolean {
    return this.#receivedBytes < AHEAD_BYTES_MAX;
  }

  /** Chooses the hits that `fetch` asks for. By default, these are all, with their content. */
  want(from: number, count: number, withContent: boolean): void {
    this.#request = { ...this.#request, from, count, withContent };
    this.isDone = false;
    this.dropRows();
  }

  /** For a command that writes, which must finish even if its client leaves. */
  neverAbandon(): this {
    this.#abandonedFromMs = Number.POSITIVE_INFINITY;
    return this;
  }

  dropRows(): void {
    this.#memory.add(-this.#rowBytes);
    [this.rows, this.partials, this.#rowBytes] = [[], [], 0];
  }

  /**
   * Sends one request. After `isDone`, that only keeps the search open. Throws `CommandError` or `Restart`.
   */
  async fetch(): Promise<void> {
    if (this.isDone && !this.#isOpen) return;
    await this.#memory.request(PART_BYTES);
    const request = this.#request;
    this.#isOpen = true;
    this.#request = { ...request, sequence: request.sequence + 1, task: NO_TASK };
    const response = await responseTo(this.#context, request);
    if (response.kind !== "value") throw new CommandError(errorText(response));
    const part = decodePart(response.value!);
    if (!("rows" in part)) throw new Restart(part);
    // After a lost response, two leaders may have begun the search, and the first may lead again.
    this.#startedMs ??= part.startedMs;
    if (part.startedMs !== this.#startedMs) throw new Restart({ state: "gone" });
    const partialBytes = part.partials === undefined ? 0 : bytesOfValue(part.partials);
    const wasClosed = !this.#isOpen;
    this.#received(part, response.value!.length + part.rows.length * ROW_BYTES + partialBytes);
    // If `close` has overtaken the first request, the leader has begun the search again.
    if (wasClosed) this.close();
    if (this.isDone) return;
    const { server, hasLeft } = this.#context;
    if (server.clock.nowMs() > this.deadlineMs) throw new CommandError("Timeout limit was reached");
    if (hasLeft && server.clock.nowMs() > this.#abandonedFromMs)
      throw new CommandError("ERR the search was cancelled, because the client has closed its connection");
    if (part.rows.length === 0 && part.partials === undefined) await pause(server, PAUSE_MS);
  }

  /**
   * Fetches all results if they are few. Otherwise, and after an error, the search begins again with the next
   * `fetch`, because a leader would neither keep it for long, nor free its memory meanwhile.
   */
  async fetchAhead(): Promise<void> {
    const first = this.#request;
    try {
      while (!this.isDone && this.isSmall) await this.fetch();
      if (this.isSmall) return;
    } catch {
      // An error that lasts is reported by `fetch`.
    }
    this.close();
    this.#request = { ...first, token: newToken(this.#context.server) };
    this.#startedMs = undefined;
    this.want(first.from, first.count, first.withContent);
  }

  /** Lets the leader free the search. Without this, it does so after a few seconds. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#context.execute({ ...this.#request, count: 0, withContent: true }, { reply() {} }, 0);
  }

  #received({ state, total, figures, failure, rows, partials = [] }: Results, bytes: number): void {
    const { from, count, withContent } = this.#request;
    this.#request = { ...this.#request, from: from + rows.length, count: count - rows.length };
    [this.total, this.figures, this.isDone] = [total, figures, state === "done"];
    this.failure = failure;
    this.#isOpen = !(this.isDone && withContent);
    for (const row of rows) this.rows.push(row);
    for (const partial of partials) this.partials.push(partial);
    this.#rowBytes += bytes;
    this.#receivedBytes += bytes;
    this.#memory.received(PART_BYTES);
    this.#memory.add(bytes);
  }
}

export function responseTo(context: CommandContext, request: ClientRequest): Promise<ClientResponse> {
  const { promise, resolve } = Promise.withResolvers<ClientResponse>();
  // A response from another node is a view of a receive buffer.
  const reply = (_id: number, response: ClientResponse): void =>
    resolve(response.kind === "value" ? { ...response, value: new Uint8Array(response.value!) } : response);
  context.execute(request, { reply }, 0);
  return promise;
}

export function pause({ clock }: ServerContext, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.timer(delayMs, resolve));
}
