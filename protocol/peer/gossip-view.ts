import type { NodeId, ShardId } from "../ids.ts";
import type { LeaderHint, MemberState, NodeLoad } from "./gossip-messages.ts";

/**
 * What a node knows about the others by gossip. It may be outdated, so use it only where an error does no
 * harm. The Raft groups decide about members, votes and leaders.
 */
export interface GossipView {
  /** `undefined` if the node is no member. A member that was never heard of counts as alive. */
  stateOf(node: NodeId): MemberState | undefined;
  /**
   * When this node learned that the node is dead or has left, by the clock that drives gossip; `undefined` if
   * it is neither. A restart of this node starts the time again, and time in which its process was paused
   * does not count.
   */
  deadSinceMs(node: NodeId): number | undefined;
  /** When this node last received a message from the node, by the same clock; `undefined`: never. */
  heardMs(node: NodeId): number | undefined;
  /** The newest known load of the node. */
  loadOf(node: NodeId): NodeLoad | undefined;
  /** The shard's leader in the highest known term, if it is still a member. */
  leaderHintOf(shard: ShardId): LeaderHint | undefined;
}
