import { withoutPop } from "../../../protocol/client/local-pipeline.ts";
import type { Clock } from "../../env/env.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { RequestStats } from "../request-stats.ts";
import { type GroupWrite, nativeKeysOf } from "../write/group-write.ts";
import { type LockTimeouts, LockWaits, type WaitingRequest } from "./lock-waits.ts";

interface Write extends WaitingRequest {
  request: GroupWrite;
  /** Whether the write has waited for woken clients. */
  readonly wasHeld: boolean;
}

/** The client of a blocking command that has waited for this long may have left. */
const STALE_MS = 100;
/** A silent client loses its turn after 100 ms. That must not make the commands behind it stale. */
const HELD_STALE_MS = 150;

/**
 * The writes that wait for locks.
 *
 * A client of the binary protocol may send several writes of a key without waiting for the responses, and
 * they must keep their order. If the key is locked, they all wait here. If a write of several keys waits,
 * later writes of its other keys must be held back too. A Redis connection orders its calls by itself.
 */
export class WaitingWrites<Queued extends Write> {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #waits: LockWaits<Queued>;
  /** The keys of the waiting writes that have several, whatever their keyspace. */
  readonly #names = new Set<string>();
  #hasClear = false;

  constructor(clock: Pick<Clock, "nowMs">, stats: Pick<RequestStats, "errors">, bytesMax: number) {
    this.#clock = clock;
    this.#waits = new LockWaits(stats, bytesMax);
  }

  get count(): number {
    return this.#waits.count;
  }

  /** Whether the write could overtake a waiting write of one of its keys. */
  holdsBack({ request }: Write): boolean {
    if (this.count === 0 || (this.#names.size === 0 && !this.#hasClear)) return false;
    return (
      request.kind === "clear" ||
      nativeKeysOf(request).some((key) => this.#hasClear || this.#names.has(nameOfBytes(key)))
    );
  }

  add(write: Queued): void {
    if (this.count === 0) {
      this.#names.clear();
      this.#hasClear = false;
    }
    if (!this.#waits.add(write)) return;
    const keys = nativeKeysOf(write.request);
    if (keys.length > 1) for (const key of keys) this.#names.add(nameOfBytes(key));
    this.#hasClear ||= write.request.kind === "clear";
  }

  /** See `LockWaits.resume`. */
  resume(): readonly Queued[] {
    const writes = this.#waits.resume();
    dropStalePops(writes, this.#clock.nowMs());
    return writes;
  }

  /** See `LockWaits.expire`. */
  expire(timeouts: LockTimeouts): void {
    this.#waits.expire(timeouts);
  }
}

/** Applies `withoutPop` to the writes that have waited for long. */
export function dropStalePops(writes: readonly Write[], nowMs: number): void {
  for (const write of writes) {
    const staleMs = write.wasHeld ? HELD_STALE_MS : STALE_MS;
    if (write.startedMs < nowMs - staleMs && write.request.kind === "call")
      write.request = withoutPop(write.request);
  }
}
