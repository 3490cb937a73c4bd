import { nameOfBytes } from "../../lib/bytes.ts";
import { type GroupWrite, nativeKeysOf } from "../write/group-write.ts";
import { Parked, type ParkedRequest, type Wait } from "./parked.ts";

interface Write extends ParkedRequest {
  readonly request: GroupWrite;
  /** The write's number in the order of arrival at its group. */
  readonly arrival: number;
  readonly bytes: number;
  readonly isExempt?: boolean;
}

/** What each parked write waits for, by its `arrival` number. */
type Waits = Map<number, Wait>;

/**
 * Pseudo keys that keep a `clear` (which deletes a whole keyspace) in order with other writes:
 *
 * - A parked put, delete or the like is listed under `ANY_KEY`, so that a later `clear` waits for it.
 * - A parked `clear` is listed under `ALL_KEYS`, so that later writes in the keyspace wait for it.
 */
const [ANY_KEY, ALL_KEYS] = [" any", " all"];

/**
 * The writes that wait for the disk, for room in their keyspace, or for woken clients.
 *
 * While a write of a key is parked, later writes of that key are parked too, so that they cannot overtake it.
 * Only clients of the binary protocol need this, because a Redis connection orders its own commands.
 */
export class ParkedWrites<Queued extends Write> {
  bytes = 0;
  /** The number of parked writes that count toward the write queue's length limit. */
  limitedCount = 0;
  readonly #parked: Parked<Queued>;
  readonly #byKey = new Map<string, Waits>();

  constructor(wake: () => void) {
    this.#parked = new Parked(wake);
  }

  get count(): number {
    return this.#parked.count;
  }

  get hasReady(): boolean {
    return this.#parked.hasReady;
  }

  /** If `write` must not overtake an earlier parked write, returns what that earlier write waits for. */
  waitBefore({ request, arrival }: Write): Wait | undefined {
    if (this.#byKey.size === 0) return undefined;
    for (const name of namesOf(request, ALL_KEYS, ANY_KEY)) {
      const wait = earlierIn(this.#byKey.get(name), arrival);
      if (wait !== undefined) return wait;
    }
    return undefined;
  }

  add(write: Queued, wait: Wait, cpuMs: number): void {
    const { request, arrival, bytes } = write;
    this.#parked.add(write, wait, cpuMs);
    this.bytes += bytes;
    if (!write.isExempt) this.limitedCount++;
    for (const name of namesOf(request, ANY_KEY, ALL_KEYS))
      this.#byKey.set(name, (this.#byKey.get(name) ?? new Map()).set(arrival, wait));
  }

  takeReady(): readonly Queued[] {
    return this.#forget(this.#parked.takeReady());
  }

  takeOlder(startedBeforeMs: number, matches?: (write: Queued) => boolean): readonly Queued[] {
    return this.#forget(this.#parked.takeOlder(startedBeforeMs, matches));
  }

  #forget(writes: readonly Queued[]): readonly Queued[] {
    for (const { request, arrival, bytes, isExempt } of writes) {
      this.bytes -= bytes;
      if (!isExempt) this.limitedCount--;
      for (const name of namesOf(request, ANY_KEY, ALL_KEYS)) {
        const waits = this.#byKey.get(name);
        if (waits?.delete(arrival) && waits.size === 0) this.#byKey.delete(name);
      }
    }
    return writes;
  }
}

/**
 * Returns the keys that a write uses, as strings prefixed with the keyspace. For a `clear`, the result is
 * just the pseudo key `ofClear`. For a write with keys, the result also includes the pseudo key `withKeys`.
 */
function namesOf(request: GroupWrite, withKeys: string, ofClear: string): readonly string[] {
  const keys = nativeKeysOf(request).map((key) => `:${nameOfBytes(key)}`);
  const names = request.kind === "clear" ? [ofClear] : keys.length > 0 ? [...keys, withKeys] : [];
  return names.map((name) => `${"keyspace" in request ? (request.keyspace ?? 0) : 0}${name}`);
}

function earlierIn(waits: Waits | undefined, arrival: number): Wait | undefined {
  for (const [other, wait] of waits ?? []) if (other < arrival) return wait;
  return undefined;
}
