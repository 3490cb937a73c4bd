/** The parts of a profile that put a group's progress at risk: five voters, CPU time and lasting faults. */
import type { Random } from "../../../src/lib/prng.ts";
import { DEFAULT_LIMITS } from "../../../src/settings/config.ts";
import type { Scenario } from "../scenarios/scenarios.ts";
import type { SimulationOptions } from "./options.ts";
import type { Profile } from "./profile.ts";

/** The other scenarios choose their replicas themselves, or must stay cheap. */
const WITH_FIVE_VOTERS: readonly Scenario[] = ["any", "bootstrap", "watch"];
/** The other scenarios check times that assume an idle processor. */
const WITH_CPU_TIME: readonly Scenario[] = ["any", "churn", "snapshots", "splits", "transactions"];
const WITH_LASTING_FAULTS: readonly Scenario[] = [
  ...WITH_FIVE_VOTERS,
  "churn",
  "rejoin",
  "snapshots",
  "figure-8",
  "leader-loss",
];
/** With the first, only bursts saturate a node. With the last, a write takes about two milliseconds. */
const COST_FACTORS = [3, 30, 30, 100];
/** The size above which a step is large, in runs that have drawn none. */
const LARGE_BYTES = 4096;

export function withFiveVoters(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isDrawn = random.below(2) === 0 && WITH_FIVE_VOTERS.includes(profile.scenario) && options.nodes === 0;
  if (!(options.hasFiveVoters ?? isDrawn)) return profile;
  return { ...profile, nodes: Math.max(5, profile.nodes), replicas: 5 };
}

export function withCpuTime(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const isDrawn = random.below(3) === 0 && WITH_CPU_TIME.includes(profile.scenario);
  if (!(options.hasCpuTime ?? isDrawn)) return profile;
  return { ...profile, costFactor: COST_FACTORS[random.below(COST_FACTORS.length)]! };
}

/** A run whose faults are given gets no others. Five voters are expensive, so their runs get more rounds. */
export function withLastingFaults(random: Random, profile: Profile, options: SimulationOptions): Profile {
  const { replicas, scenario, sizes } = profile;
  const isEligible = WITH_LASTING_FAULTS.includes(scenario) && replicas >= 3 && options.faults === undefined;
  const isDrawn = (random.below(2) === 0 || replicas === 5) && isEligible;
  if (!(options.hasLastingFaults ?? isDrawn)) return profile;
  // As with the real sizes, no blocking pop may be large, because it is resent throughout an outage.
  const server = { ...sizes.server, largeBytes: Math.max(1024, sizes.server?.largeBytes ?? LARGE_BYTES) };
  // As with the real sizes, no probe may be large.
  const replication = {
    ...(sizes.replication ?? DEFAULT_LIMITS.replication),
    probeBytesMax: server.largeBytes,
  };
  return { ...profile, lastingRounds: replicas === 5 ? 4 : 3, sizes: { ...sizes, server, replication } };
}
