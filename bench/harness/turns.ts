/** The speed of a shared machine drifts, so the sides of a comparison take turns. */
import type { Sample } from "./meter.ts";
import { tell } from "./output.ts";

export interface Measured<Figures = Sample> {
  readonly what: string;
  /** By the name of the side, one element for each round. This checkout is the side `ours`. */
  readonly samples: Readonly<Record<string, readonly Figures[]>>;
}

export interface Turns {
  readonly rounds: number;
  /** Additional rounds at the start, whose results are dropped. */
  readonly warmUpRounds?: number;
}

/** Measures each side once per round, in alternating order. A side that is `undefined` is left out. */
export async function takeTurns<Side, Figures>(
  what: string,
  sides: Readonly<Record<string, Side | undefined>>,
  { rounds, warmUpRounds = 0 }: Turns,
  measure: (side: Side, round: number) => Promise<Figures>,
): Promise<Measured<Figures>> {
  const names = Object.keys(sides).filter((name) => sides[name] !== undefined);
  const samples = Object.fromEntries(names.map((name): [string, Figures[]] => [name, []]));
  for (let round = -warmUpRounds; round < rounds; round++) {
    tell(`${what}: ${round < 0 ? "warming up" : `round ${round + 1} of ${rounds}`}`);
    for (const name of orderOfTurns(names, round)) {
      const sample = await measure(sides[name]!, round);
      if (round >= 0) samples[name]!.push(sample);
    }
  }
  return { what, samples };
}

export function orderOfTurns<Side>(sides: readonly Side[], round: number): readonly Side[] {
  return round % 2 === 0 ? sides : sides.toReversed();
}
