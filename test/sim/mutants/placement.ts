/** Bugs of moving replicas between nodes. */
import { type Mutant, mutant } from "./mutant.ts";

export const PLACEMENT_MUTANTS: readonly Mutant[] = [
  mutant(
    "any-promotion-ends-a-learner-request",
    "src/cluster/system/system-machine.ts",
    "const promoted = set.promoted.filter(\n    (node) => desiredVoters.includes(node) && desiredLearners.includes(node),\n  );",
    "const promoted = desiredLearners.filter((node) => desiredVoters.includes(node));",
  ),
  mutant(
    "borrowed-vote-is-never-returned",
    "src/placement/plan.ts",
    "return desiredLearners.length === 0 ? set : withoutAvoided(set, desiredLearners, able);",
    "return set;",
  ),
  mutant(
    "votes-wait-for-a-dead-node",
    "src/cluster/placement/placement-driver.ts",
    "if (!isSettled && canDecide && newcomers.every(canCome)) return true;",
    "if (!isSettled) return true;",
  ),
  mutant(
    "moves-wait-for-a-dead-node",
    "src/placement/plan.ts",
    "const moves: Move[] = movesToStop(view, nodes);",
    "const moves: Move[] = [];",
  ),
  mutant(
    "draining-node-keeps-its-replicas",
    "src/cluster/placement/placement.ts",
    'isLeaving: nodes[id]!.state !== "member",',
    'isLeaving: nodes[id]!.state === "removed",',
  ),
  mutant(
    "removed-node-is-never-up",
    "src/cluster/placement/reconciler.ts",
    "gossip.membersChanged(membership.connected.map(({ id }) => id));",
    "gossip.membersChanged(membership.nodes.map(({ id }) => id));",
  ),
];
