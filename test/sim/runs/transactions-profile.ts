import type { Random } from "../../../src/lib/prng.ts";
import { SPLITS_FROM_MS } from "../scenarios/scenarios.ts";
import type { Profile } from "./profile.ts";
import { drawSplits } from "./splits-profile.ts";

/** A wall clock that is off by less than half a second is trusted, so these differences reach the logs. */
const SKEW_MS_MAX = 200;

/** What `--bundles` needs of a profile. */
export const WITH_BUNDLES = { shards: 4, groups: 2, spansShards: true } as const;

/**
 * How the scenario `transactions` changes a drawn profile. It is as short as `splits`, and most of its runs
 * begin with several groups.
 */
export function drawTransactions(random: Random, drawn: Profile): Partial<Profile> {
  const changes = drawSplits(random, drawn);
  return {
    ...changes,
    shards: 4,
    groups: random.below(4) === 0 ? 1 : 2,
    spansShards: true,
    skewMsMax: random.below(4) === 0 ? 0 : SKEW_MS_MAX,
    clients: 1,
    keys: 6,
    // Only the largest size allows trees of three levels.
    collectionBytes: random.below(4) === 0 ? 16_384 : Math.min(drawn.collectionBytes, 8192),
    faultsMs: SPLITS_FROM_MS + 3000 + random.below(1500),
    // A batch needs several groups at once, so the usual rate of faults would let hardly any through.
    faultPauseMs: 1500,
    sparesSplits: random.below(4) > 0,
    // Patient clients would spend most of such a short run on connections to nodes without power.
    ...(random.below(4) > 0 && { timeoutMsMax: 1500 }),
    normal: { syncMs: 4, latencyMs: 2 << random.below(2) },
    isLeaderless: false,
  };
}
