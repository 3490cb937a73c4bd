import type { Random } from "../../../src/lib/prng.ts";
import { SPLITS_FROM_MS } from "../scenarios/scenarios.ts";
import type { Profile } from "./profile.ts";
import { drawSplits } from "./splits-profile.ts";

export interface QueuesProfile {
  /** Whether the keyspace has the option `redeliver`. */
  readonly redelivers: boolean;
  /** Whether workers disconnect during their pops. Without redelivery, each such pop can explain a loss. */
  readonly hasLeavers: boolean;
  /** For this long, no group can commit. With 0 there is no such outage. */
  readonly outageMs: number;
}

/** Longer than other requests wait for a leader, and longer than Redis commands do. */
const SHORT_OUTAGE_MS = 3000;
const LONG_OUTAGE_MS = 25_000;

/** How the scenario `queues` changes a drawn profile. It has the small clusters of `splits`, or one node. */
export function drawQueues(random: Random, drawn: Profile): Partial<Profile> {
  const changes = drawSplits(random, drawn);
  const isSingle = random.below(8) === 0;
  const redelivers = random.below(3) > 0;
  const hasOutage = !isSingle && drawn.kinds.length > 0 && random.below(3) === 0;
  const outageMs = hasOutage
    ? random.below(8) === 0
      ? LONG_OUTAGE_MS
      : SHORT_OUTAGE_MS + random.below(3000)
    : 0;
  // A wall clock that is set excuses every duplicate, so few runs have that fault.
  const kinds = drawn.kinds.filter(
    (kind) => kind !== "members" && (kind !== "jump" || random.below(4) === 0),
  );
  const hasMoves = !isSingle && changes.kinds!.includes("members");
  return {
    ...changes,
    // The second machine never joins. It only gives the faults of links another end.
    ...(isSingle && { nodes: 1, joiners: 1, replicas: 1 }),
    shards: 4,
    groups: 1 + random.below(2),
    spansShards: true,
    skewMsMax: random.below(2) === 0 ? 0 : 200,
    clients: 1,
    faultsMs: SPLITS_FROM_MS + 1500 + random.below(1500) + outageMs,
    faultPauseMs: (300 << random.below(3)) + outageMs / 4,
    sparesSplits: random.below(2) === 0,
    kinds: random.below(10) === 0 && !hasOutage ? [] : hasMoves ? [...kinds, "members"] : kinds,
    isLeaderless: false,
    queues: {
      redelivers,
      hasLeavers: redelivers || random.below(3) === 0,
      outageMs,
    },
  };
}
