/**
 * Rounds of lasting faults. In each round, a heavy load begins, up to three faults follow, and the checks of
 * progress run while both last. Then the load ends, and the faults end once all pauses have.
 */
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { CHECK_MS, PAUSE_MS_MAX, type ProgressChecks } from "../checks/progress-checks.ts";
import type { HeavyLoad } from "../clients/heavy-load.ts";
import type { LastingFaults } from "./lasting-faults.ts";

export interface LastingRound {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly load: HeavyLoad;
  readonly faults: LastingFaults;
  readonly checks: ProgressChecks;
  /** Whether the round begins with indexes, and with restarts that build them. */
  readonly buildsIndexes: boolean;
  readonly hasLoad: boolean;
}

const FAULTS_MS = { from: 700, until: 2000 };
/** After the last fault, a group has ten election timeouts to settle, and is then watched for longer. */
const LOAD_MS = 13_000;
const ROUND_MS = LOAD_MS + PAUSE_MS_MAX + 1500;
/** The longest time of a round, including the creation of indexes. */
export const ROUND_MS_MAX = 120_000;

export async function runRound(round: LastingRound): Promise<void> {
  const { clock, random, load, faults, checks } = round;
  const sleep = (delayMs: number) => new Promise<void>((resolve) => clock.timer(delayMs, resolve));
  if (round.buildsIndexes) {
    await load.createIndexes();
    faults.restartSlowly();
    await sleep(FAULTS_MS.until);
  }
  const startMs = clock.nowMs();
  checks.restart();
  if (round.hasLoad) load.start(LOAD_MS / 2);
  for (let left = [1, 1, 2, 2, 3][random.below(5)]!; left > 0; left--) {
    const delayMs = FAULTS_MS.from + random.below(FAULTS_MS.until - FAULTS_MS.from);
    clock.timer(delayMs, () => faults.inject(startMs + ROUND_MS));
  }
  for (; clock.nowMs() < startMs + LOAD_MS; await sleep(CHECK_MS)) checks.checkGroups();
  load.stop();
  while (!checks.checkPauses() && clock.nowMs() < startMs + ROUND_MS) await sleep(CHECK_MS);
  await sleep(startMs + ROUND_MS - clock.nowMs());
  faults.heal();
}
