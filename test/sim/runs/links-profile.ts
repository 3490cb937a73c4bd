import type { Random } from "../../../src/lib/prng.ts";
import type { Scenario } from "../scenarios/scenarios.ts";
import type { SimulationOptions } from "./options.ts";
import type { Profile } from "./profile.ts";

/** The other scenarios time their faults for a fast network, or must stay cheap. */
const WITH_SLOW_LINKS: readonly Scenario[] = ["any", "churn", "snapshots"];

/**
 * Gives a third of the runs of some scenarios slow links between their nodes. Other runs stay as they are.
 */
export function withSlowLinks(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isDrawn = random.below(3) === 0 && WITH_SLOW_LINKS.includes(profile.scenario);
  if (!(options.hasSlowLinks ?? isDrawn)) return profile;
  const links = {
    // A value of `writeBulk` takes several heartbeat intervals.
    megabitsPerSecond: 10 + random.below(15),
    // The tiny windows of a run need many round trips, so these must be short.
    roundTripMs: 1 << random.below(3),
    bufferMs: 10 + random.below(40),
  };
  // With the default size of appends, a probe carries all entries that a follower has missed.
  const { replication: _, ...withLongAppends } = profile.sizes;
  return { ...profile, links, sizes: random.below(2) === 0 ? profile.sizes : withLongAppends };
}
