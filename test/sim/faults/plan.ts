/**
 * Plans the faults of a run. Each run draws from its seed which kinds of faults happen, how often, and how
 * long apart. So rare combinations occur in some of the runs.
 *
 * All faults are planned before the run starts, and each has its own seed. So one fault can be left out
 * without a change to the others, which is how a failing run shrinks.
 */
import type { Random } from "../../../src/lib/prng.ts";
import { FAULT_KINDS, type FaultKind } from "./fault-kinds.ts";

export interface PlannedFault {
  readonly number: number;
  readonly atMs: number;
  /** Never `members`: `MemberChanges` changes the members. */
  readonly kind: FaultKind;
  readonly durationMs: number;
  readonly seed: number;
}

/**
 * Draws how often each of `kinds` happens, and when. By default, the mean pause between two faults is drawn
 * too.
 */
export function planFaults(
  random: Random,
  kinds: readonly FaultKind[],
  fromMs: number,
  untilMs: number,
  pauseMs?: number,
): PlannedFault[] {
  const weights = FAULT_KINDS.map(() => 1 + random.below(1 << random.below(4)));
  const chosen = kinds.filter((kind) => kind !== "members");
  const meanPauseMs = pauseMs ?? 100 << random.below(4);
  const planned: PlannedFault[] = [];
  if (chosen.length === 0) return planned;
  const bag = chosen.flatMap((kind) => Array<FaultKind>(weights[FAULT_KINDS.indexOf(kind)]!).fill(kind));
  let atMs = fromMs + random.float() * 2 * meanPauseMs;
  for (let number = 0; atMs < untilMs; number++) {
    const kind = bag[random.below(bag.length)]!;
    const durationMs = random.float() * (random.below(4) === 0 ? 5000 : 800);
    planned.push({ number, atMs, kind, durationMs, seed: random.below(2 ** 31) });
    atMs += random.float() * 2 * meanPauseMs;
  }
  return planned;
}
