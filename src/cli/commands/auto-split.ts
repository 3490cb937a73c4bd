/** The command that shows or changes whether Raft groups split by themselves. */

import type { ClusterStatus } from "../../../protocol/messages.ts";
import { costOfSplit } from "../../health/growth.ts";
import { withoutReplaced } from "../../health/replacements.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { textReply } from "../reply.ts";
import { acceptsWarnings, DECLINED, refused, YES } from "./consent.ts";

export const AUTO_SPLIT_COMMAND: Command = {
  name: "auto-split",
  arguments: [{ syntax: "[state]", summary: "on or off", choices: ["on", "off"] }],
  options: [YES],
  summary: "show or change whether groups split by themselves",
  details: [
    "While auto-split is on, the Raft groups split permanently when the cluster has",
    "more nodes than replicas. If turning it on would split groups at once, the",
    "command asks first. The command split works whether auto-split is on or off.",
    "A new cluster has auto-split off until its first split, unless it is created",
    "with --groups auto.",
  ],
  examples: ["auto-split", "auto-split on"],
  takesKeys: false,
  plan: planAutoSplit,
};

function planAutoSplit([argument]: readonly Uint8Array[], options: Options): Action {
  const state = argument && fromUtf8(argument);
  if (state !== undefined && state !== "on" && state !== "off")
    throw new UsageError("auto-split takes on or off.");
  return async (context) => {
    const { client } = context;
    const status = await client.status();
    const { clusterId, splitting } = status;
    if (clusterId === "") return refused("the cluster has not bootstrapped yet");
    const isFixed = splitting?.reason === "fixed" || splitting?.reason === "groupPerShard";
    const wasOn = splitting?.autoSplit ?? false;
    const isOn = state === undefined ? wasOn : state === "on";
    if (isOn && !wasOn) {
      if (isFixed) return refused("auto-split would have no effect, because the number of groups is fixed");
      if (splitting?.isPinned)
        return refused(
          "the group is pinned until all nodes are upgraded; try again then, or run: flotilla split",
        );
      const warning = `the cluster will split once its nodes run, and groups never merge. ${costOfSplit()}`;
      if (wouldSplit(status) && !(await acceptsWarnings(context, options, [warning]))) return DECLINED;
    }
    if (state !== undefined) await client.setAutoSplit(isOn);
    const remark = isOn && isFixed ? "; it has no effect, because the number of groups is fixed" : "";
    return textReply(true, `auto-split is ${isOn ? "on" : "off"}${remark}`, {
      autoSplit: isOn,
      changed: isOn !== wasOn,
    });
  };
}

/** Members that are down count too, because the split would follow their return. */
function wouldSplit({ nodes, redundancy, splitting }: ClusterStatus): boolean {
  if (splitting?.reason !== "enoughGroups") return splitting?.reason === "turnedOff";
  const members = withoutReplaced(nodes.filter(({ standing }) => standing === "member"));
  if (members.length <= redundancy.replicas) return false;
  return splitting.groups === 1 || members.some(({ state, status }) => state !== "alive" || status === null);
}
