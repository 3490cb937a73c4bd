/** The replies to `members` and `log`. */

import { onePerGroup, rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus, GroupLogStatus, NodeStanding, ShardStatus } from "../../../protocol/messages.ts";
import type { MemberState } from "../../../protocol/peer/gossip-messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import { roleName } from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { memberWord } from "./state-word.ts";

interface MemberRow {
  readonly node: string;
  readonly address: string;
  readonly state: MemberState;
  readonly standing: NodeStanding;
  /** In how many groups it is a voter, and in how many a learner. */
  readonly votes: number;
  readonly learns: number;
}

/** The reply to `members`. It counts the groups whose leader has answered. */
export function membersReply(status: ClusterStatus): Reply {
  const groups = leadersViews(status);
  const changing = groups.filter(({ outgoing }) => outgoing.length > 0).length;
  const members: MemberRow[] = status.nodes.map(({ id, address, state, standing }) => ({
    node: id,
    address,
    state,
    standing,
    votes: groups.filter(({ voters }) => voters.includes(id)).length,
    learns: groups.filter(({ learners }) => learners.includes(id)).length,
  }));
  return {
    ok: true,
    text: (look) => {
      const table = plainTable(["node", "address", "state", "voter in", "learner in"], look, {
        right: [3, 4],
      });
      for (const { node, address, state, standing, votes, learns } of members) {
        table.push([node, address, memberWord(state, standing, look), String(votes), String(learns)]);
      }
      const note =
        changing === 0 ? "" : `; ${counted(changing, "is changing its", "are changing their")} voters`;
      return `${counted(groups.length, "group")} with a leader, one of them the system group${note}\n\n${table.toString()}`;
    },
    json: () => ({ groups: groups.length, changing, members }),
  };
}

/** What the leader of each group has reported about it. */
function leadersViews(status: ClusterStatus): readonly ShardStatus[] {
  const best = new Map<number, ShardStatus>();
  for (const node of status.nodes) {
    for (const view of onePerGroup(node.status?.shards ?? [])) {
      const known = best.get(view.shard);
      if (view.role === "leader" && (known === undefined || view.term > known.term))
        best.set(view.shard, view);
    }
  }
  return [...best.values()];
}

/** The reply to `log`. */
export function groupLogReply(log: GroupLogStatus): Reply {
  return {
    ok: true,
    text: (look) => {
      const table = plainTable(["index", "term", "kind", "bytes", ""], look, { right: [0, 1, 3] });
      for (const { index, term, kind, bytes } of log.entries) {
        const state = index <= log.appliedIndex ? "applied" : index <= log.commitIndex ? "committed" : "";
        table.push([String(index), String(term), kind, String(bytes), state]);
      }
      return `${facts(log)}\n\n${table.toString()}`;
    },
    json: () => log,
  };
}

function facts(log: GroupLogStatus): string {
  const name = log.shard < 0 ? "system group" : formatRange(rangeOf(log));
  const members = [
    `voters ${log.voters.join(", ")}`,
    ...(log.outgoing.length === 0 ? [] : [`leaving ${log.outgoing.join(", ")}`]),
    ...(log.learners.length === 0 ? [] : [`learners ${log.learners.join(", ")}`]),
  ];
  const replicas = log.replicas.map(
    ({ node, matchIndex, active }) => `${node} has entries up to ${matchIndex}${active ? "" : " (silent)"}`,
  );
  const { firstIndex, lastIndex } = log;
  const range =
    firstIndex > lastIndex
      ? `log empty, last entry was ${lastIndex}`
      : `log from ${firstIndex} to ${lastIndex}`;
  return [
    `${name} on ${log.node}: ${roleName(log.role)} in term ${log.term}, leader ${log.leader ?? "none"}`,
    `${range}, committed ${log.commitIndex}, applied ${log.appliedIndex}`,
    `${members.join("; ")} (since entry ${log.membersIndex})`,
    ...(replicas.length === 0 ? [] : [replicas.join("; ")]),
  ].join("\n");
}
