import type { Changes } from "../../protocol/client/feed-messages.ts";
import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { groupOfShard, type NodeId } from "../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import { majority } from "../raft/quorum.ts";
import type { ChangeFeed } from "../replica/feed/change-feed.ts";
import type { Replica } from "../replica/replica.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { RaftMode } from "./raft-mode.ts";

export interface FeedRouterDependencies {
  readonly self: NodeId;
  readonly host: Pick<ReplicaHost, "group">;
  readonly feed: Pick<ChangeFeed, "read">;
  readonly mode: Pick<RaftMode, "nodeFor" | "relayFor" | "refused" | "redirect">;
  readonly network: Pick<PeerNetwork, "forward">;
}

const NO_REPLICA = errorResponse("UNAVAILABLE", "this node has no replica of the group");
const NO_RESPONSE = errorResponse(
  "UNAVAILABLE",
  "the leader no longer has these changes, and the other replicas do not respond; try again",
);

/**
 * Brings a request for changes to the leader of its group. It bypasses the forwarding queues: a request that
 * waits for changes would hold back their writes after a split or a failover. So nothing is retried here, and
 * the watcher repeats its request.
 */
export class FeedRouter {
  readonly #deps: FeedRouterDependencies;

  constructor(deps: FeedRouterDependencies) {
    this.#deps = deps;
  }

  execute(request: Changes, sink: ReplySink, requestId: number, routing: Routing): void {
    const { host, feed } = this.#deps;
    const replica = host.group(groupOfShard(request.from.shards.first));
    if (request.isFallback) {
      if (replica === undefined) sink.reply(requestId, NO_REPLICA);
      else feed.read(replica, request, sink, requestId);
    } else if (replica?.isLeader) {
      const reply = (id: number, response: ClientResponse): void => {
        if (response.kind !== "error" || response.error !== "COMPACTED") sink.reply(id, response);
        else this.#askOthers(replica.members, request, response, sink, id);
      };
      feed.read(replica, request, { reply }, requestId);
    } else this.#passOn(request, sink, requestId, routing);
  }

  #passOn(request: Changes, sink: ReplySink, requestId: number, routing: Routing): void {
    const { mode, network, self } = this.#deps;
    const shard = request.from.shards.first;
    const leader = mode.nodeFor(shard);
    const target = leader ?? (routing === "forward" ? mode.relayFor(shard) : undefined);
    if (routing === "redirect" || target === undefined || target === self) {
      sink.reply(requestId, mode.redirect(shard, leader));
      return;
    }
    const reply = (id: number, response: ClientResponse): void => {
      if (response.kind === "error" && (response.error === "NOT_LEADER" || response.error === "UNAVAILABLE"))
        mode.refused(shard, target, response.leader?.node);
      sink.reply(id, response);
    };
    network.forward(target, request, { reply }, requestId, leader === undefined);
  }

  /**
   * Replicas compact their logs independently, and a leader that began with a snapshot has no earlier
   * entries. COMPACTED ends a watch for good, so it takes a majority of the voters: a leader that has just
   * lost its connections must not decide alone.
   */
  #askOthers(
    { voters, learners }: Replica["members"],
    request: Changes,
    compacted: ErrorResponse,
    sink: ReplySink,
    requestId: number,
  ): void {
    const { self, network } = this.#deps;
    const unasked = [...voters, ...learners].filter((node) => node !== self);
    const fallback = { ...request, isFallback: true, caller: request.caller };
    const lacking = new Set([self]);
    const askNext = (): void => {
      const node = unasked.shift();
      if (node === undefined) {
        const isGone = voters.filter((voter) => lacking.has(voter)).length >= majority(voters.length);
        sink.reply(requestId, isGone ? compacted : NO_RESPONSE);
        return;
      }
      const reply = (id: number, response: ClientResponse): void => {
        if (response.kind === "error" && response.error === "COMPACTED") lacking.add(node);
        if (response.kind === "changes") sink.reply(id, response);
        else askNext();
      };
      network.forward(node, fallback, { reply }, requestId);
    };
    askNext();
  }
}
