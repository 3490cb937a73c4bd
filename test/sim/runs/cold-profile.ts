import type { Random } from "../../../src/lib/prng.ts";
import type { ColdDisk } from "../world/page-cache.ts";
import type { SimulationOptions } from "./options.ts";
import type { Profile } from "./profile.ts";

/** The disks of a run whose data is far larger than memory. */
export interface ColdProfile extends Pick<ColdDisk, "pageBytes" | "keptMsMax" | "failureChance"> {
  readonly fetchMsMax: number;
  /** During the faults, one in `STALL_CHANCE` fetches takes up to this long. */
  readonly stallMsMax: number;
}

const STALL_CHANCE = 200;
/** One in so many nodes cannot read without waiting. */
const UNSUPPORTED_CHANCE = 6;

/**
 * Gives a third of the runs cold disks, small caches, and engines that soon slow their writers down. The
 * other runs stay as they are.
 */
export function withColdDisks(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isDrawn = random.below(3) === 0;
  if (!(options.isCold ?? isDrawn)) return profile;
  // This scenario limits the time of each request.
  const isTimed = profile.scenario === "availability";
  const cold: ColdProfile = {
    pageBytes: 256 << random.below(5),
    keptMsMax: 20 << (2 * random.below(3)),
    failureChance: 100,
    fetchMsMax: isTimed ? 1 : 1 << random.below(4),
    // The longest stalls outlast the timeout of a request.
    stallMsMax: isTimed ? 0 : [0, 300, 1500, 8000][random.below(4)]!,
  };
  const isStrained = !isTimed && random.below(3) > 0;
  const level0Tables = profile.sizes.engine!.level0Tables!;
  const engine = {
    ...profile.sizes.engine,
    blockCacheBytes: 1024 << random.below(4),
    ...(random.below(4) === 0 && { openTables: 8 }),
    ...(isStrained && {
      sealedMemtablesSlow: 1,
      sealedMemtablesStop: 2 + random.below(3),
      level0TablesSlow: level0Tables,
      level0TablesStop: level0Tables + 2 + random.below(12),
    }),
  };
  return { ...profile, cold, sizes: { ...profile.sizes, engine } };
}

/** The disk of one node. A stall ends with the faults, because every shard must serve soon after them. */
export function drawColdDisk(random: Random, cold: ColdProfile, faultsLeftMs: () => number): ColdDisk {
  return {
    ...cold,
    isSupported: random.below(UNSUPPORTED_CHANCE) > 0,
    fetchMs: (dice) =>
      dice.float() *
      (cold.fetchMsMax + (dice.below(STALL_CHANCE) === 0 ? Math.min(cold.stallMsMax, faultsLeftMs()) : 0)),
  };
}
