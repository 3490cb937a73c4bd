/** Large data sets and a steady load on them, through the client library. */
import type { Client } from "../../src/client/client.ts";
import { seededRandom } from "../../src/lib/prng.ts";

const VALUE_BYTES = 1000;
const LOADERS = 128;
const random = seededRandom(1);
/** The source of incompressible values. */
const NOISE = Uint8Array.from({ length: 64 * VALUE_BYTES }, () => random.below(256));

interface LoadShape {
  readonly keys: number;
  readonly clients: number;
  /** The fraction of requests that are gets. The others are puts. */
  readonly readShare: number;
}

/** A closed loop of clients on random keys. */
export class LibraryLoad {
  #latencies: number[] = [];
  #errors = 0;
  #isOver = false;
  readonly #loops: readonly Promise<void>[];

  constructor(client: Client, shape: LoadShape) {
    this.#loops = Array.from({ length: shape.clients }, () => this.#loop(client, shape));
  }

  /** The figures of the requests that ended since the last call. */
  take(): { p50Ms: number; p99Ms: number; maxMs: number; requests: number; errors: number } {
    const sorted = Float64Array.from(this.#latencies).sort();
    const at = (share: number) => round(sorted[Math.floor(share * (sorted.length - 1))] ?? Number.NaN);
    const figures = { p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
    const taken = { ...figures, requests: sorted.length, errors: this.#errors };
    this.#latencies = [];
    this.#errors = 0;
    return taken;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #loop(client: Client, { keys, readShare }: LoadShape): Promise<void> {
    while (!this.#isOver) {
      const number = random.below(keys);
      const sinceMs = performance.now();
      try {
        if (random.float() < readShare) await client.get(keyOf(number));
        else await client.put(keyOf(number), someValue(number));
        this.#latencies.push(performance.now() - sinceMs);
      } catch {
        this.#errors++;
      }
    }
  }
}

/** Writes `mib` MiB of values, and returns the number of keys. */
export async function fill(client: Client, mib: number): Promise<number> {
  const keys = Math.ceil((mib * 1024 * 1024) / VALUE_BYTES);
  let next = 0;
  const loader = async (): Promise<void> => {
    for (let number = next++; number < keys; number = next++)
      await client.put(keyOf(number), someValue(number));
  };
  await Promise.all(Array.from({ length: LOADERS }, loader));
  return keys;
}

export function round(value: number): number {
  return Math.round(value * 100) / 100;
}

function keyOf(number: number): string {
  return `key:${String(number).padStart(9, "0")}`;
}

function someValue(number: number): Uint8Array {
  const at = (number * 7919) % (NOISE.length - VALUE_BYTES);
  return NOISE.subarray(at, at + VALUE_BYTES);
}
