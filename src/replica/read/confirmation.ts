/**
 * Decides whether a read needs a round of heartbeats. `docs/internals/decisions/read-confirmations.md` has
 * the safety argument.
 */
import { markedBy } from "../../../protocol/client/read-mark.ts";
import type { GroupId, LogIndex, NodeId, Term } from "../../../protocol/ids.ts";
import type { ReadRequest } from "../../../protocol/messages.ts";
import { isJoint } from "../../raft/configuration.ts";
import { majority } from "../../raft/quorum.ts";
import type { RaftCore } from "../../raft/types.ts";

interface Leader {
  readonly core: Pick<RaftCore, "role" | "term" | "commitIndex" | "membership">;
  readonly termOf: (index: LogIndex) => Term | undefined;
}

/** Whether `self` knows already that its commit index covers all writes from before the read began. */
export function isConfirmed(
  request: ReadRequest,
  self: NodeId,
  group: GroupId,
  { core, termOf }: Leader,
): boolean {
  const { role, term, commitIndex } = core;
  if (role !== "leader") return false;
  const series = request.series;
  if (series !== undefined && series.group === group && series.term === term) return true;
  const sender = markedBy(request, group, term);
  // A new leader does not know what is committed until it has committed an entry of its own term (Raft §8).
  if (sender === undefined || termOf(commitIndex) !== term) return false;
  const { index, configuration } = core.membership;
  if (index > commitIndex || isJoint(configuration)) return false;
  let confirming = 0;
  for (const voter of configuration.voters) if (voter === self || voter === sender) confirming++;
  return confirming >= majority(configuration.voters.length);
}

/** Records in the series of a read, if it has one, that the read is confirmed and its index is applied. */
export function confirmSeries(request: ReadRequest, group: GroupId, term: Term): void {
  const series = request.series;
  if (series === undefined) return;
  series.group = group;
  series.term = term;
}
