import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse, QueueStatus, Scan } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";

export interface ScanLimits {
  /** The maximum number of scans that run at one time. Each may hold megabytes of results. */
  readonly activeMax: number;
  /** The maximum number of scans that wait to be started; further ones are refused. */
  readonly waitingMax: number;
  /** A scan that has waited longer than this is refused instead of started. */
  readonly waitMsMax: number;
}

interface Waiting {
  readonly scan: Scan;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly routing: Routing;
  readonly sinceMs: number;
}

/**
 * Limits how many scans run at one time: their results may be megabytes each, and a pipeline of scans would
 * hold all of them.
 */
export class ScanLimiter implements ReplySink {
  readonly #limits: ScanLimits;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #execute: (scan: Scan, sink: ReplySink, requestId: number, routing: Routing) => void;
  readonly #active = new Map<number, Waiting>();
  /** In order of arrival. A set, so that removing the first one is cheap. */
  readonly #waiting = new Set<Waiting>();
  #nextId = 1;
  #starting = false;

  constructor(
    limits: ScanLimits,
    clock: Pick<Clock, "nowMs">,
    execute: (scan: Scan, sink: ReplySink, requestId: number, routing: Routing) => void,
  ) {
    this.#limits = limits;
    this.#clock = clock;
    this.#execute = execute;
  }

  /** The waiting scans, as a queue with this name. */
  queue(name: string): QueueStatus {
    return { name, unit: "requests", used: this.#waiting.size, max: this.#limits.waitingMax };
  }

  run(scan: Scan, sink: ReplySink, requestId: number, routing: Routing): void {
    if (this.#waiting.size >= this.#limits.waitingMax + this.#limits.activeMax - this.#active.size) {
      sink.reply(requestId, errorResponse("OVERLOADED", "too many scans are waiting; try again later"));
      return;
    }
    this.#waiting.add({ scan, sink, requestId, routing, sinceMs: this.#clock.nowMs() });
    this.#startWaiting();
  }

  reply(id: number, response: ClientResponse): void {
    const { sink, requestId } = this.#active.get(id)!;
    this.#active.delete(id);
    sink.reply(requestId, response);
    this.#startWaiting();
  }

  #startWaiting(): void {
    // A scan that is answered during `#start` calls this again: the outer loop continues then.
    if (this.#starting) return;
    this.#starting = true;
    for (const waiting of this.#waiting) {
      if (this.#active.size >= this.#limits.activeMax) break;
      this.#waiting.delete(waiting);
      this.#start(waiting);
    }
    this.#starting = false;
  }

  #start(waiting: Waiting): void {
    if (this.#clock.nowMs() > waiting.sinceMs + this.#limits.waitMsMax) {
      const message = "this scan waited too long for other scans to end; try again later";
      waiting.sink.reply(waiting.requestId, errorResponse("OVERLOADED", message));
      return;
    }
    const id = this.#nextId++;
    this.#active.set(id, waiting);
    this.#execute(waiting.scan, this, id, waiting.routing);
  }
}
