import { ERRORS } from "../../../../protocol/errors.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import { isWrite } from "../../../../protocol/request-kinds.ts";
import type { RespWriter } from "../../../../protocol/resp.ts";
import { withoutSiblings } from "../../../../protocol/siblings.ts";
import { errorText, partialWriteText } from "../../../redis/errors.ts";
import type { CommandContext, ListItems } from "../context.ts";

export interface ScatterGatherSteps {
  /** The request with this index, from 0 on. */
  request(index: number): ClientRequest;
  /**
   * Takes the response to it, borrowed during the call. Returns the bytes that it adds to the reply, or `undefined` if the
   * response is an error or of an unexpected kind.
   */
  collect(index: number, response: ClientResponse): number | undefined;
  /** The reply, after all responses were collected: a list, or what writes it. */
  readonly reply: ListItems | ((writer: RespWriter) => void);
}

/** How many requests a command sends in a row. Other clients are served before it sends more. */
export const SENT_AT_ONCE = 128;

/**
 * A command that is several requests, one per key or per shard. It is not atomic: after an error, some of its writes may have
 * happened and others not.
 */
export class ScatterGather implements ReplySink {
  readonly #context: CommandContext;
  readonly #slot: number;
  readonly #count: number;
  readonly #steps: ScatterGatherSteps;
  #sent = 0;
  #inFlight = 0;
  #bytes = 0;
  /** The first failure: a response, or an error line. */
  #error: ClientResponse | string | undefined;
  #isWrite = false;
  /** Whether any request was executed, or has an unknown outcome. */
  #mayHaveExecuted = false;
  /** Requests are being sent, or will be at the end of the turn. */
  #isSending = false;

  /** Sends `count` requests, and answers the command in `slot`. */
  constructor(context: CommandContext, slot: number, count: number, steps: ScatterGatherSteps) {
    this.#context = context;
    this.#slot = slot;
    this.#count = count;
    this.#steps = steps;
    this.#send();
  }

  reply(index: number, received: ClientResponse): void {
    const response = withoutSiblings(received);
    this.#inFlight--;
    if (response.kind === "value") this.#context.server.times.lookedUp(response.value !== undefined);
    this.#mayHaveExecuted ||= response.kind !== "error" || ERRORS[response.error].outcome === "unknown";
    const bytes = this.#steps.collect(index, response);
    if (bytes === undefined) {
      this.#error ??= response;
    } else {
      this.#bytes += bytes;
      if (!this.#context.reserve(bytes)) this.#error ??= this.#context.tooManyBytes;
    }
    if (this.#isSending) return;
    if (this.#sent < this.#count && this.#error === undefined) this.#sendLater();
    else if (this.#inFlight === 0) this.#finish();
  }

  readonly #send = (): void => {
    const { requestsInFlightMax } = this.#context.server.limits;
    this.#isSending = true;
    const until = Math.min(
      this.#count,
      this.#sent + SENT_AT_ONCE,
      this.#sent + requestsInFlightMax - this.#inFlight,
    );
    while (this.#sent < until && this.#error === undefined) {
      this.#inFlight++;
      const index = this.#sent++;
      const request = this.#steps.request(index);
      this.#isWrite ||= isWrite(request);
      this.#context.execute(request, this, index);
    }
    this.#isSending = false;
    const isDone = this.#sent === this.#count || this.#error !== undefined;
    if (isDone && this.#inFlight === 0) this.#finish();
    else if (!isDone && this.#inFlight < requestsInFlightMax) this.#sendLater();
  };

  /** The handler must not be called from within its own response. */
  #sendLater(): void {
    this.#isSending = true;
    this.#context.server.clock.endOfTurn(this.#send);
  }

  #finish(): void {
    const { reply } = this.#steps;
    if (this.#error === undefined && typeof reply === "object") {
      this.#context.list(this.#slot, reply, this.#bytes);
      return;
    }
    this.#context.reserve(-this.#bytes);
    const writer = this.#context.begin(this.#slot);
    if (this.#error !== undefined) writer.error(this.#textOf(this.#error));
    else if (typeof reply === "function") reply(writer);
    this.#context.end(this.#slot);
  }

  #textOf(error: ClientResponse | string): string {
    if (typeof error === "string") return error;
    const isPartial = this.#isWrite && this.#mayHaveExecuted && this.#count > 1;
    return isPartial ? partialWriteText(error) : errorText(error);
  }
}
