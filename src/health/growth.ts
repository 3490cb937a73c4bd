/**
 * What a split costs, and what more replicas gain. `doctor`, `status`, the commands and joining nodes all
 * give this advice.
 */

import { levelOf } from "../../protocol/features.ts";

/**
 * The system group has at most five voters, so the cluster as a whole survives no more failures, however many
 * replicas it has.
 */
const FAILURES_MAX = 2;

/**
 * Whether atomic steps may use keys of several Raft groups. An undefined level is that of the first release.
 */
export function isAtomicAcrossGroups(featureLevel = 1): boolean {
  return featureLevel >= levelOf("coordinator").level;
}

export function canChangeReplicas(featureLevel = 1): boolean {
  return featureLevel >= levelOf("coordinator").level;
}

/** Whether the cluster knows `--replaces` and `auto-split`. */
export function canReplace(featureLevel = 1): boolean {
  return featureLevel >= levelOf("replacements").level;
}

/** What changes for clients when the only group splits, as a sentence. */
export function costOfSplit(featureLevel: number | undefined): string {
  return isAtomicAcrossGroups(featureLevel)
    ? "After the split, a transaction, script or atomic batch is slower unless its keys share a {hash tag} or are in a database from 1 to 15."
    : "After the split, a transaction, script or atomic batch fails with CROSSSLOT unless its keys share a {hash tag} or are in a database from 1 to 15.";
}

/** How many of a group's voters may fail. */
export function failuresSurvivedBy(voters: number): number {
  return Math.floor((voters - 1) / 2);
}

/**
 * The number of replicas that suits a cluster that has shrunk to `nodes` nodes; `undefined` if it needs no
 * change, or would survive no failure.
 */
export function lowerReplicaCount(nodes: number, replicas: number): number | undefined {
  // A number below that of the nodes would split the groups.
  return nodes < replicas && failuresSurvivedBy(nodes) > 0 ? nodes : undefined;
}

/**
 * The number of replicas with which `nodes` nodes survive the most failures; `undefined` if `replicas`
 * survive as many.
 */
export function saferReplicaCount(nodes: number, replicas: number): number | undefined {
  const failures = Math.min(failuresSurvivedBy(nodes), FAILURES_MAX);
  return failures > failuresSurvivedBy(replicas) ? 2 * failures + 1 : undefined;
}
