import { expect, test } from "bun:test";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import type { CachedReads, FileHandle } from "../../env/env.ts";
import { DiskReads, NOT_IN_MEMORY } from "./disk-reads.ts";
import { READ_BUFFER_BYTES } from "./read-buffer.ts";

const FETCH_MS = 50;

/** A page cache as in Linux 6.1, where a read that misses starts no fetch. */
class Kernel implements CachedReads {
  readonly clock = new VirtualClock();
  readonly disk = new DiskReads(this.clock, { info() {} });
  /** When each requested position arrives. */
  readonly arrivals = new Map<number, number>();
  inFlightMax = 0;
  readonly #file = { path: "table", cached: this, read: () => 1 } as unknown as FileHandle;

  read(_target: Uint8Array, _length: number, position: number): boolean {
    return (this.arrivals.get(position) ?? Number.POSITIVE_INFINITY) <= this.clock.nowMs();
  }

  start(_length: number, position: number): void {
    const nowMs = this.clock.nowMs();
    if (!this.arrivals.has(position)) this.arrivals.set(position, nowMs + FETCH_MS);
    this.inFlightMax = Math.max(
      this.inFlightMax,
      [...this.arrivals.values()].filter((ms) => ms > nowMs).length,
    );
  }

  fetch(length: number, position: number): Promise<boolean> {
    this.start(length, position);
    const leftMs = Math.max(0, this.arrivals.get(position)! - this.clock.nowMs());
    return new Promise((resolve) => this.clock.timer(leftMs, () => resolve(true)));
  }

  /** Reads as a request does, which runs again after each miss. Returns the number of its runs. */
  async request(position: number, length: number, mayWait = false): Promise<number> {
    for (let runs = 1; ; runs++) {
      this.disk.mayWait = mayWait;
      try {
        this.disk.read(this.#file, new Uint8Array(0), length, position);
        return runs;
      } catch (error) {
        if (error !== NOT_IN_MEMORY) throw error;
      }
      await new Promise<void>((resolve) => this.disk.takeWait()!.whenOver(resolve));
    }
  }

  /** Sends `count` requests at once, and returns the runs of each. */
  async requests(count: number, length = 4096): Promise<number[]> {
    const runs: number[] = [];
    for (let i = 0; i < count; i++) void this.request(i * length, length).then((made) => runs.push(made));
    await this.clock.until(() => runs.length === count);
    return runs;
  }
}

test.each([4096, 2 * READ_BUFFER_BYTES])("reads of %d bytes are fetched together", async (length) => {
  const kernel = new Kernel();
  await kernel.requests(50, length);
  expect(kernel.inFlightMax).toBe(50);
  expect(kernel.clock.nowMs()).toBeLessThan(2 * FETCH_MS);
});

test("a request whose data has arrived is not queued again behind other requests", async () => {
  const kernel = new Kernel();
  expect(new Set(await kernel.requests(1000))).toEqual(new Set([2]));
  expect(kernel.inFlightMax).toBe(128);
  expect(kernel.clock.nowMs()).toBeLessThan(10 * FETCH_MS);
});

test("fetches that the kernel has dropped are started again together", async () => {
  const kernel = new Kernel();
  const done = kernel.requests(50);
  kernel.arrivals.clear();
  await done;
  expect(kernel.clock.nowMs()).toBeLessThan(3 * FETCH_MS);
});

test("a read that may wait starts no fetch, which would keep the kernel from reading ahead", async () => {
  const kernel = new Kernel();
  await kernel.request(0, 4096, true);
  expect(kernel.arrivals.size).toBe(0);
});
