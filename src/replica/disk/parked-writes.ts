import { nameOfBytes } from "../../lib/bytes.ts";
import { type GroupWrite, nativeKeysOf } from "../write/group-write.ts";
import { Parked, type ParkedRequest, type Wait } from "./parked.ts";

interface Write extends ParkedRequest {
  readonly request: GroupWrite;
  /** Numbers the writes of a group in the order of their arrival. */
  readonly arrival: number;
  readonly bytes: number;
  readonly isExempt?: boolean;
}

/** The waits of parked writes, by their arrival. */
type Waits = Map<number, Wait>;

/**
 * A write of keys is also listed under the first name, and a `clear` under the second. Each waits for the
 * other.
 */
const [ANY_KEY, ALL_KEYS] = [" any", " all"];

/**
 * The writes that wait for the disk, or for room in their keyspace. A client of the binary protocol may send
 * several writes of a key without waiting for the responses, so the later ones wait here too. A Redis
 * connection orders its calls by itself.
 */
export class ParkedWrites<Queued extends Write> {
  bytes = 0;
  /** The number of writes that are not exempt from the queue's limit (`WaitingWrite.isExempt`). */
  limitedCount = 0;
  readonly #parked: Parked<Queued>;
  /** By `namesOf`. */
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

  /** The wait of an earlier write that this one must not overtake. */
  waitBefore({ request, arrival }: Write): Wait | undefined {
    if (this.#byKey.size === 0) return undefined;
    for (const name of namesOf(request, ALL_KEYS, ANY_KEY)) {
      const wait = earlierIn(this.#byKey.get(name), arrival);
      if (wait !== undefined) return wait;
    }
    return undefined;
  }

  add(write: Queued, wait: Wait): void {
    const { request, arrival, bytes } = write;
    this.#parked.add(write, wait);
    this.bytes += bytes;
    if (!write.isExempt) this.limitedCount++;
    for (const name of namesOf(request, ANY_KEY, ALL_KEYS))
      this.#byKey.set(name, (this.#byKey.get(name) ?? new Map()).set(arrival, wait));
  }

  takeReady(): readonly Queued[] {
    return this.#forget(this.#parked.takeReady());
  }

  /** See `Parked.takeOlder`. */
  takeOlder(startedBeforeMs: number): readonly Queued[] {
    return this.#forget(this.#parked.takeOlder(startedBeforeMs));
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

/** The names of a write within its keyspace: those of its keys and `withKeys`, or `ofClear` for a `clear`. */
function namesOf(request: GroupWrite, withKeys: string, ofClear: string): readonly string[] {
  const keys = nativeKeysOf(request).map((key) => `:${nameOfBytes(key)}`);
  const names = request.kind === "clear" ? [ofClear] : keys.length > 0 ? [...keys, withKeys] : [];
  return names.map((name) => `${"keyspace" in request ? (request.keyspace ?? 0) : 0}${name}`);
}

function earlierIn(waits: Waits | undefined, arrival: number): Wait | undefined {
  for (const [other, wait] of waits ?? []) if (other < arrival) return wait;
  return undefined;
}
