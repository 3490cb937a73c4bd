import pc from "picocolors";
import type { NodeStanding } from "../../../protocol/messages.ts";
import type { MemberState } from "../../../protocol/peer/gossip-messages.ts";
import type { Look } from "../look.ts";

/** A node's state, in green, yellow or red. */
export function stateWord(state: MemberState, look: Look): string {
  const { green, red, yellow } = pc.createColors(look.colors);
  const paint = { alive: green, suspect: yellow, dead: red, left: yellow }[state];
  return paint(state);
}

/** The same, with what the cluster has decided about the node: `draining`, or `dead, draining`. */
export function memberWord(state: MemberState, standing: NodeStanding, look: Look): string {
  if (standing === "member") return stateWord(state, look);
  const decided = pc.createColors(look.colors).yellow(standing);
  return state === "alive" ? decided : `${stateWord(state, look)}, ${decided}`;
}
