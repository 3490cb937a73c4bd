import { PIPELINE_REPLY_BYTES, PIPELINE_REPLY_BYTES_MAX } from "../../../../protocol/client/call-codec.ts";

const GROWTH = 4;
/** A response should arrive within this time, which is far below the request timeout. */
const RESPONSE_MS = 500;

/**
 * How many bytes of replies a connection requests from a leader on another node. Each batch costs a round
 * trip, so the window grows while long responses arrive quickly, and shrinks on a slow link.
 */
export class ReplyWindow {
  #bytes = 0;

  /**
   * Returns the size to request, or `undefined` for the usual one. `share` is the connection's share of the
   * node's reads in flight.
   */
  bytesFor(share: number): number | undefined {
    const bytes = Math.floor(Math.min(this.#bytes, share * PIPELINE_REPLY_BYTES_MAX));
    return bytes > PIPELINE_REPLY_BYTES ? bytes : undefined;
  }

  received(bytes: number, elapsedMs: number): void {
    // A short response says nothing about the rate of the link.
    if (bytes < PIPELINE_REPLY_BYTES) return;
    this.#bytes = Math.min(Math.max(this.#bytes, GROWTH * bytes), (bytes * RESPONSE_MS) / elapsedMs);
  }

  reset(): void {
    this.#bytes = 0;
  }
}
