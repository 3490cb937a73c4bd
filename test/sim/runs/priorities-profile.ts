import type { Random } from "../../../src/lib/prng.ts";
import type { Scenario } from "../scenarios/scenarios.ts";
import type { SimulationOptions } from "./options.ts";
import type { Profile } from "./profile.ts";

/** Most other scenarios arrange the leaders or the replicas themselves. */
const WITH_PRIORITIES: readonly Scenario[] = ["any", "churn", "splits", "transactions"];

/**
 * Gives the nodes leader priorities in a quarter of the runs of some scenarios, and in most of
 * those with five voters, where a preferred node can keep a link but lose its majority.
 */
export function withPriorities(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isRare = random.below(4) === 0;
  const hasFiveVoters = profile.replicas === 5 && profile.lastingRounds !== undefined;
  const isDrawn = hasFiveVoters
    ? !isRare || random.below(2) === 0
    : isRare && WITH_PRIORITIES.includes(profile.scenario);
  if (!(options.hasPriorities ?? isDrawn)) return profile;
  const length = profile.nodes + profile.joiners;
  if (!hasFiveVoters || random.below(8) === 0)
    return { ...profile, priorities: Array.from({ length }, () => random.below(3)) };
  // Two nodes are in the zone of the application.
  const first = random.below(profile.nodes - 1);
  const isNear = (at: number): boolean => at === first || at === first + 1;
  return {
    ...profile,
    priorities: Array.from({ length }, (_, at) => (isNear(at) ? 1 + random.below(2) : 0)),
  };
}
