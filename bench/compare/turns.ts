import type { Comparison, Sample } from "./report.ts";

/** The programs of one row, by name. A side that is `undefined` is left out. */
export type Sides<Side> = { readonly ours: Side } & Readonly<Record<string, Side | undefined>>;

interface Turns {
  readonly rounds: number;
  readonly tell: (progress: string) => void;
}

/**
 * Measures the sides in alternating order. Compares `ours` with each other side, and `baseline` with each
 * peer.
 */
export async function compareInTurns<Side>(
  what: string,
  sides: Sides<Side>,
  measure: (side: Side) => Promise<Sample>,
  { rounds, tell }: Turns,
  warmUpRounds: number,
): Promise<Comparison[]> {
  const names = Object.keys(sides).filter((name) => sides[name] !== undefined);
  const results: Record<string, Sample>[] = [];
  for (let round = -warmUpRounds; round < rounds; round++) {
    tell(`${what}: ${round < 0 ? "warming up" : `round ${round + 1} of ${rounds}`}`);
    const samples: Record<string, Sample> = {};
    for (const name of round % 2 === 0 ? names : names.toReversed())
      samples[name] = await measure(sides[name]!);
    if (round >= 0) results.push(samples);
  }
  const pair = (side: string, peer: string): Comparison => ({
    what: side === "ours" ? what : `${what} (${side})`,
    peer,
    rounds: results.map((samples) => ({ ours: samples[side]!, peers: samples[peer]! })),
  });
  const others = names.filter((name) => name !== "ours");
  const peers = names.includes("baseline") ? others.filter((name) => name !== "baseline") : [];
  return [...others.map((name) => pair("ours", name)), ...peers.map((name) => pair("baseline", name))];
}
