import { type CachedReads, FileError, type FileHandle } from "../../../src/env/env.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { SimulatedProcess } from "./process.ts";

/** How a cold disk behaves. The cache reads these fields for each page, so a test may change them. */
export interface ColdDisk {
  readonly pageBytes: number;
  /** Whether the system can read without waiting. If not, the first such read of each file shows that. */
  readonly isSupported: boolean;
  /** The duration of the next fetch, in milliseconds. */
  readonly fetchMs: (random: Random) => number;
  /** A page is dropped at most this long after its arrival. */
  readonly keptMsMax: number;
  /** One in so many fetches fails. With 0 none does. */
  readonly failureChance: number;
}

/** The page is in memory from `arrivesMs` until `dropsMs`. */
interface Page {
  readonly arrivesMs: number;
  readonly dropsMs: number;
  readonly hasFailed: boolean;
}

/**
 * The page cache of a process with far more data than memory: a page is there only for a short time after its
 * fetch.
 */
export class PageCache {
  readonly #disk: ColdDisk;
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  readonly #pages = new Map<string, Page>();

  constructor(disk: ColdDisk, process: SimulatedProcess, random: Random) {
    this.#disk = disk;
    this.#process = process;
    this.#random = random;
  }

  /** `refuse` is called if a read shows that the file has no such reads. */
  readsOf(file: FileHandle, refuse: () => void): CachedReads {
    const process = this.#process;
    return {
      read: (target, length, position) => {
        if (!this.#disk.isSupported) refuse();
        if (!this.#disk.isSupported || process.isDead) return false;
        const pages = this.#request(file, length, position);
        const haveArrived = pages.every(({ arrivesMs }) => arrivesMs <= process.nowMs());
        return haveArrived && readsWhole(file, target, length, position);
      },
      start: (length, position) => {
        if (!process.isDead) this.#request(file, length, position);
      },
      fetch: async (length, position) => {
        const pages = this.#request(file, length, position);
        const isInside = !process.isDead && position + length <= file.size();
        await process.sleep(Math.max(0, ...pages.map(({ arrivesMs }) => arrivesMs - process.nowMs())));
        if (!isInside || pages.some(({ hasFailed }) => hasFailed)) return false;
        return readsWhole(file, new Uint8Array(length), length, position);
      },
    };
  }

  /** Starts to fetch the pages of a range that are neither in memory nor in flight. */
  #request({ path }: FileHandle, length: number, position: number): readonly Page[] {
    const { pageBytes } = this.#disk;
    const pages: Page[] = [];
    for (let number = Math.floor(position / pageBytes); number * pageBytes < position + length; number++) {
      const name = `${number} ${path}`;
      let page = this.#pages.get(name);
      if (page === undefined || page.dropsMs <= this.#process.nowMs()) {
        page = this.#fetch();
        this.#pages.set(name, page);
      }
      pages.push(page);
    }
    return pages;
  }

  #fetch(): Page {
    const { fetchMs, keptMsMax, failureChance } = this.#disk;
    const random = this.#random;
    const arrivesMs = this.#process.nowMs() + fetchMs(random);
    const hasFailed = failureChance > 0 && random.below(failureChance) === 0;
    return { arrivesMs, dropsMs: arrivesMs + (hasFailed ? 0 : random.float() * keptMsMax), hasFailed };
  }
}

/** As on Linux, a disk error is a miss here. Only the read that waits reports it. */
function readsWhole(file: FileHandle, target: Uint8Array, length: number, position: number): boolean {
  try {
    return file.read(target, 0, length, position) === length;
  } catch (error) {
    if (error instanceof FileError && error.code === "EIO") return false;
    throw error;
  }
}
