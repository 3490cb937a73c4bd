/**
 * Random runs on a store with tiny limits, so that everything happens often: all kinds of batches, alone and
 * concurrent, edits, flushes, compactions, and reads of snapshots meanwhile. Time and threads are virtual, so
 * one seed gives the same run, operation by operation, as long as the disk behaves the same.
 */

import { utf8 } from "../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import type { DurableEngine, KeySpan, SealListener, Snapshot } from "../../src/storage/engine.ts";
import { openLsm } from "../../src/storage/lsm.ts";
import type { LsmOptions } from "../../src/storage/lsm-options.ts";
import { inlineBackground } from "./inline-background.ts";
import type { MemoryFileSystem } from "./memory-fs.ts";
import { type Change, checkState, type StoreHistory, type StoreState } from "./store-history.ts";
import { VirtualClock } from "./virtual-clock.ts";

export const STORE_DIRECTORY = "/d/store";

const SMALL: Partial<LsmOptions> = {
  memtableBytes: 500,
  blockBytes: 64,
  tableBytes: 300,
  manifestBytes: 600,
  level0Tables: 2,
  level1Bytes: 300,
  levelSizeRatio: 3,
  retryMs: 20,
};

const silent = (): void => {};

/** Options that depend on the seed: log files of one record, of several, and of more than a disk block. */
function optionsOf(seed: number): Partial<LsmOptions> {
  const walFileBytes = [200, 20_000, 1][seed % 3]!;
  return { ...SMALL, walFileBytes, blockCacheBytes: seed % 2 === 0 ? 0 : 100_000 };
}

/** Opens the store like the run of `seed`. `fatal` gets the errors of `onFatal`. */
export function openStore(
  fs: MemoryFileSystem,
  seed: number,
  clock: VirtualClock,
  listener?: SealListener,
  fatal: (error: Error) => void = silent,
  directory = STORE_DIRECTORY,
): Promise<DurableEngine> {
  const random = seededRandom(seed);
  // Jobs take some time, so that writes go on meanwhile.
  const pause = (): Promise<void> => new Promise((resolve) => clock.timer(random.below(3), resolve));
  const log = { debug: silent, info: silent, warn: silent, error: silent };
  const env = { fs, background: inlineBackground(fs, pause), clock, log };
  return openLsm(env, directory, { ...optionsOf(seed), onFatal: fatal }, listener);
}

/** After this many steps of the clock the run must be stuck. */
const STEPS_MAX = 50_000;

/**
 * Advances the virtual time until `promise` is settled, and resolves like it. Rejects if that never happens.
 */
export async function settle<Result>(clock: VirtualClock, promise: Promise<Result>): Promise<Result> {
  let isSettled = false;
  const watched = promise.finally(() => {
    isSettled = true;
  });
  watched.catch(silent);
  for (let steps = 0; !isSettled; steps++) {
    if (steps === STEPS_MAX)
      throw new Error(`the promise is not settled after ${STEPS_MAX} steps of the clock`);
    await clock.step();
  }
  return watched;
}

/** Checks a history's checkpoints: the acknowledged ones exist, and all existing ones are complete. */
export async function checkCheckpoints(
  fs: MemoryFileSystem,
  history: StoreHistory,
  seed: number,
): Promise<void> {
  const clock = new VirtualClock();
  for (const checkpoint of history.checkpoints) {
    const { directory, isDurable } = checkpoint;
    if (!fs.exists(directory)) {
      if (isDurable) throw new Error(`${directory} was acknowledged, but does not exist`);
      continue;
    }
    const engine = await settle(clock, openStore(fs, seed, clock, undefined, undefined, directory));
    history.checkCheckpoint(engine, checkpoint);
    await settle(clock, engine.close());
  }
}

/** Handles an error of a call. The run goes on if this returns, and ends if it throws. */
export type OnError = (error: unknown) => void;

export interface RunOptions {
  readonly fs: MemoryFileSystem;
  readonly seed: number;
  /** Records what is written, and knows the earlier content. */
  readonly history: StoreHistory;
  readonly steps: number;
  readonly clock?: VirtualClock;
  readonly onError?: OnError;
  readonly onFatal?: (error: Error) => void;
  /** Called before the store is closed. */
  readonly atEnd?: (engine: DurableEngine) => Promise<void>;
}

/**
 * Opens the store, does random work on it and closes it. Rejects with an error that `onError` throws, or that
 * opening or closing causes.
 */
export async function runStore(options: RunOptions): Promise<void> {
  const clock = options.clock ?? new VirtualClock();
  await settle(clock, openAndRun(options, clock));
}

async function openAndRun(options: RunOptions, clock: VirtualClock): Promise<void> {
  const { fs, seed, history, onFatal } = options;
  const engine = await openStore(fs, seed, clock, history, onFatal);
  history.begin(engine);
  try {
    await new StoreRun(engine, clock, options).run();
    await options.atEnd?.(engine);
  } finally {
    await engine.close();
  }
}

/** An open snapshot with its expected content. */
interface Held {
  readonly snapshot: Snapshot;
  readonly state: StoreState;
}

class StoreRun {
  readonly #engine: DurableEngine;
  readonly #history: StoreHistory;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #seed: number;
  readonly #steps: number;
  readonly #onError: OnError;
  readonly #held: Held[] = [];
  readonly #underWay: Promise<void>[] = [];
  /** The errors of writes that ended late. */
  readonly #late: unknown[] = [];
  #batches = 0;
  #checkpoints = 0;

  constructor(engine: DurableEngine, clock: VirtualClock, { history, seed, steps, onError }: RunOptions) {
    this.#engine = engine;
    this.#history = history;
    this.#clock = clock;
    this.#random = seededRandom(seed);
    this.#seed = seed;
    this.#steps = steps;
    this.#onError =
      onError ??
      ((error) => {
        throw error;
      });
  }

  async run(): Promise<void> {
    for (let i = 0; i < this.#steps; i++) {
      try {
        await this.#step();
      } catch (error) {
        this.#onError(error);
      }
    }
    await Promise.all(this.#underWay);
    for (const error of this.#late) this.#onError(error);
    try {
      for (const held of this.#held.splice(0)) this.#letGo(held);
    } catch (error) {
      this.#onError(error);
    }
  }

  async #step(): Promise<void> {
    const random = this.#random;
    // Time advances by itself only when nothing else happens. A little more time lets flushes run beside
    // writes.
    if (random.below(2) === 0) this.#clock.advance(1);
    switch (random.below(18)) {
      case 0:
        return this.#history.write(this.#changes());
      case 1: {
        // All must be settled before the next step. The first error is reported.
        const kinds = [{}, { sync: false }, { wal: random.below(2) === 0 }];
        const writes = kinds.map((options) => this.#history.write(this.#changes(), options));
        for (const result of await Promise.allSettled(writes))
          if (result.status === "rejected") throw result.reason;
        return;
      }
      case 2:
        return this.#history.write(this.#changes(), { sync: false, wal: random.below(2) === 0 });
      case 3: {
        // Stays in flight during the next steps.
        const write = this.#history.write(this.#changes(), { sync: random.below(2) === 0 });
        this.#underWay.push(
          write.catch((error) => {
            this.#late.push(error);
          }),
        );
        return;
      }
      case 4:
        if (random.below(2) === 0) await this.#history.flush();
        return;
      case 5:
        return this.#sleep(random.below(6));
      case 6: {
        const held = this.#held.length > 2 ? this.#held.splice(random.below(3), 1)[0] : undefined;
        if (held !== undefined) this.#letGo(held);
        else this.#held.push({ snapshot: this.#engine.snapshot(), state: this.#history.now });
        return;
      }
      case 7:
        return checkState(this.#engine, this.#history.now, this.#history.time);
      case 8:
        return this.#history.advanceTime(this.#history.time + random.below(40));
      case 9:
        if (random.below(3) === 0)
          await this.#history.checkpoint(`/d/checkpoint${this.#seed}-${++this.#checkpoints}`);
        return;
      case 10:
        if (random.below(2) === 0) await this.#engine.compact(this.#span());
        return;
      case 11:
      case 12:
        for (let edits = random.below(12); edits > 0; edits--)
          this.#history.edit(this.#key(), random.below(12), `${++this.#batches}.`);
        return this.#engine.sealIfFull();
      default:
        this.#history.writeUnlogged(this.#changes());
        this.#engine.sealIfFull();
    }
  }

  #letGo({ snapshot, state }: Held): void {
    try {
      checkState(this.#engine, state, this.#history.time, snapshot);
    } finally {
      snapshot.release();
    }
  }

  /** A random span, which may be empty. */
  #span(): KeySpan {
    const key = (): Uint8Array | undefined =>
      this.#random.below(3) === 0 ? undefined : utf8(`key${this.#random.below(16)}`);
    return { gte: key(), lt: key() };
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.timer(ms, resolve));
  }

  #key(): string {
    return `key${String(this.#random.below(16)).padStart(2, "0")}`;
  }

  /** A few changes. No two batches write the same value. */
  #changes(): Change[] {
    const random = this.#random;
    const batch = ++this.#batches;
    return Array.from({ length: 1 + random.below(4) }, (_, index) => {
      switch (random.below(12)) {
        case 0:
        case 1:
          return { kind: "delete", key: this.#key() };
        case 2: {
          const [gte, lt] = [this.#key(), this.#key()].sort() as [string, string];
          return { kind: "deleteRange", gte, lt: random.below(4) === 0 ? "l" : lt };
        }
        default: {
          const value = `${batch}.${index}.${"v".repeat(random.below(40))}`;
          const expiresAt = random.below(5) === 0 ? this.#history.time + random.below(100) : 0;
          return { kind: "put", key: this.#key(), value, expiresAt };
        }
      }
    });
  }
}
