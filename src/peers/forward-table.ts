import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { changesCluster, isWrite } from "../../protocol/client/request-kinds.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import type { ServerLimits } from "../net/limits.ts";

interface Forwarded {
  readonly sink: ReplySink;
  readonly requestId: number;
  /**
   * Whether the request is a write or an administrative change. If it gets no response, its outcome is
   * unknown.
   */
  readonly write: boolean;
  /** It is infinite for a published message, which a busy peer may deliver late. */
  readonly startedMs: number;
}

const U32_RANGE = 0x1_0000_0000;

/** The requests that this node has forwarded to one peer, and that have no answer yet. */
export class ForwardTable {
  readonly #node: NodeId;
  readonly #limits: ServerLimits;
  /** The pending requests by the id in their frame, in the order of sending. */
  readonly #waiting = new Map<number, Forwarded>();
  #lastId = 0;

  constructor(node: NodeId, limits: ServerLimits) {
    this.#node = node;
    this.#limits = limits;
  }

  get size(): number {
    return this.#waiting.size;
  }

  get full(): boolean {
    return this.size >= this.#limits.peerForwardsMax;
  }

  /** Returns an unused request id. The id 0 is reserved for errors that concern the whole connection. */
  nextId(): number {
    do {
      this.#lastId = (this.#lastId + 1) % U32_RANGE;
    } while (this.#lastId === 0 || this.#waiting.has(this.#lastId));
    return this.#lastId;
  }

  add(id: number, request: ClientRequest, sink: ReplySink, requestId: number, nowMs: number): void {
    const write = isWrite(request) || changesCluster(request);
    const isMessage = request.kind === "redisClients" && request.subject.startsWith("publish");
    this.#waiting.set(id, {
      sink,
      requestId,
      write,
      startedMs: isMessage ? Number.POSITIVE_INFINITY : nowMs,
    });
  }

  /** Passes the peer's response to the request's sink. Ignores it if the request has timed out already. */
  answer(id: number, response: ClientResponse): void {
    const forwarded = this.#waiting.get(id);
    if (forwarded === undefined) return;
    this.#waiting.delete(id);
    forwarded.sink.reply(forwarded.requestId, response);
  }

  /** Fails the requests that were sent up to `startedBeforeMs`. */
  expire(startedBeforeMs: number): void {
    for (const [id, forwarded] of this.#waiting) {
      if (forwarded.startedMs === Number.POSITIVE_INFINITY) continue;
      if (forwarded.startedMs > startedBeforeMs) return;
      this.#waiting.delete(id);
      this.#fail(forwarded, `no response within ${this.#limits.forwardMsMax} ms`);
    }
  }

  /** Fails all pending requests after the connection was lost. The outcome of the writes is unknown. */
  failAll(reason: string): void {
    for (const forwarded of this.#takeAll()) this.#fail(forwarded, reason);
  }

  /**
   * Fails all pending requests as safe to retry. Call it only if the peer is known not to have executed them.
   */
  refuseAll(message: string): void {
    for (const { sink, requestId } of this.#takeAll()) {
      sink.reply(requestId, { kind: "error", error: "UNAVAILABLE", message, leader: undefined });
    }
  }

  #takeAll(): Forwarded[] {
    const all = [...this.#waiting.values()];
    this.#waiting.clear();
    return all;
  }

  #fail(forwarded: Forwarded, reason: string): void {
    const message = forwarded.write
      ? `the write was forwarded to ${this.#node} and may have been applied: ${reason}`
      : `the read was forwarded to ${this.#node}: ${reason}; try again`;
    const error = forwarded.write ? "TIMEOUT" : "UNAVAILABLE";
    forwarded.sink.reply(forwarded.requestId, { kind: "error", error, message, leader: undefined });
  }
}
