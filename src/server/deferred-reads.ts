import type { Changes } from "../../protocol/client/feed-messages.ts";
import type { ClientRequest, ReadRequest } from "../../protocol/messages.ts";

export type DeferrableRequest = ReadRequest | Changes;

/**
 * The reads of one connection whose values did not fit into its output. A value's length is known only when
 * it arrives, so a client that asks for a thousand values at once may be sent more than it reads, and more
 * than the node wants to buffer. The connection then drops the value, keeps the request, and sends it again
 * once the client has read enough.
 *
 * A read stays in flight until its value is written. Repeating it therefore does not change the order of
 * commands.
 */
export class DeferredReads<Request extends DeferrableRequest = ReadRequest> {
  readonly #deferred = new Map<number, { readonly request: Request; readonly bytes: number }>();
  /** By slot: the expected length of the value of a read that was sent again. */
  readonly #expected = new Map<number, number>();
  #expectedBytes = 0;

  get isEmpty(): boolean {
    return this.#deferred.size === 0;
  }

  /** Bytes of the values that repeated reads will bring. */
  get expectedBytes(): number {
    return this.#expectedBytes;
  }

  /** Keeps the read of `slot`, whose value had `bytes`. */
  defer(slot: number, request: Request, bytes: number): void {
    this.#deferred.set(slot, { request, bytes });
  }

  /** The read of `slot` was answered. Does nothing for one that was sent only once. */
  answered(slot: number): void {
    const bytes = this.#expected.get(slot);
    if (bytes === undefined) return;
    this.#expected.delete(slot);
    this.#expectedBytes -= bytes;
  }

  /** The first deferred slot from `head` on. Slots are numbered from 0 to `mask`, then start again at 0. */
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

/** Whether `request` has an answer that may be long, and may be sent a second time. */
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
