import type { ReadSeries } from "../../../../protocol/client/request-context.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { isWrite } from "../../../../protocol/client/request-kinds.ts";
import { isDeferrable } from "../../../../protocol/client/request-memory.ts";
import { withoutSiblings } from "../../../../protocol/client/siblings.ts";
import { ERRORS } from "../../../../protocol/errors.ts";
import { TERM_ZERO } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { TransactionAborted } from "../../../data/errors.ts";
import { errorText, partialWriteText } from "../../../redis/errors.ts";
import type { NativeRequest, RequestSeries } from "../../../redis/translation.ts";
import { DeferredReads } from "../../deferred-reads.ts";
import type { CommandContext } from "../context.ts";
import { sendsPipelines } from "./plan.ts";

/** How many requests a command sends in a row. Other clients are served before it sends more. */
export const SENT_AT_ONCE = 128;
/** The same for the keys of batches. */
const KEYS_AT_ONCE = 10_000;
/** The responses in flight should have about this size, judged by the largest so far. */
const BYTES_IN_FLIGHT_MAX = 32 * 1024 * 1024;

/**
 * Sends the requests of a series for a connection. The command is not atomic: after an error, some of its
 * writes may have happened and others not.
 */
export class ScatterGather implements ReplySink {
  readonly ordersWrites: boolean;
  readonly defersReads = true;
  readonly #context: CommandContext;
  readonly #position: number;
  readonly #series: RequestSeries;
  /** The reads in flight by their index, and those that wait for memory. */
  readonly #reads = new Map<number, NativeRequest>();
  readonly #deferred: DeferredReads<NativeRequest>;
  /** Lets the pages of a scan share a confirmation. */
  #pages: ReadSeries | undefined;
  /** The request to send next. */
  #next: NativeRequest | undefined;
  #sent = 0;
  #inFlight = 0;
  #bytes = 0;
  /** What the largest response has added to the reply. */
  #largestBytes = 0;
  /** How many values may be requested before the first response. */
  readonly #firstWindow: number;
  /** The first failure: a response, or an error line. */
  #error: ClientResponse | string | undefined;
  #isWrite = false;
  /** Whether any request was executed, or has an unknown outcome. */
  #mayHaveExecuted = false;
  /** Requests are being sent, or will be at the end of the turn. */
  #isSending = false;
  #isFinished = false;

  /**
   * Sends the requests, and replies at `position`. `expectedBytes`: the size to assume for the first
   * responses.
   */
  constructor(context: CommandContext, position: number, series: RequestSeries, expectedBytes: number) {
    this.#firstWindow = Math.min(SENT_AT_ONCE, Math.ceil(BYTES_IN_FLIGHT_MAX / expectedBytes));
    this.ordersWrites = sendsPipelines(context) && series.hasDistinctKeys?.() === true;
    this.#context = context;
    this.#position = position;
    this.#series = series;
    this.#deferred = new DeferredReads(context.memory, this.#send);
    this.#send();
  }

  reply(index: number, received: ClientResponse): void {
    const response = withoutSiblings(received);
    this.#inFlight--;
    const read = this.#reads.get(index);
    const reservedBytes = this.#deferred.answered(index);
    if (read === undefined || !this.#deferred.defers(index, read, response, reservedBytes, true))
      this.#accept(index, response);
    if (!this.#isSending) this.#continue();
  }

  #accept(index: number, response: ClientResponse): void {
    this.#reads.delete(index);
    if (response.kind === "value") this.#context.server.times.lookedUp(response.value !== undefined);
    this.#mayHaveExecuted ||= response.kind !== "error" || ERRORS[response.error].outcome === "unknown";
    if (response.kind === "error") {
      if (response.error !== "WRONG_TYPE" || !this.#series.skipsCollections) this.#error ??= response;
    } else if (this.#error === undefined) this.#collect(index, response);
  }

  #collect(index: number, response: ClientResponse): void {
    try {
      const bytes = this.#series.collect(index, response);
      const { advice } = this.#series;
      this.#bytes += bytes;
      this.#largestBytes = Math.max(this.#largestBytes, bytes);
      // Nothing pays for the reply of a client that is gone.
      const { isAbandoned, account } = this.#context.memory;
      if (!this.#context.reserve(bytes) || (isAbandoned && this.#bytes > account.smallBytes))
        this.#error = this.#context.tooManyBytes + (advice ? `; ${advice}` : "");
    } catch (error) {
      // The command must still end in `#finish`, which releases the reserved bytes.
      if (!(error instanceof TransactionAborted)) throw error;
      this.#error = error.response;
    }
  }

  readonly #send = (): void => {
    if (this.#isFinished) return;
    this.#isSending = true;
    while (!this.#deferred.isEmpty && this.#error === undefined) {
      const index = this.#deferred.first();
      const read = this.#deferred.take(index);
      if (read === undefined) {
        this.#isSending = false;
        return;
      }
      this.#inFlight++;
      this.#context.execute(read, this, index);
    }
    this.#next ??= this.#series.next();
    const room = this.#inFlightMax - this.#inFlight;
    const until = this.#sent + Math.min(SENT_AT_ONCE, room);
    let keys = 0;
    while (
      this.#next !== undefined &&
      this.#sent < until &&
      keys < KEYS_AT_ONCE &&
      this.#deferred.isEmpty &&
      this.#error === undefined
    ) {
      const request = this.#next;
      if (request.kind === "batch") keys += request.entries.length;
      if (request.kind === "scan") {
        this.#pages ??= { group: undefined, term: TERM_ZERO };
        request.series = this.#pages;
      }
      // Taken before the response can arrive, so a scan reads one page per turn.
      this.#next = this.#series.next();
      this.#inFlight++;
      this.#isWrite ||= isWrite(request);
      if (isDeferrable(request)) this.#reads.set(this.#sent, request);
      this.#context.execute(request, this, this.#sent++);
    }
    this.#isSending = false;
    this.#continue();
  };

  #continue(): void {
    this.#next ??= this.#series.next();
    if (!this.#deferred.isEmpty && this.#error === undefined) this.#sendLater();
    else if (this.#next === undefined || this.#error !== undefined) {
      if (this.#inFlight === 0) this.#finish();
    } else if (this.#inFlight < this.#inFlightMax) this.#sendLater();
  }

  /**
   * Short values do not prove that the next ones are short, so each response widens the window for values by
   * only one request.
   */
  get #inFlightMax(): number {
    const fitting = Math.ceil(BYTES_IN_FLIGHT_MAX / this.#largestBytes);
    const responses = this.#sent - this.#inFlight;
    const window = this.#next?.kind === "get" ? this.#firstWindow + responses : fitting;
    return Math.min(this.#context.server.limits.requestsInFlightMax, fitting, window);
  }

  /** The handler must not be called from within its own response. */
  #sendLater(): void {
    this.#isSending = true;
    this.#context.server.clock.endOfTurn(this.#send);
  }

  #finish(): void {
    this.#isFinished = true;
    const { reply } = this.#series;
    if (this.#error === undefined && typeof reply === "object") {
      this.#context.list(this.#position, reply, this.#bytes);
      return;
    }
    this.#context.reserve(-this.#bytes);
    const writer = this.#context.begin(this.#position);
    if (this.#error !== undefined) writer.error(this.#textOf(this.#error));
    else if (typeof reply === "function") reply(writer);
    this.#context.end(this.#position);
  }

  #textOf(error: ClientResponse | string): string {
    if (typeof error === "string") return error;
    const isPartial = this.#isWrite && this.#mayHaveExecuted && (this.#sent > 1 || this.#next !== undefined);
    return isPartial ? partialWriteText(error) : errorText(error);
  }
}
