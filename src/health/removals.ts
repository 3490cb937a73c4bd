/**
 * A node that leaves keeps its replicas, and its vote in the system group, until a running member can take
 * them. So the removal may not end while a member is down.
 */

import type { ClusterStatus } from "../../protocol/messages.ts";
import { type Finding, finding } from "./finding.ts";
import { withoutReplaced } from "./replacements.ts";
import { systemVotersOf } from "./system-group.ts";

export function* checkRemovals(status: ClusterStatus): Iterable<Finding> {
  for (const { id, standing } of status.nodes) {
    const remedy = standing === "removed" ? remedyIfStuck(status, id) : undefined;
    if (remedy !== undefined)
      yield finding("warning", id, "was removed, but no running member can take its place", remedy);
  }
}

/** What lets `node` leave, if it waits for a member that is down. */
export function remedyIfStuck(status: ClusterStatus, node: string): string | undefined {
  const { nodes, redundancy, shards } = status;
  const running = nodes.filter(
    ({ id, standing, status }) => id !== node && standing === "member" && status !== null,
  );
  const isStuck = shards.some(({ lag }) => lag.some((replica) => replica.node === node))
    ? withoutReplaced(running).length < redundancy.replicas
    : systemVotersOf(status)?.includes(node);
  return isStuck ? howToRelieve(status, node) : undefined;
}

/** How to get a member that can take the place of `node`; `undefined` if no member is down. */
export function howToRelieve({ nodes }: ClusterStatus, node: string): string | undefined {
  const down = nodes.filter(
    ({ id, standing, status }) => id !== node && standing === "member" && status === null,
  );
  const leaving = nodes.find(({ id, status }) => id === node && status !== null);
  // The majority may depend on `node` until the other members have returned.
  const elsewhere = down.filter(({ address }) => address !== leaving?.address);
  const next = elsewhere[0] ?? down[0];
  if (next === undefined) return undefined;
  const start =
    elsewhere.length > 0
      ? `Start ${next.id}`
      : `Stop ${node}, which uses the address of ${next.id}, and start ${next.id}`;
  return `${start}. If ${next.id} is lost, join a new node with --replaces ${next.id}.`;
}
