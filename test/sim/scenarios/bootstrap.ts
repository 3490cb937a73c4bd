import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedFaults } from "../faults/faults.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface FounderDiskLossOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly founders: readonly SimulatedMachine[];
  readonly faults: Pick<SimulatedFaults, "takeDown" | "bringUp" | "cutOff" | "wipe">;
}

/**
 * Long enough for a majority of the founders to elect a leader and to commit something, if they were allowed
 * to.
 */
const WITHOUT_MS = 1500;
/** Longest time until a disk is lost in runs that lose it while the founders still record each other. */
const NOTING_MS_MAX = 600;
/** Long enough for an election without the founders that are down. */
const MEETING_MS = 2500;
/** Longest wait for the new disk. */
const REPLACED_MS_MAX = 300;

/**
 * A minority of the founders starts late or is cut off. One of the others loses its disk. It then meets the
 * late founders with an empty disk, while the founders that knew it are down or cut off.
 *
 * Each half of this run has a majority of the founders. The two have only one founder in common, and that one
 * has lost all its promises. So no majority may serve before all founders have met. Call this when the
 * machines have just booted.
 */
export async function loseFounderDisk({
  clock,
  random,
  founders,
  faults,
}: FounderDiskLossOptions): Promise<void> {
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => clock.timer(ms, resolve));
  const lateCount = Math.floor((founders.length - 1) / 2);
  if (lateCount === 0) return;
  const first = random.below(founders.length);
  const lost = founders[first]!;
  const following = [...founders.slice(first + 1), ...founders.slice(0, first)];
  const others = random.below(2) === 0 ? following : following.toReversed();
  const late = others.slice(0, lateCount);
  const known = others.slice(lateCount);
  const isSoon = random.below(4) === 0;
  const withoutMs = isSoon ? random.float() * NOTING_MS_MAX : WITHOUT_MS * (1 + random.float());
  const absent = random.below(2) === 0 ? late.filter((machine) => faults.takeDown(machine)) : [];
  faults.cutOff(late, withoutMs);
  await sleep(withoutMs);

  if (!faults.wipe(lost)) return;
  const meetingMs = MEETING_MS * (1 + random.float());
  for (const machine of absent) faults.bringUp(machine);
  // A founder that is only cut off keeps its memory. One that was down restarts with what it wrote to its
  // disk.
  const away = random.below(2) === 0 ? known.filter((machine) => faults.takeDown(machine)) : [];
  faults.cutOff(known, meetingMs);
  await sleep(random.float() * REPLACED_MS_MAX);
  faults.bringUp(lost);
  await sleep(meetingMs);
  for (const machine of away) faults.bringUp(machine);
}
