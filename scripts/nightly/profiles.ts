/** The kinds of simulator runs that the nightly and the search share. */

/** The flags of each profile, and its number of runs in the stage `simulator`. */
export const PROFILES: readonly { readonly flags: string; readonly runs: number }[] = [
  { flags: "", runs: 200 },
  { flags: "--documents", runs: 20 },
  { flags: "--scenario transactions --bundles", runs: 40 },
  { flags: "--scenario backup --bundles", runs: 20 },
  { flags: "--scenario gates", runs: 200 },
  { flags: "--damage", runs: 100 },
  { flags: "--search", runs: 40 },
  { flags: "--search --damage", runs: 40 },
];

export const RUNS_OF_STAGE = PROFILES.reduce((sum, { runs }) => sum + runs, 0);

export interface SimulatorRun {
  readonly seed: number;
  readonly flags: string;
}

/** Gives `count` consecutive seeds to the profiles, in proportion to their runs. */
export function spreadSeeds(firstSeed: number, count: number): SimulatorRun[] {
  const spread: SimulatorRun[] = [];
  let share = 0;
  for (const { flags, runs } of PROFILES) {
    share += runs;
    while (spread.length < Math.round((count * share) / RUNS_OF_STAGE))
      spread.push({ seed: firstSeed + spread.length, flags });
  }
  return spread;
}

/** Divides runs into series with the same flags and consecutive seeds, which can share processes. */
export function seriesOf(runs: readonly SimulatorRun[]): SimulatorRun[][] {
  const series: SimulatorRun[][] = [];
  for (const run of runs) {
    const previous = series.at(-1)?.at(-1);
    if (previous?.flags === run.flags && previous.seed + 1 === run.seed) series.at(-1)!.push(run);
    else series.push([run]);
  }
  return series;
}

/** The command that repeats a run. */
export function commandOf({ seed, flags }: SimulatorRun): string {
  return `bun run sim --seed ${seed} ${flags}`.trimEnd();
}
