import type { Random } from "../../../src/lib/prng.ts";
import type { Scenario } from "../scenarios/scenarios.ts";
import type { SimulationOptions } from "./options.ts";
import type { Profile } from "./profile.ts";

/** Most other scenarios arrange the leaders or the replicas themselves. */
const WITH_PRIORITIES: readonly Scenario[] = ["any", "churn", "upgrade", "splits", "transactions"];

/**
 * Gives the nodes leader priorities in a quarter of the runs of some scenarios, and in three quarters of
 * those with five voters, where a preferred node can keep a link but lose its majority.
 */
export function withPriorities(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isRare = random.below(4) === 0;
  const hasFiveVoters = profile.replicas === 5 && profile.lastingRounds !== undefined;
  const isDrawn = hasFiveVoters ? !isRare : isRare && WITH_PRIORITIES.includes(profile.scenario);
  if (!(options.hasPriorities ?? isDrawn)) return profile;
  const length = profile.nodes + profile.joiners;
  return { ...profile, priorities: Array.from({ length }, () => random.below(3)) };
}
