import { decodeResult } from "../../protocol/client/call-codec.ts";
import { releaseOf } from "../../protocol/client/local-pipeline.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { bytesOfResponse } from "../../protocol/client/request-memory.ts";
import { RESPONSE_DROPPED } from "../../protocol/errors.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { ServerLimits } from "../net/limits.ts";

/** Executes a read. It is called again if the value did not fit into the connection's output. */
type Execute = (request: ClientRequest, sink: ReplySink) => void;

interface DeferredRead {
  readonly request: ClientRequest;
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

/** Shorter responses never wait. */
const LONG_BYTES = 64 * 1024;
/** A read waits for this share of the time that its peer waits for a response. */
const WAIT_SHARE = 1 / 5;
const IGNORED: ReplySink = { reply() {} };

/**
 * Backpressure for the reads that a peer forwards. The peer cannot know the size of the values, so it may
 * request more than the connection can buffer. If there is no room for a long value, this node discards the
 * value and repeats the read once the peer has consumed enough. After a short time it responds with
 * `RESPONSE_DROPPED` instead, and the read waits in its client's connection, where it has no timeout.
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

  run(request: ClientRequest, execute: Execute): void {
    execute(request, {
      reply: (requestId, response) => {
        const bytes = bytesOfResponse(response);
        const mayWait = bytes > LONG_BYTES && (this.#deferred.length > 0 || !this.#hasRoom);
        if (mayWait && this.#discard(request, execute, response))
          this.#deferred.push({ request, execute, requestId, bytes, deferredMs: this.#clock.nowMs() });
        else this.#output.reply(requestId, response);
      },
    });
  }

  /**
   * Repeats the deferred reads, oldest first, while the output has room for their values. Must not be called
   * from within a sink's `reply`.
   */
  resume(): void {
    while (this.#deferred.length > 0 && this.#hasRoom) {
      const { bytes, request, execute } = this.#deferred.shift()!;
      this.#expectedBytes += bytes;
      execute(request, {
        reply: (requestId, response) => {
          this.#expectedBytes -= bytes;
          this.#output.reply(requestId, response);
        },
      });
    }
  }

  /** Hands the reads that have waited too long back to the peer. */
  expire(nowMs: number): void {
    const oldestMs = nowMs - WAIT_SHARE * this.#limits.forwardMsMax;
    while (this.#deferred.length > 0 && this.#deferred[0]!.deferredMs <= oldestMs)
      this.#output.reply(this.#deferred.shift()!.requestId, RESPONSE_DROPPED);
  }

  /**
   * Frees what this node holds for the rest of the response. Returns `false` for a later part of a long read,
   * which cannot be read again, and for which the peer has reserved memory.
   */
  #discard(request: ClientRequest, execute: Execute, response: ClientResponse): boolean {
    // The coordinator never replies in parts, and the value of a bundle has a format of its own.
    if (request.kind !== "query" || request.isCoordinated === true || response.kind !== "value") return true;
    const { part } = decodeResult(response.value!);
    if (part?.isFirst) this.#clock.endOfTurn(() => execute(releaseOf(request, part.cursor), IGNORED));
    return part?.isFirst ?? true;
  }

  /** Long values may take as much memory as the writes in flight. */
  get #hasRoom(): boolean {
    return this.#output.unreadBytes + this.#expectedBytes < this.#limits.writeBytesMax;
  }
}
