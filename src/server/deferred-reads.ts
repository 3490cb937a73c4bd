import type { Changes } from "../../protocol/client/feed-messages.ts";
import type { ClientRequest, ReadRequest } from "../../protocol/messages.ts";

export type DeferrableRequest = ReadRequest | Changes;

/**
 * The reads of one connection whose values did not fit into its output. A value's length is known only when
 * it arrives, so a client that asks for a thousand values at once may cause more output than the node can
 * buffer. The connection drops a value that does not fit, and repeats the read once the client has consumed
 * enough output.
 *
 * A read stays in flight until its value is written. Repeating it therefore does not change the order of
 * commands. A `slot` here is the connection's number for a request in flight, not a hash slot.
 */
export class DeferredReads<Request extends DeferrableRequest = ReadRequest> {
  readonly #deferred = new Map<number, { readonly request: Request; readonly bytes: number }>();
  /** For each repeated read in flight, the expected length of its value. */
  readonly #expected = new Map<number, number>();
  #expectedBytes = 0;

  get isEmpty(): boolean {
    return this.#deferred.size === 0;
  }

  /** The total expected length of the values of the repeated reads in flight. */
  get expectedBytes(): number {
    return this.#expectedBytes;
  }

  /** Keeps a read for later. `bytes` is the length of the value that was dropped. */
  defer(slot: number, request: Request, bytes: number): void {
    this.#deferred.set(slot, { request, bytes });
  }

  /** Releases the bytes that were reserved for a repeated read. Does nothing if the read was not repeated. */
  answered(slot: number): void {
    const bytes = this.#expected.get(slot);
    if (bytes === undefined) return;
    this.#expected.delete(slot);
    this.#expectedBytes -= bytes;
  }

  /**
   * Returns the first slot from `head` on that has a deferred read. Slots wrap around to 0 after `mask`.
   */
  first(head: number, mask: number): number {
    let best = mask;
    for (const slot of this.#deferred.keys()) best = Math.min(best, (slot - head) & mask);
    return (head + best) & mask;
  }

  /** Removes the read of `slot`, for the caller to send it again. */
  take(slot: number): Request {
    const { request, bytes } = this.#deferred.get(slot)!;
    this.#deferred.delete(slot);
    this.#expected.set(slot, bytes);
    this.#expectedBytes += bytes;
    return request;
  }

  clear(): void {
    this.#deferred.clear();
  }
}

/** Whether `request` may have a long response, and is safe to repeat. */
export function isDeferrable(request: ClientRequest): request is DeferrableRequest {
  const { kind } = request;
  return (
    kind === "get" ||
    kind === "getWithRevision" ||
    kind === "scan" ||
    kind === "watchStart" ||
    kind === "changes"
  );
}
