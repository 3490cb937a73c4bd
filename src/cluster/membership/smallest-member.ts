/** The member whose `--step-mib` sets the limits of the cluster (`protocol/step-limits.ts`). */

import type { Program } from "../../../protocol/feature-level.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { STEP_MIB_MIN, type StepLimits, stepLimitsOf } from "../../../protocol/step-limits.ts";
import type { ClusterMetadata } from "../system/cluster-metadata.ts";

export interface SmallestMember {
  readonly stepMib: number;
  readonly limits: StepLimits;
}

/**
 * Uses the values that the system group has recorded, so a member counts while it is down. A new member
 * counts once it has connected. A node that has not applied the records yet uses its own value.
 */
export function smallestMember(
  { nodes, programs }: Pick<ClusterMetadata, "nodes" | "programs">,
  own: { readonly self: NodeId; readonly program: Program },
): SmallestMember {
  const recorded = Object.entries(programs).flatMap(([node, { stepMib }]) =>
    stepMib === undefined || (nodes[node]?.state ?? "removed") === "removed" ? [] : [{ node, stepMib }],
  );
  const members =
    recorded.length > 0 ? recorded : [{ node: own.self, stepMib: own.program.stepMib ?? STEP_MIB_MIN }];
  const stepMib = Math.min(...members.map((member) => member.stepMib));
  const names = members.filter((member) => member.stepMib === stepMib).map(({ node }) => node);
  return { stepMib, limits: stepLimitsOf(stepMib, names.length > 3 ? undefined : names.sort().join(", ")) };
}
