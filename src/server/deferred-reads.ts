import { bytesOfResponse } from "../../protocol/client/request-memory.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { countGarbage } from "../lib/garbage.ts";
import type { Holding } from "../memory/memory-account.ts";
import { USE } from "../memory/uses.ts";
import { outcomeOf } from "../net/outcome.ts";
import { needsRoom } from "../net/retry-policy.ts";

/**
 * The reads of one connection whose values did not fit into its output or into the node's memory. A value's
 * length is known only when it arrives, so clients may ask for more than the node can buffer. The connection
 * drops a value that does not fit, and repeats the read once it has reserved room for it.
 *
 * A read stays in flight until its value is written. Repeating it therefore does not change the order of
 * commands. A `slot` here is the connection's number for a request in flight, not a hash slot.
 */
export class DeferredReads<Request extends ClientRequest = ClientRequest> {
  readonly #memory: Holding;
  readonly #resume: () => void;
  readonly #deferred = new Map<number, { readonly request: Request; readonly bytes: number }>();
  /** For each repeated read in flight, the expected length of its value. */
  readonly #expected = new Map<number, number>();
  #expectedBytes = 0;

  /** `resume` must call `take` again, after `take` has had to wait for memory. */
  constructor(memory: Holding, resume: () => void) {
    this.#memory = memory;
    this.#resume = resume;
  }

  get isEmpty(): boolean {
    return this.#deferred.size === 0;
  }

  has(slot: number): boolean {
    return this.#deferred.has(slot);
  }

  /** The total expected length of the values of the repeated reads in flight. */
  get expectedBytes(): number {
    return this.#expectedBytes;
  }

  /**
   * Releases the bytes that were reserved for the read of `slot`, and returns their number. Call it
   * when the read has its response.
   */
  answered(slot: number): number {
    const bytes = this.#expected.get(slot);
    if (bytes === undefined) return 0;
    this.#expected.delete(slot);
    this.#expect(-bytes);
    return bytes;
  }

  /**
   * Returns `true`, and keeps the read for later, if its response must be dropped. `reservedBytes` is the
   * result of `answered`, and `hasRoom` tells whether the connection's output has room.
   */
  defers(
    slot: number,
    request: Request,
    response: ClientResponse,
    reservedBytes: number,
    hasRoom: boolean,
  ): boolean {
    // A reservation holds even if the room has shrunk since. Otherwise reads could displace each other for
    // ever.
    const isReserved = reservedBytes > 0 && bytesOfResponse(response) <= reservedBytes;
    const bytes = droppedBytes(response, this.#memory, reservedBytes, hasRoom || isReserved);
    if (bytes > 0) this.#deferred.set(slot, { request, bytes });
    return bytes > 0;
  }

  /**
   * Returns the first slot from `head` on that has a deferred read. Slots wrap around to 0 after `mask`.
   */
  first(head = 0, mask = 0x7fff_ffff): number {
    let best = mask;
    for (const slot of this.#deferred.keys()) best = Math.min(best, (slot - head) & mask);
    return (head + best) & mask;
  }

  /** Returns the slot of the deferred read with the shortest value, and the oldest one among equals. */
  shortest(): number {
    let [best, bestBytes] = [0, Number.POSITIVE_INFINITY];
    for (const [slot, { bytes }] of this.#deferred) if (bytes < bestBytes) [best, bestBytes] = [slot, bytes];
    return best;
  }

  /** Removes the read of `slot` for the caller to send again, unless it has to wait for memory. */
  take(slot: number): Request | undefined {
    const { request, bytes } = this.#deferred.get(slot)!;
    if (!this.#memory.request(bytes, this.#resume)) return undefined;
    this.#deferred.delete(slot);
    this.#expected.set(slot, bytes);
    this.#expect(bytes);
    return request;
  }

  clear(): void {
    this.#deferred.clear();
  }

  #expect(bytes: number): void {
    this.#expectedBytes += bytes;
    this.#memory.add(USE.replies, bytes);
  }
}

/**
 * Decides whether the response of a read must be dropped. If so, returns the bytes to reserve before the read
 * is repeated, and otherwise 0.
 */
export function droppedBytes(
  response: ClientResponse,
  memory: Holding,
  reservedBytes: number,
  hasRoom = true,
): number {
  // The leader has dropped the value already, and does not tell its length.
  const isRefused = needsRoom(outcomeOf(response));
  const bytes = isRefused ? Math.max(reservedBytes, VALUE_BYTES_MAX) : bytesOfResponse(response);
  // A repeated read may have grown a little. But it may also be a large value whose length was guessed.
  const isPaid = reservedBytes > 0 && bytes <= reservedBytes + VALUE_BYTES_MAX;
  if (!isRefused && (bytes === 0 || (hasRoom && (isPaid || memory.fits(bytes))))) return 0;
  countGarbage(bytes);
  return bytes;
}
