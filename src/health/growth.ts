/**
 * What a split costs, and what more replicas gain. `doctor`, `status`, the commands and joining nodes all
 * give this advice.
 */

/**
 * The system group has at most five voters, so the cluster as a whole survives no more failures, however many
 * replicas it has.
 */
const FAILURES_MAX = 2;

/** What changes for clients when the only group splits, as sentences. */
export function costOfSplit(): string {
  return `After the split, a transaction, script, pipeline or atomic batch is slower unless its keys share a {hash tag} or are in a database from 1 to 15.`;
}

/** Says that nodes hold no data. */
export function describeSpares(spares: readonly string[]): string {
  return `${spares.join(", ")} ${spares.length === 1 ? "is a spare and holds" : "are spares and hold"} no data`;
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
