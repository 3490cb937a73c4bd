/**
 * Makes every call to the file system fail in random runs: once, or from then on until there is space again.
 * No acknowledged write may be lost, no read may be wrong, and every error must be one that the docstrings
 * name.
 */
import { expect, test } from "bun:test";
import { type FileAccess, type FileOperation, MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { rounds } from "../../test/support/rounds.ts";
import { testSeed } from "../../test/support/seed.ts";
import { StoreHistory } from "../../test/support/store-history.ts";
import { checkCheckpoints, openStore, runStore, settle } from "../../test/support/store-run.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { FileError } from "../env/env.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import type { DurableEngine } from "./engine.ts";
import { StorageError } from "./storage-error.ts";

type Call = FileOperation | FileAccess;

const ACCESSES: readonly Call[] = ["open", "read", "list"];
const SYNCS: readonly Call[] = ["sync", "syncDirectory"];
/** Calls that need disk space. */
const SPACE: readonly Call[] = ["create", "write", "makeDirectory", "rename", "link"];
const CHANGES: readonly Call[] = [...SPACE, "truncate", "remove", "removeDirectory"];
/** Calls that need a file descriptor. */
const OPENS: readonly Call[] = ["create", "open"];
/** Calls that a run does not make. */
const UNUSED: readonly Call[] = ["link", "truncate", "removeDirectory", "list"];

interface Fault {
  readonly call: Call;
  /** Which of these calls fails, counted from 1. */
  readonly nth: number;
  readonly code: "EIO" | "ENOSPC" | "EMFILE";
  /** For this many milliseconds after it, all other calls that need the same fail too. */
  readonly lastsMs: number;
}

/** Makes a disk fail. The result says whether it did. */
function inject(fs: MemoryFileSystem, fault: Fault, clock: VirtualClock, seed: number): () => boolean {
  let calls = 0;
  let untilMs = Number.NEGATIVE_INFINITY;
  const alike = fault.code === "EMFILE" ? OPENS : SPACE;
  fs.partialWrites = seededRandom(seed + fault.nth);
  const before = (call: Call, path: string): void => {
    const isIt = call === fault.call && ++calls === fault.nth;
    if (isIt) untilMs = clock.nowMs() + fault.lastsMs;
    if (isIt || (alike.includes(call) && clock.nowMs() < untilMs))
      throw new FileError(fault.code, `${path}: the disk was told to fail`);
  };
  fs.onOperation = before;
  fs.onAccess = before;
  return () => calls >= fault.nth;
}

function heal(fs: MemoryFileSystem): void {
  fs.onOperation = undefined;
  fs.onAccess = undefined;
}

/** The result of a run. */
class Outcome {
  readonly fatal: Error[] = [];
  /** Error codes of calls into the store. */
  readonly codes = new Set<string>();
  /** Error codes of opening and closing it. */
  readonly ends = new Set<string>();

  readonly onError = (error: unknown): void => {
    this.codes.add(documentedCode(error));
  };
  readonly onEnd = (error: unknown): void => {
    this.ends.add(documentedCode(error));
  };
}

/** The code of a documented error. Throws any other error. */
function documentedCode(error: unknown): string {
  if (error instanceof StorageError || error instanceof FileError) return error.code;
  throw error;
}

/**
 * After a failure everything must be refused. Otherwise everything must work, at the latest after a while.
 */
async function checkEnd(
  engine: DurableEngine,
  history: StoreHistory,
  outcome: Outcome,
  clock: VirtualClock,
): Promise<void> {
  // Background attempts may also make the store fail while the disk has a fault.
  await clock.until(() => engine.readOnlyReason === undefined || outcome.fatal.length > 0);
  if (outcome.fatal.length > 0) {
    const durable = history.durableLogged;
    await expect(history.write([])).rejects.toMatchObject({ code: "FAILED" });
    await expect(history.flush()).rejects.toMatchObject({ code: "FAILED" });
    expect(() => engine.getSync(utf8("key"))).toThrow("has failed");
    expect(history.durableLogged).toBe(durable);
    return;
  }
  await history.write([{ kind: "put", key: "last", value: "word" }]);
  await history.flush();
}

/** Runs the seed with a fault, and checks the run and its leftovers. False if the run had no such call. */
async function faultRun(seed: number, steps: number, fault: Fault): Promise<boolean> {
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const history = new StoreHistory();
  const outcome = new Outcome();
  const hasFailed = inject(fs, fault, clock, seed);
  const run = runStore({
    ...{ fs, seed, steps, history, clock, onError: outcome.onError },
    onFatal: (error) => outcome.fatal.push(error),
    atEnd: (engine) => checkEnd(engine, history, outcome, clock),
  });
  await run.catch(outcome.onEnd);
  if (!hasFailed()) {
    expect([...outcome.codes, ...outcome.ends]).toEqual([]);
    return false;
  }
  heal(fs);
  checkOutcome(fault, outcome, history.hasBegun);
  // After a restart of the process everything written is there, but not after a power loss.
  const disk = fault.nth % 2 === 0 ? fs : fs.crash(seededRandom(seed));
  const engine = await settle(clock, openStore(disk, seed, clock));
  history.checkRecovered(engine);
  await settle(clock, engine.close());
  await checkCheckpoints(disk, history, seed);
  return true;
}

function checkOutcome({ call, code }: Fault, { fatal, codes, ends }: Outcome, wasOpen: boolean): void {
  // A sync that fails for lack of space is as final as any other.
  const documented: string[] = [code];
  if (code === "EIO" || SYNCS.includes(call)) documented.push("FAILED");
  if (code !== "EIO") documented.push("READ_ONLY");
  expect(documented).toEqual(expect.arrayContaining([...codes, ...ends]));
  if (!documented.includes("FAILED")) expect(fatal).toEqual([]);
  // Opening rejects; an open store calls `onFatal` once.
  if (!wasOpen) expect([fatal.length, codes.size, ends.size]).toEqual([0, 0, 1]);
  else if (codes.has("FAILED")) expect(fatal.length).toBe(1);
  else expect(fatal.length).toBeLessThanOrEqual(1);
}

/** Makes `RUNS` runs with faults, from this seed on. */
const SEED = testSeed("lsm-faults") % 1_000_000;
const RUNS = rounds(1, 3);

/** Makes every call of a kind fail, one per run; `everyNth` skips some. Returns the number of runs. */
async function everyCall(call: Call, code: Fault["code"], lastsMs: number, everyNth = 1): Promise<void> {
  let faults = 0;
  for (let seed = SEED; seed < SEED + RUNS; seed++) {
    for (let nth = 1 + (seed % everyNth); ; nth += everyNth) {
      await telling(`${code} at ${call} number ${nth} of seed ${seed}, for ${lastsMs} ms`, async () => {
        if (!(await faultRun(seed, 30, { call, nth, code, lastsMs }))) nth = Number.POSITIVE_INFINITY;
      });
      if (nth === Number.POSITIVE_INFINITY) break;
      faults++;
    }
  }
  if (!UNUSED.includes(call)) expect(faults).toBeGreaterThan(0);
}

async function telling(where: string, action: () => Promise<void>): Promise<void> {
  try {
    await action();
  } catch (error) {
    throw new Error(`${where}: ${(error as Error).message}`, { cause: error });
  }
}

for (const call of [...SYNCS, ...CHANGES]) {
  test(`EIO at every ${call}: the store stops, and nothing that was acknowledged is lost`, async () => {
    await everyCall(call, "EIO", 0);
  });
}

for (const call of ACCESSES) {
  test(`EIO at ${call}: the caller is told, or the store stops`, async () => {
    await everyCall(call, "EIO", 0, 5);
  });
}

for (const call of [...SPACE, ...SYNCS]) {
  test(`ENOSPC at every ${call}, once or for a while: the store goes on when there is space`, async () => {
    await everyCall(call, "ENOSPC", 0);
    await everyCall(call, "ENOSPC", 200);
  });
}

for (const call of OPENS) {
  test(`EMFILE at every ${call}, once or for a while: the store goes on when files can be opened`, async () => {
    await everyCall(call, "EMFILE", 0, 3);
    await everyCall(call, "EMFILE", 200, 3);
  });
}

/** A disk with the tables and logs of a crash, and the states that may be on it. */
async function crashedStore(seed: number): Promise<{ disk: MemoryFileSystem; history: StoreHistory }> {
  const fs = new MemoryFileSystem();
  const history = new StoreHistory();
  let disk = fs;
  const atEnd = async (): Promise<void> => {
    disk = fs.crash(seededRandom(seed));
  };
  await runStore({ fs, seed, steps: 40, history, atEnd }).catch(() => {});
  return { disk, history };
}

test("a fault while a store is opened is reported, and the next attempt finds everything", async () => {
  let faults = 0;
  for (let seed = SEED; seed < SEED + RUNS; seed++) {
    const { disk, history } = await crashedStore(seed);
    for (const call of [...SYNCS, ...CHANGES, ...ACCESSES]) {
      for (const code of ["EIO", "ENOSPC"] as const) {
        for (let nth = 1; ; nth++) {
          const fault = { call, nth, code, lastsMs: 0 };
          let isOver = false;
          await telling(`${code} at ${call} number ${nth} of opening seed ${seed}`, async () => {
            isOver = !(await openingRun(disk.copy(), seed, fault, history));
          });
          if (isOver) break;
          faults++;
        }
      }
    }
  }
  expect(faults).toBeGreaterThan(50);
});

/** Opens a store with a fault, closes it, and opens it again without one. False if there was no such call. */
async function openingRun(
  fs: MemoryFileSystem,
  seed: number,
  fault: Fault,
  history: StoreHistory,
): Promise<boolean> {
  const clock = new VirtualClock();
  const outcome = new Outcome();
  const hasFailed = inject(fs, fault, clock, seed);
  let isOpen = false;
  const life = openStore(fs, seed, clock, undefined, (error) => outcome.fatal.push(error)).then((engine) => {
    isOpen = true;
    return engine.close();
  });
  await settle(clock, life.catch(outcome.onEnd));
  if (!hasFailed()) return false;
  heal(fs);
  if (!isOpen) checkOutcome(fault, outcome, false);
  const disk = fault.nth % 2 === 0 ? fs : fs.crash(seededRandom(seed));
  const engine = await settle(clock, openStore(disk, seed, clock));
  history.checkRecovered(engine);
  await settle(clock, engine.close());
  return true;
}
