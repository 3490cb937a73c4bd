/**
 * The timestamps of this node's changes: its hybrid clock, which is reserved on disk before it is used, and
 * the limits of attempts (`protocol/client/causal-clock.ts`).
 */

import { limitAt } from "../../protocol/client/causal-clock.ts";
import { ERRORS } from "../../protocol/errors.ts";
import type { ClientResponse, WriteRequest } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { HybridClock, isFromTheFuture } from "./core/hybrid-clock.ts";
import { NO_TIMESTAMP, type Timestamp } from "./core/version.ts";
import { CLOCK_KEY } from "./keys.ts";

export interface TimestampsDependencies {
  readonly clock: Pick<Clock, "wallMs">;
  /** Whether the clock's `wallMs` can be relied on now. */
  readonly isTimeSettled: () => boolean;
  readonly engine: Engine;
  readonly isRebuilding: () => boolean;
  readonly onFatal: (error: Error) => void;
}

export class Timestamps {
  readonly #deps: TimestampsDependencies;
  readonly #hybridClock: HybridClock;
  /** What clients are told of the time in this turn; 0: it can't be relied on. */
  #toldMs: number | undefined;
  #isReserving = false;
  /** Whether damage has destroyed the reservation, and the clock has not made up for that yet. */
  #isReservationLost: boolean;
  /**
   * The highest clock in the answers to writes that other nodes have executed for this one. It may be so far
   * ahead that the hybrid clock does not follow. The next attempts have to, or their limits would always have
   * passed.
   */
  #heard: Timestamp = NO_TIMESTAMP;

  constructor(deps: TimestampsDependencies) {
    this.#deps = deps;
    const reserved = unlessDamaged(() => reservedIn(deps.engine));
    this.#isReservationLost = reserved === undefined || (reserved === NO_TIMESTAMP && deps.isRebuilding());
    this.#hybridClock = new HybridClock(reserved ?? NO_TIMESTAMP);
    this.endTurn();
  }

  /** See `LeaderlessContext.nextTimestamp`. */
  next(latest: Timestamp, limit: Timestamp | undefined): Timestamp | "noTime" | "tooLate" {
    const { clock, isTimeSettled } = this.#deps;
    if (!isTimeSettled() || this.#isReservationLost) return "noTime";
    const nowMs = clock.wallMs();
    const timestamp = this.#hybridClock.next(nowMs, latest);
    // A key whose timestamp a wrong clock has set far ahead can still be written.
    return limit === undefined || timestamp <= limit || isFromTheFuture(latest, nowMs)
      ? timestamp
      : "tooLate";
  }

  /** See `HybridClock`. */
  isReserved(timestamp: Timestamp): boolean {
    return this.#hybridClock.isReserved(timestamp);
  }

  /** See `HybridClock`. */
  observe(timestamp: Timestamp): boolean {
    return this.#hybridClock.observe(timestamp, this.#deps.clock.wallMs());
  }

  /** The response with this node's clock and the time. */
  told(response: ClientResponse): ClientResponse {
    const { clock, isTimeSettled } = this.#deps;
    this.#toldMs ??= isTimeSettled() ? Math.floor(clock.wallMs()) : 0;
    const copy = { ...response };
    copy.clock = this.#hybridClock.last;
    copy.timeMs = this.#toldMs;
    return copy;
  }

  /**
   * Gives a limit to a write that another node is to execute, and returns it. `undefined`: the time can't be
   * relied on, or the client has set a limit, on which its retries depend.
   */
  limit(request: WriteRequest): number | undefined {
    const { clock, isTimeSettled } = this.#deps;
    if (!isTimeSettled() || request.timestampLimit !== undefined) return undefined;
    const latest = Math.max(this.#hybridClock.last, this.#heard);
    const limit = limitAt(clock.wallMs(), latest);
    request.clock = latest;
    request.timestampLimit = limit;
    return limit;
  }

  /** The answer to such a write. If it leaves the outcome open, later writes must win over that one. */
  heard(limit: number | undefined, response: ClientResponse): void {
    const isOpen = response.kind === "error" && ERRORS[response.error].outcome === "unknown";
    const clock = isOpen ? limit : response.clock;
    if (clock === undefined) return;
    this.observe(clock as Timestamp);
    this.#heard = Math.max(this.#heard, clock) as Timestamp;
  }

  /** Reserves more timestamps if necessary. */
  endTurn(): void {
    this.#toldMs = undefined;
    const { clock, engine, isTimeSettled, onFatal } = this.#deps;
    if (!isTimeSettled()) return;
    if (this.#isReservationLost) this.#hybridClock.skipReservation(clock.wallMs());
    this.#isReservationLost = false;
    const wanted = this.#hybridClock.wanted(clock.wallMs());
    if (wanted === undefined || this.#isReserving) return;
    this.#isReserving = true;
    const batch = engine.newBatch();
    const bytes = new Uint8Array(8);
    new DataView(bytes.buffer).setFloat64(0, wanted);
    batch.put(CLOCK_KEY, bytes);
    engine.write(batch).then(
      () => {
        this.#isReserving = false;
        this.#hybridClock.reserve(wanted);
      },
      (error: Error & { readonly code?: string }) => {
        this.#isReserving = false;
        if (error.code !== "READ_ONLY" && error.code !== "CLOSED") onFatal(error);
      },
    );
  }
}

function reservedIn(engine: Engine): Timestamp {
  const bytes = engine.getSync(CLOCK_KEY);
  return bytes === undefined
    ? NO_TIMESTAMP
    : (new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0) as Timestamp);
}
