import { errorResponse } from "../../../protocol/errors.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse, SetAutoSplit, SplitGroup } from "../../../protocol/messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import { isMoving } from "../../placement/plan.ts";
import type { Membership } from "../membership/membership.ts";
import { type ReplicaSet, replicaNodesOf } from "../system/cluster-metadata.ts";
import { isAutoSplitOn } from "../system/stored-defaults.ts";
import type { Proposal } from "../system/system-requests.ts";

export interface SplitRequestDependencies {
  readonly membership: Pick<Membership, "metadata">;
  readonly isResponsive: (node: NodeId) => boolean;
  /** The time at which the request times out, in milliseconds since the epoch. */
  readonly deadlineMs: number;
}

const DONE: ClientResponse = { kind: "boolean", value: true };

/**
 * Decides on an operator's request to split a group. The response waits until the metadata has both groups.
 */
export function decideSplit(
  { membership, isResponsive, deadlineMs }: SplitRequestDependencies,
  { at }: SplitGroup,
): ClientResponse | Proposal {
  const set = membership.metadata.shards[at];
  if (set === undefined) return errorResponse("BAD_REQUEST", `there is no shard ${at}`);
  const answer = (): ClientResponse | undefined =>
    membership.metadata.shards[at]!.shards.first === at ? DONE : undefined;
  const fault = (): ErrorResponse | undefined =>
    membership.metadata.shards[at]!.split?.at === at
      ? undefined
      : errorResponse("UNAVAILABLE", "the request expired, or another split came first; try again");
  const split = { at, isForced: true, isAutomatic: false, deadlineMs };
  const command = { kind: "requestSplit", shards: set.shards, split } as const;
  return (
    answer() ??
    obstacleTo(set, at, isResponsive, membership.metadata.damagedNodes) ?? {
      kind: "proposal",
      command,
      answer,
      fault,
    }
  );
}

/** Decides on an operator's request to turn automatic splits on or off. */
export function decideAutoSplit(
  membership: Pick<Membership, "metadata">,
  { isOn }: SetAutoSplit,
): ClientResponse | Proposal {
  // "Off" must be stored, because a node of 0.9.0 reads a missing value as "on".
  const answer = () =>
    membership.metadata.autoSplit === isOn || (isOn && isAutoSplitOn(membership.metadata)) ? DONE : undefined;
  // The error is not retryable, because a retry could undo another operator's change.
  const fault = () =>
    errorResponse(
      "BAD_REQUEST",
      isOn && membership.metadata.autoSplit === undefined
        ? "until all nodes are upgraded, turn auto-split off first, and then on"
        : "another request or a new leader superseded this change; check status",
    );
  return answer() ?? { kind: "proposal", command: { kind: "setAutoSplit", isOn }, answer, fault };
}

function obstacleTo(
  set: ReplicaSet,
  at: number,
  isResponsive: (node: NodeId) => boolean,
  damagedNodes: readonly NodeId[] = [],
): ErrorResponse | undefined {
  const notNow = (reason: string) =>
    errorResponse("UNAVAILABLE", `cannot split the group of ${formatRange(set.shards)} now: ${reason}`);
  const down = replicaNodesOf(set).find((node) => !isResponsive(node));
  if (down !== undefined)
    return notNow(`its member ${down} is down; start or replace ${down}, then try again`);
  const damaged = replicaNodesOf(set).find((node) => damagedNodes.includes(node));
  if (damaged !== undefined) return notNow(`its member ${damaged} is damaged; try again after its rebuild`);
  if (isMoving(set)) return notNow("it is moving to other nodes; try again when that is done");
  if (set.split !== undefined && set.split.at !== at)
    return notNow("another split is in progress; try again");
  return undefined;
}
