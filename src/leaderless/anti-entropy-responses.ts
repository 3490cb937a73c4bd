import { INDEX_ZERO, type NodeId } from "../../protocol/ids.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { ReplicaMessage } from "./replica-messages.ts";
import type { ShardSurvey } from "./shard-survey.ts";

/**
 * Responds to another replica's request for the hashes or keys of a shard. Reading the shard can take many
 * turns.
 */
export async function respondToAntiEntropy(
  { isComplete, observe, send, sendIncomplete, setsOf, store }: LeaderlessContext,
  survey: ShardSurvey,
  from: NodeId,
  message: Extract<ReplicaMessage, { readonly kind: "below" | "hashes" }>,
): Promise<void> {
  const { id, shard } = message;
  const version = setsOf(shard)?.version;
  if (version === undefined) {
    send(from, { kind: "refused", id, reason: "membership", version: INDEX_ZERO });
    return;
  }
  const wasComplete = isComplete(shard);
  // The refill may end, or a scan may meet damage, while the answer is computed.
  const answer = (response: ReplicaMessage): void =>
    (wasComplete && isComplete(shard) ? send : sendIncomplete)(from, response);
  if (message.kind === "below") {
    const keys = await survey.keysOf(shard, message.level, new Set(message.nodes));
    answer({ kind: "keys", id, keys });
    return;
  }
  // A replica that lags behind would still take writes from coordinators that know older replicas, after this
  // repair.
  if (version !== message.version) {
    send(from, { kind: "refused", id, reason: "membership", version });
    return;
  }
  const isAhead = observe(message.began);
  await survey.forget(shard, message.forgotten);
  const tree = await survey.treeOf(shard);
  const { forgotten } = survey.marksOf(shard);
  const { depth } = tree;
  const nodes = message.level > depth ? [] : message.nodes;
  const hashes = new Uint8Array(tree.hashesOf(message.level, nodes).buffer);
  // Deletions are forgotten once all replicas have them, so what a full disk or a crash may still take away
  // must not count.
  if (await store.settled()) answer({ kind: "hashed", id, forgotten, isAhead, depth, hashes });
}
