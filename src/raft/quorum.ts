/**
 * Computes majorities for elections, commits, read confirmations and the leader's check that it still has a
 * quorum. A joint configuration has an old and a new set of voters, and needs a majority of each (thesis
 * §4.3). So every majority during a change overlaps with every majority before or after it.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { Configuration } from "../../protocol/peer/peer-messages.ts";

/** The size of a majority of `voters`. Any two majorities share a member (Raft §5.2). */
export function majority(voters: number): number {
  return (voters >> 1) + 1;
}

/**
 * The greatest value that a majority has reached, given one value per voter (Raft §5.3: "a majority of
 * matchIndex[i] ≥ N"). Sorts `values` in place, greatest first.
 */
export function reachedByMajority(values: number[]): number {
  // Insertion sort: a group has few voters, and this runs for each acknowledgement.
  for (let i = 1; i < values.length; i++) {
    const value = values[i]!;
    let at = i;
    while (at > 0 && values[at - 1]! < value) {
      values[at] = values[at - 1]!;
      at--;
    }
    values[at] = value;
  }
  return values[majority(values.length) - 1]!;
}

export type VoteResult = "won" | "lost" | "open";

/** The state of an election among the voters of `configuration`. Replies of other nodes don't count. */
export function voteResult(
  configuration: Configuration,
  granted: ReadonlySet<NodeId>,
  refused: ReadonlySet<NodeId>,
): VoteResult {
  const result = resultAmong(configuration.voters, granted, refused);
  if (configuration.outgoing.length === 0) return result;
  const before = resultAmong(configuration.outgoing, granted, refused);
  if (result === "lost" || before === "lost") return "lost";
  return result === "won" && before === "won" ? "won" : "open";
}

function resultAmong(
  voters: readonly NodeId[],
  granted: ReadonlySet<NodeId>,
  refused: ReadonlySet<NodeId>,
): VoteResult {
  const needed = majority(voters.length);
  let yes = 0;
  let no = 0;
  for (const voter of voters) {
    if (granted.has(voter)) yes++;
    else if (refused.has(voter)) no++;
  }
  if (yes >= needed) return "won";
  return voters.length - no < needed ? "lost" : "open";
}
