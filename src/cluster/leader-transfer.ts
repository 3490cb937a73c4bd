import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type NodeId, shardOfGroup } from "../../protocol/ids.ts";
import type { TransferLeader } from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import type { Replica } from "../replica/replica.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { LeaderHints } from "./leader-hints.ts";
import type { Membership } from "./membership/membership.ts";
import type { PendingAnswers } from "./pending-answers.ts";

export interface LeaderTransferDependencies {
  readonly self: NodeId;
  readonly host: ReplicaHost;
  readonly membership: Pick<Membership, "metadata" | "nodes">;
  readonly leaders: Pick<LeaderHints, "leaderOf">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly pending: PendingAnswers;
}

const IGNORE: ReplySink = { reply: () => {} };

/**
 * Moves the leadership of one shard, or of all shards that this node leads, to the node that an operator
 * names.
 */
export class LeaderTransfer {
  readonly #deps: LeaderTransferDependencies;

  constructor(deps: LeaderTransferDependencies) {
    this.#deps = deps;
  }

  execute(request: TransferLeader, sink: ReplySink, requestId: number): void {
    const { host, membership, pending, self } = this.#deps;
    const { shard, to } = request;
    const refuse = (message: string) => sink.reply(requestId, errorResponse("BAD_REQUEST", message));
    if (shard !== undefined && shard >= membership.metadata.settings.shards) {
      refuse(`there is no shard ${shard}`);
      return;
    }
    if (!membership.nodes.some(({ id }) => id === to)) {
      refuse(`there is no node ${to}`);
      return;
    }
    const replica = shard === undefined ? undefined : host.replicaOf(shard);
    if (replica !== undefined && to === self) host.hold(replica);
    if (shard !== undefined && (replica === undefined || (!replica.isLeader && replica.leader !== to))) {
      this.#forward(request, this.#deps.leaders.leaderOf(shard), sink, requestId);
      return;
    }
    if (replica !== undefined && to !== replica.leader && !replica.members.voters.includes(to)) {
      refuse(`${to} cannot lead shard ${shard}: it is not a voter there`);
      return;
    }
    const replicas = replica === undefined ? host.replicas.slice(1) : [replica];
    // The balancer must neither redirect the transfer here nor undo it on the new leader.
    for (const each of replicas) if (each.isLeader && each.members.voters.includes(to)) host.hold(each);
    const transferred = replicas.filter(
      ({ isLeader, members }) => isLeader && to !== self && members.voters.includes(to),
    );
    this.#requestHold(to, transferred);
    for (const each of transferred) each.transferLeadership(to);
    const answer = () =>
      transferred.every(({ leader }) => leader === to)
        ? ({ kind: "boolean", value: true } as const)
        : undefined;
    pending.add(answer, sink, requestId);
  }

  /**
   * Tells `to` that an operator chose it. Otherwise it would hand the shards back to the leaders that
   * placement prefers.
   */
  #requestHold(to: NodeId, transferred: readonly Replica[]): void {
    for (const { group } of transferred) {
      const shard = shardOfGroup(group);
      this.#deps.network.forward(to, { kind: "transferLeader", to, shard, forwarded: true }, IGNORE, 0);
    }
  }

  #forward(request: TransferLeader, leader: NodeId | undefined, sink: ReplySink, requestId: number): void {
    const { network, self } = this.#deps;
    if (leader === undefined || leader === self || request.forwarded) {
      const message = `shard ${request.shard} has no leader now; try again`;
      sink.reply(requestId, errorResponse("UNAVAILABLE", message));
    } else network.forward(leader, { ...request, forwarded: true }, sink, requestId);
  }
}
