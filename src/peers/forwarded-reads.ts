import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { ServerLimits } from "../net/limits.ts";
import { LONG_BYTES } from "./long-messages.ts";

/** Executes a read. It is called again if the value did not fit into the connection's output. */
type Execute = (sink: ReplySink) => void;

interface DeferredRead {
  readonly execute: Execute;
  readonly requestId: number;
  /** The size of the value that did not fit into the output when the read first ran. */
  readonly bytes: number;
  readonly deferredMs: number;
}

/** The connection on which the reads arrived, and on which their responses leave. */
interface Output extends ReplySink {
  /** Bytes of replies that the peer has not read. */
  readonly unreadBytes: number;
}

const NO_ROOM = errorResponse(
  "UNAVAILABLE",
  "too many large values wait to be sent between two nodes; try again",
);

/**
 * Backpressure for the single-key reads that a peer forwards. The peer cannot know the size of the values, so
 * it may request more than the connection can buffer. If there is no room for a long value, this node
 * discards the value and repeats the read once the peer has consumed enough. Short responses are sent without
 * waiting.
 */
export class ForwardedReads {
  readonly #output: Output;
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  readonly #deferred: DeferredRead[] = [];
  /** The total size of the values that are being read again. Room in the output is reserved for them. */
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

  /**
   * Repeats the deferred reads, oldest first, while the output has room for their values. Must not be called
   * from within a sink's `reply`.
   */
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

  /** Fails the deferred reads that are so old that the peer has stopped waiting for them. */
  expire(nowMs: number): void {
    while (this.#deferred.length > 0 && this.#deferred[0]!.deferredMs + this.#limits.forwardMsMax <= nowMs)
      this.#output.reply(this.#deferred.shift()!.requestId, NO_ROOM);
  }

  /**
   * Whether the connection has room for another long value. A short response has to wait behind the values
   * that were sent before it, so long values may fill only an eighth of the connection's buffer.
   */
  get #hasRoom(): boolean {
    return this.#output.unreadBytes + this.#expectedBytes < this.#limits.replyBytesMax / 8;
  }
}

function valueBytesOf(response: ClientResponse): number {
  if (response.kind === "value") return response.value?.length ?? 0;
  return response.kind === "siblings" ? response.values.reduce((sum, { length }) => sum + length, 0) : 0;
}
