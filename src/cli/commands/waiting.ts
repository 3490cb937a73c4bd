/** Polls the status of a cluster while its leaders or replicas move. */

import { setTimeout as delay } from "node:timers/promises";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { isElecting } from "../../health/electing.ts";
import { remedyIfStuck } from "../../health/removals.ts";
import { systemVotersOf } from "../../health/system-group.ts";
import { counted } from "../../lib/counted.ts";
import type { CommandContext, CommandOption } from "../command.ts";
import { snapshotLines } from "../views/snapshots.ts";

export const WAIT: CommandOption = {
  flags: "--wait",
  summary: "return only when all shards have moved off the node",
};

const HANDOVER_POLL_MS = 50;
const HANDOVER_MS_MAX = 1_000;
const MOVE_POLL_MS = 250;
const PROGRESS_EVERY_MS = 5_000;
const FAILED_POLLS_MAX = 3;

/**
 * Returns the status once leadership transfers have ended. During a transfer a shard has no leader, but
 * requests to it only wait.
 */
export async function settledStatus(client: Client): Promise<ClusterStatus> {
  let status = await client.status();
  const deadlineMs = performance.now() + HANDOVER_MS_MAX;
  while (isElecting(status) && performance.now() < deadlineMs) {
    await delay(HANDOVER_POLL_MS);
    status = await client.status();
  }
  return status;
}

/**
 * Resolves when the cluster no longer needs `node`, and reports progress meanwhile. Rejects if the cluster
 * stays unreachable.
 */
export async function untilVacated(context: CommandContext, node: string): Promise<void> {
  let wasLeaving = false;
  const remaining = (status: ClusterStatus) => {
    const isLeaving = status.nodes.find(({ id }) => id === node)?.standing !== "member";
    if (wasLeaving && !isLeaving)
      throw new FlotillaError("BAD_REQUEST", `the drain of ${node} was undone`, "notDone");
    wasLeaving = isLeaving;
    return remainingWork(status, node);
  };
  await untilDone(context, remaining, { leaving: node });
}

/**
 * Resolves with the first status in which nothing is `remaining`. Meanwhile it reports what remains and which
 * nodes are silent, except for the one that is `leaving`. Rejects
 * if the cluster stays unreachable.
 */
export async function untilDone(
  { client, warn }: CommandContext,
  remaining: (status: ClusterStatus) => string | undefined,
  { leaving = "", firstReportMs = PROGRESS_EVERY_MS } = {},
): Promise<ClusterStatus> {
  let reportAtMs = performance.now() + firstReportMs;
  let failures = 0;
  for (; ; await delay(MOVE_POLL_MS)) {
    let status: ClusterStatus;
    try {
      status = await client.status();
    } catch (error) {
      // A removed node may exit while it answers.
      if (error instanceof FlotillaError && error.retryable && ++failures < FAILED_POLLS_MAX) continue;
      throw error;
    }
    failures = 0;
    // A node that has just joined answers before it has replayed the cluster metadata.
    const left = status.shards.length === 0 ? "a node to receive the cluster metadata" : remaining(status);
    if (left === undefined) return status;
    if (performance.now() < reportAtMs) continue;
    reportAtMs = performance.now() + PROGRESS_EVERY_MS;
    const silent = status.nodes
      .filter((other) => other.status === null && other.id !== leaving)
      .map(({ id }) => id);
    warn(`waiting for ${left}${silent.length === 0 ? "" : `; no response from ${silent.join(", ")}`}`);
    const [snapshot] = snapshotLines(status);
    if (snapshot !== undefined) warn(snapshot);
    const remedy = remedyIfStuck(status, leaving);
    if (remedy !== undefined) warn(remedy);
  }
}

function remainingWork({ nodes, shards }: ClusterStatus, node: string): string | undefined {
  const held = shards.filter(({ lag }) => lag.some((replica) => replica.node === node)).length;
  if (held > 0) return `${counted(held, "shard")} to move off ${node}`;
  // Only a leader is certain to know the members of its group.
  if (shards.some(({ leader }) => leader === null)) return "all shards to have a leader";
  if (systemVotersOf({ nodes })?.includes(node) ?? true)
    return `${node} to give up its vote in the system group`;
  // The node that has answered may not know all groups or members yet.
  const isVoter = nodes.some(({ status }) =>
    status?.shards.some(
      ({ role, voters, outgoing }) => role === "leader" && [...voters, ...outgoing].some((id) => id === node),
    ),
  );
  return isVoter ? `shards to move off ${node}` : undefined;
}
