/** Warms up and times the rows of the workload `commands`. */
import type { Effort } from "../harness/harness.ts";
import { tell } from "../harness/output.ts";
import { median } from "../harness/statistics.ts";
import { orderOfTurns } from "../harness/turns.ts";
import type { Load, Row } from "./group.ts";

export interface Timing {
  readonly what: string;
  readonly beside?: string | undefined;
  /** The CPU time per request of `ours`, `baseline` and `peer`. Empty after a failure. */
  readonly micros: Readonly<Record<string, number>>;
  readonly failure?: string | undefined;
}

type CpuClock = (process: Load["process"]) => number;

/** A row above this ratio is slow. */
export const SLOW_RATIO = 10;
/** The first rows of a run also warm up the code that all share: row n takes 1 + this / n times as long. */
const SHARED_WARM_UPS = 30;
/** A slow row is measured again after this many further warm-ups, in case its code was not yet compiled. */
const FURTHER_WARM_UPS = 4;
/** The peers are cheaper, so they serve as many requests in a shorter turn. */
const PEER_SHARE = 0.5;

export class Stopwatch {
  readonly #effort: Effort;
  readonly #microsOf: CpuClock;
  #warmedRows = 0;

  constructor(effort: Effort, microsOf: CpuClock) {
    this.#effort = effort;
    this.#microsOf = microsOf;
  }

  /** All rows warm up before the first is timed, which gives the compiler's threads time to finish. */
  async measure(rows: readonly Row[]): Promise<Timing[]> {
    const failures = new Map<Row, string>();
    const times = new Map<Row, Timing["micros"]>();
    const forEachRow = async (
      step: string,
      run: (row: Row) => Promise<unknown> | undefined,
    ): Promise<void> => {
      for (const row of rows.filter((each) => !failures.has(each))) {
        if (process.stderr.isTTY) tell(`${row.what}: ${step}`);
        await run(row)?.catch((error: Error) => failures.set(row, error.message));
      }
    };
    tell(rows[0]!.what);
    await forEachRow("comparing", (row) => row.compare?.());
    await forEachRow("warming up", (row) => this.#warmUp(row, 1 + SHARED_WARM_UPS / ++this.#warmedRows));
    await forEachRow("timing", async (row) => {
      let micros = await this.#time(row);
      if (row.beside === undefined && Math.max(...Object.values(micros)) > SLOW_RATIO * micros.peer!) {
        await this.#warmUp(row, FURTHER_WARM_UPS);
        micros = await this.#time(row);
      }
      await row.confirm?.();
      times.set(row, micros);
    });
    return rows.map((row) => ({
      what: row.what,
      beside: row.beside,
      micros: times.get(row) ?? {},
      failure: failures.get(row),
    }));
  }

  async #warmUp({ loads, peer, beside }: Row, factor: number): Promise<void> {
    const seconds = factor * this.#effort.warmup;
    for (const load of Object.values(loads)) await runFor(load, seconds, this.#microsOf);
    if (beside !== undefined) await runFor(peer, PEER_SHARE * seconds, this.#microsOf);
  }

  async #time({ loads, peer }: Row): Promise<Timing["micros"]> {
    const { rounds, scale } = this.#effort;
    const sides = Object.entries({ ...loads, peer }).map(([name, load]) => ({
      name,
      load,
      turns: [] as number[],
    }));
    for (let round = 0; round < rounds; round++)
      for (const { load, turns } of orderOfTurns(sides, round))
        turns.push(await runFor(load, load === peer ? PEER_SHARE * scale : scale, this.#microsOf));
    return Object.fromEntries(sides.map(({ name, turns }) => [name, median(turns)]));
  }
}

/** Sends batches for `seconds`, and at least one. Returns the CPU time of their timed phases per request. */
async function runFor(load: Load, seconds: number, microsOf: CpuClock): Promise<number> {
  let [micros, requests, isTiming] = [0, 0, false];
  const setTiming = (isTimed: boolean): void => {
    if (isTimed !== isTiming) micros += (isTimed ? -1 : 1) * microsOf(load.process);
    isTiming = isTimed;
  };
  const endMs = performance.now() + seconds * 1000;
  do {
    for (const { isTimed, send } of load.next()) {
      setTiming(isTimed);
      await send();
    }
    requests += load.requests;
  } while (performance.now() < endMs);
  setTiming(false);
  return micros / requests;
}
