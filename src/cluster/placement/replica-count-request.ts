import { errorResponse } from "../../../protocol/errors.ts";
import type { ClientResponse, ErrorResponse, SetReplicas } from "../../../protocol/messages.ts";
import { costOfSplit, failuresSurvivedBy } from "../../health/growth.ts";
import { repliesNeeded } from "../../leaderless/core/replica-sets.ts";
import { utf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import type { Membership } from "../membership/membership.ts";
import { type ClusterMetadata, currentSettings, faultOf, groupsOf } from "../system/cluster-metadata.ts";
import type { Proposal } from "../system/system-requests.ts";
import { splitChoice } from "./split-policy.ts";

/**
 * Decides on an operator's request for another number of replicas. The response does not wait for placement
 * to add or remove them.
 */
export function decideReplicaCount(
  membership: Pick<Membership, "metadata">,
  { replicas, dryRun }: SetReplicas,
): ClientResponse | Proposal {
  const command = { kind: "setReplicas", replicas } as const;
  const refusal = (): ErrorResponse | undefined => {
    const message = faultOf(membership.metadata, command);
    return message === undefined ? undefined : errorResponse("BAD_REQUEST", message);
  };
  const refused = refusal();
  if (refused !== undefined) return refused;
  const done = {
    kind: "value",
    value: utf8(warningsAbout(membership.metadata, replicas).join("\n")),
    ageMs: 0,
  } as const;
  if (dryRun) return done;
  const answer = () => (currentSettings(membership.metadata).replicas === replicas ? done : undefined);
  // The error is not retryable, because a retry could undo another operator's change.
  const fault = () =>
    refusal() ??
    errorResponse("BAD_REQUEST", "another request or a new leader superseded this change; check status");
  return answer() ?? { kind: "proposal", command, answer, fault };
}

/** The effects of the change that an operator may not expect. */
function warningsAbout(metadata: ClusterMetadata, replicas: number): string[] {
  const before = currentSettings(metadata).replicas;
  const warnings: string[] = [];
  // Nodes that are down count, because they may return.
  const { reason, targetGroups } = splitChoice({ ...metadata, replicas }, () => true);
  if (replicas < before && reason === "splitting") {
    const cost = groupsOf(metadata.shards).length === 1 ? ` ${costOfSplit()}` : "";
    warnings.push(`the cluster will split into ${targetGroups} Raft groups, and groups never merge.${cost}`);
  }
  if (replicas < before && failuresSurvivedBy(replicas) === 0) {
    const loss = replicas === 1 ? ", and a lost disk loses data" : "";
    warnings.push(`with ${counted(replicas, "replica")}, one failure makes shards unavailable${loss}.`);
  }
  for (const { name, quorum } of metadata.keyspaces.live) {
    if (quorum === undefined) continue;
    const { read, write } = quorum;
    const overlaps = (count: number) => repliesNeeded(read, count) + repliesNeeded(write, count) > count;
    if (overlaps(before) && !overlaps(replicas)) {
      warnings.push(
        `reads in the keyspace ${name} may become stale: its levels (read ${read}, write ${write}) do not overlap with ${replicas} replicas. To prevent that, first set both to quorum.`,
      );
    }
  }
  return warnings;
}
