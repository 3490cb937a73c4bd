import type { DamagePolicy } from "../../replica/replica-dependencies.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { DamagedNodes } from "./damaged-nodes.ts";
import type { LastCopies } from "./last-copies.ts";

export interface DamagePolicyDependencies extends Pick<DamagePolicy, "hasSuccessor" | "handOver"> {
  readonly record: DamageRecord;
  readonly damagedNodes: Pick<DamagedNodes, "isDamaged" | "isOlderThanSalvage">;
  readonly lastCopies: Pick<LastCopies, "prepareDeletion">;
  readonly isMetadataCurrent: () => boolean;
  /** See `Rebuild.isGranted`. */
  readonly isRebuildGranted: () => boolean;
}

export function createDamagePolicy(deps: DamagePolicyDependencies): DamagePolicy {
  const { record, damagedNodes, lastCopies } = deps;
  return {
    isDamaged: damagedNodes.isDamaged,
    differs: () => record.differs,
    beforeSnapshot: (shards) => {
      // Only a rebuild keeps the old files.
      if (record.isDisputed(shards) && !record.needsRebuild("engine"))
        record.addRequest("a snapshot would replace data that has differed from other replicas");
    },
    mustKeepData: (shards) =>
      record.hasFindings("engine") &&
      (record.isDisputed(shards) || damagedNodes.isOlderThanSalvage() || !deps.isMetadataCurrent()),
    prepareDeletion: (shards) => lastCopies.prepareDeletion(shards),
    mayCopyData: () => deps.isRebuildGranted() && !record.hasFindings("engine"),
    hasSuccessor: deps.hasSuccessor,
    handOver: deps.handOver,
  };
}

/** Asks for a rebuild if a replica has no data. A full disk may have refused the record before a restart. */
export function recordLostData(
  record: DamageRecord,
  replicas: readonly { readonly hasData: boolean }[],
): void {
  if (!record.needsRebuild("engine") && replicas.some(({ hasData }) => !hasData))
    record.add("engine", "", "a replica has lost its data");
}
