/** The command that shows or changes whether Raft groups split by themselves. */

import { levelOf } from "../../../protocol/features.ts";
import { canReplace, costOfSplit } from "../../health/growth.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { textReply } from "../reply.ts";
import { DECLINED, isConfirmed, refused, YES } from "./consent.ts";

export const AUTO_SPLIT_COMMAND: Command = {
  name: "auto-split",
  arguments: [{ syntax: "[state]", summary: "on (the default) or off", choices: ["on", "off"] }],
  options: [YES],
  summary: "show or change whether groups split by themselves",
  details: [
    "While it is on, the Raft groups split permanently when the cluster has more",
    "nodes than replicas. The command split works either way. If turning it on",
    "would split groups at once, the command asks first.",
  ],
  examples: ["auto-split", "auto-split off"],
  takesKeys: false,
  plan: planAutoSplit,
};

function planAutoSplit([argument]: readonly Uint8Array[], { yes }: Options): Action {
  const state = argument && fromUtf8(argument);
  if (state !== undefined && state !== "on" && state !== "off")
    throw new UsageError("auto-split takes on or off.");
  return async ({ ask, client, warn }) => {
    const { clusterId, featureLevel, splitting } = await client.status();
    if (clusterId === "") return refused("the cluster has not bootstrapped yet");
    const wasOn = splitting?.autoSplit ?? true;
    const isOn = state === undefined ? wasOn : state === "on";
    if (state !== undefined) {
      if (!canReplace(featureLevel)) {
        const { level, since } = levelOf("replacements");
        return refused(`this needs feature level ${level}: upgrade all nodes to ${since} or later`);
      }
      if (isOn && splitting?.reason === "turnedOff") {
        warn(`warning: the cluster will split now, and groups never merge. ${costOfSplit(featureLevel)}`);
        if (yes === undefined) {
          if (ask === undefined) return refused("nothing was changed; --yes turns it on anyway");
          if (!(await isConfirmed(ask, "Continue?"))) return DECLINED;
        }
      }
      await client.setAutoSplit(isOn);
    }
    const isFixed = splitting?.reason === "fixed" || splitting?.reason === "groupPerShard";
    const remark = isFixed
      ? "; it has no effect, because the cluster was created with a fixed number of groups"
      : "";
    return textReply(true, `auto-split is ${isOn ? "on" : "off"}${remark}`, {
      autoSplit: isOn,
      changed: isOn !== wasOn,
    });
  };
}
