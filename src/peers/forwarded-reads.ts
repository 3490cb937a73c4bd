import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { ServerLimits } from "../net/limits.ts";
import { LONG_BYTES } from "./long-messages.ts";

/** Executes a read, which may be done more than once. */
type Execute = (sink: ReplySink) => void;

interface DeferredRead {
  readonly execute: Execute;
  readonly requestId: number;
  /** The size of the value that was dropped. */
  readonly bytes: number;
  readonly deferredMs: number;
}

/** The connection that has brought the reads. */
interface Output extends ReplySink {
  /** Bytes of replies that the peer has not read. */
  readonly unreadBytes: number;
}

const NO_ROOM = errorResponse(
  "UNAVAILABLE",
  "too many large values wait to be sent between two nodes; try again",
);

/**
 * Backpressure for the reads of single keys that a peer forwards. The peer cannot know the size of the
 * values, so it may ask for more than its connection may buffer. A long value that finds no room is dropped,
 * and read again once the peer has read enough. Short responses pass it.
 */
export class ForwardedReads {
  readonly #output: Output;
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  readonly #deferred: DeferredRead[] = [];
  /** The room that is reserved for the repeated reads in flight. */
  #expectedBytes = 0;

  constructor(output: Output, clock: Clock, limits: ServerLimits) {
    this.#output = output;
    this.#clock = clock;
    this.#limits = limits;
  }

  run(execute: Execute): void {
    execute({
      reply: (requestId, response) => {
        const bytes = valueBytesOf(response);
        const isNext = this.#deferred.length === 0;
        if (bytes <= LONG_BYTES || (isNext && this.#hasRoom)) this.#output.reply(requestId, response);
        else this.#deferred.push({ execute, requestId, bytes, deferredMs: this.#clock.nowMs() });
      },
    });
  }

  /** Repeats the reads for which there is room now. Must not be called during a reply. */
  resume(): void {
    while (this.#deferred.length > 0 && this.#hasRoom) {
      const { bytes, execute } = this.#deferred.shift()!;
      this.#expectedBytes += bytes;
      execute({
        reply: (requestId, response) => {
          this.#expectedBytes -= bytes;
          this.#output.reply(requestId, response);
        },
      });
    }
  }

  /** Fails the reads that the peer has given up. */
  expire(nowMs: number): void {
    while (this.#deferred.length > 0 && this.#deferred[0]!.deferredMs + this.#limits.forwardMsMax <= nowMs)
      this.#output.reply(this.#deferred.shift()!.requestId, NO_ROOM);
  }

  /**
   * Stays far below the limit at which the connection is closed, because short responses wait behind these
   * bytes.
   */
  get #hasRoom(): boolean {
    return this.#output.unreadBytes + this.#expectedBytes < this.#limits.replyBytesMax / 8;
  }
}

function valueBytesOf(response: ClientResponse): number {
  if (response.kind === "value") return response.value?.length ?? 0;
  return response.kind === "siblings" ? response.values.reduce((sum, { length }) => sum + length, 0) : 0;
}
