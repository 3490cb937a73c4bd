/** Nodes whose tables are on a disk that the test controls. */
import { FileError, type FileHandle } from "../../../src/env/env.ts";
import type { DiskReads } from "../../../src/storage/table/disk-reads.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "./memory-node.ts";
import { pushableClock } from "./pushable-clock.ts";

/**
 * Each entry gets a block of its own, and the engine caches none. No garbage survey runs during a test,
 * because its reads would fill the page cache at a random moment.
 */
const UNCACHED = { blockBytes: 16, blockCacheBytes: 1, garbageDelayMs: 3_600_000 };

export async function startColdNodes(count: number, options: MemoryNodeOptions = {}): Promise<ColdNode[]> {
  // A request whose runs cost much CPU time reads synchronously. Unless the test gives a clock, that must not
  // depend on the speed of the machine.
  const clock = { ...pushableClock(), cpuMs: () => 0 };
  const nodes = await startMemoryNodes(count, { clock, ...options, engine: UNCACHED });
  return nodes.map((node) => new ColdNode(node));
}

export class ColdNode {
  readonly memory: MemoryNode;
  readonly reads: DiskReads;
  /** `false`: like a system that cannot read without waiting. */
  isSupported = true;
  /** While set, reads of the bytes that are not in the page cache fail. */
  isFailing = false;
  /** While set, the page cache drops the bytes of each fetch before they are read. */
  isThrashing = false;
  /**
   * The point lookups that have waited for the disk. Scans always do, such as the search for expired keys.
   */
  blockingLookups = 0;
  readonly #cached = new Set<string>();
  #stall: PromiseWithResolvers<void> | undefined;

  constructor(memory: MemoryNode) {
    this.memory = memory;
    const { engine } = memory.node.components!;
    this.reads = engine.disk!;
    const getEntry = engine.getEntry.bind(engine);
    engine.getEntry = (...args) => {
      const before = sum(this.reads.blockingReads.buckets);
      const entry = getEntry(...args);
      if (sum(this.reads.blockingReads.buckets) > before) this.blockingLookups++;
      return entry;
    };
    const { fs } = memory;
    const open = fs.open.bind(fs);
    fs.open = (path, mode) => (mode === "read" ? this.#onDisk(open(path, mode)) : open(path, mode));
  }

  get fetches(): number {
    return sum(this.reads.fetches.buckets);
  }

  /** Moves all data to tables, and out of the page cache. */
  async chill(): Promise<void> {
    await this.memory.node.components!.engine.compact();
    this.dropPageCache();
  }

  dropPageCache(): void {
    this.#cached.clear();
  }

  /** No fetch ends until `resume`. */
  stall(): void {
    this.#stall = Promise.withResolvers();
  }

  resume(): void {
    this.#stall?.resolve();
    this.#stall = undefined;
  }

  #onDisk(file: FileHandle): FileHandle {
    const nameOf = (position: number): string => `${position} ${file.path}`;
    const fetch = async (_length: number, position: number): Promise<boolean> => {
      await new Promise(setImmediate);
      await this.#stall?.promise;
      if (!this.isFailing && !this.isThrashing) this.#cached.add(nameOf(position));
      return !this.isFailing;
    };
    const read = (target: Uint8Array, length: number, position: number): boolean => {
      if (this.#cached.has(nameOf(position))) return file.read(target, 0, length, position) === length;
      void fetch(length, position);
      return false;
    };
    const cached = {
      read,
      fetch,
      start: (length: number, position: number): void => void fetch(length, position),
    };
    const isSupported = (): boolean => this.isSupported;
    return {
      ...file,
      get cached() {
        return isSupported() ? cached : undefined;
      },
      read: (target, targetOffset, length, position) => {
        if (this.isFailing) throw new FileError("EIO", `cannot read ${file.path}`);
        if (!this.isThrashing) this.#cached.add(nameOf(position));
        return file.read(target, targetOffset, length, position);
      },
    };
  }
}

function sum(counts: ArrayLike<number>): number {
  return Array.from(counts).reduce((total, count) => total + count, 0);
}
