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
 * The writes that wait for the disk, or for room in their keyspace. A client of the binary protocol may send several writes of a key without waiting for the responses,
 * so the later ones wait here too. A Redis connection orders its calls by itself.
 */
export class ParkedWrites<Queued extends Write> {
  bytes = 0;
  /** The number of writes that are not exempt from the queue's limit (`WaitingWrite.isExempt`). */
  limitedCount = 0;
  readonly #parked: Parked<Queued>;
  /** By the name of a key, whatever its keyspace. */
  readonly #byKey = new Map<string, Waits>();
  /** Of all writes that name a key, and of all `clear` requests. */
  readonly #keyed: Waits = new Map();
  readonly #clears: Waits = new Map();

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
    if (this.#keyed.size === 0 && this.#clears.size === 0) return undefined;
    if (request.kind === "clear") return earlierIn(this.#keyed, arrival);
    for (const key of nativeKeysOf(request)) {
      const wait = earlierIn(this.#byKey.get(nameOfBytes(key)), arrival) ?? earlierIn(this.#clears, arrival);
      if (wait !== undefined) return wait;
    }
    return undefined;
  }

  add(write: Queued, wait: Wait): void {
    const { request, arrival, bytes } = write;
    this.#parked.add(write, wait);
    this.bytes += bytes;
    if (!write.isExempt) this.limitedCount++;
    if (request.kind === "clear") this.#clears.set(arrival, wait);
    for (const name of nativeKeysOf(request).map(nameOfBytes)) {
      this.#keyed.set(arrival, wait);
      this.#byKey.set(name, (this.#byKey.get(name) ?? new Map()).set(arrival, wait));
    }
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
      this.#keyed.delete(arrival);
      this.#clears.delete(arrival);
      for (const name of nativeKeysOf(request).map(nameOfBytes)) {
        const waits = this.#byKey.get(name);
        if (waits?.delete(arrival) && waits.size === 0) this.#byKey.delete(name);
      }
    }
    return writes;
  }
}

function earlierIn(waits: Waits | undefined, arrival: number): Wait | undefined {
  for (const [other, wait] of waits ?? []) if (other < arrival) return wait;
  return undefined;
}
