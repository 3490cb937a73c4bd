import { type AtomicRequest, COORDINATOR_SHARD, coordinated } from "../../protocol/client/coordinated.ts";
import type { ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { itemsOf, type TransactionRequest } from "../../protocol/client/transaction-messages.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import type { Batch, ClientResponse } from "../../protocol/messages.ts";
import { hasShard } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { Keyspaces } from "../cluster/keyspaces.ts";
import type { Clock } from "../env/env.ts";
import type { Forwarder } from "./forwarder.ts";
import type { Mode } from "./mode.ts";

export interface CoordinatorRouterDependencies {
  readonly clock: Pick<Clock, "endOfTurn">;
  readonly keyspaces: Pick<Keyspaces, "slotOf" | "quorumSettings">;
  readonly shards: () => number;
  readonly mode: Pick<Mode, "groupOf">;
  /**
   * Each kind of request has queues and sessions of its own. Otherwise a request that waits for the
   * coordinator would delay those of single groups, and the coordinator's requests would wait behind the
   * writes that wait for its locks.
   */
  readonly forwarders: Readonly<Record<"groups" | "coordinator" | "participants", Forwarder>>;
}

const NOT_SHARDED = errorResponse(
  "BAD_REQUEST",
  "the coordinator serves neither colocated nor leaderless keyspaces",
);

/**
 * Routes the requests of transactions across groups: those of clients to the coordinator, and those of the
 * coordinator to the groups.
 */
export class CoordinatorRouter {
  readonly #deps: CoordinatorRouterDependencies;

  constructor(deps: CoordinatorRouterDependencies) {
    this.#deps = deps;
  }

  toCoordinator(request: AtomicRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    if (!this.#isSharded(request.keyspace)) sink.reply(requestId, NOT_SHARDED);
    else this.#deps.forwarders.coordinator.execute(COORDINATOR_SHARD, request, sink, requestId, routing);
  }

  toParticipant(request: ParticipantRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    this.#deps.forwarders.participants.execute(request.shard, request, sink, requestId, routing);
  }

  /**
   * Sends a native write of several keys to the group of `home`, or to the coordinator if the keys span
   * groups. Only the sender that stamps a write may change its route, so a client with sessions of its own
   * gets CROSS_SHARD instead.
   */
  toGroupOrCoordinator(
    home: ShardId,
    request: Batch | TransactionRequest,
    sink: ReplySink,
    requestId: number,
    routing: Routing,
  ): void {
    const { clock, forwarders, mode, shards } = this.#deps;
    const mayReroute =
      routing === "forward" && request.stamp.session === 0 && this.#isSharded(request.keyspace);
    const items = !mayReroute ? [] : request.kind === "batch" ? request.entries : itemsOf(request);
    const used = items.map(({ key }) => shardOfSlot(slotOf(key), shards()));
    if (used.every((shard) => shard === home)) {
      forwarders.groups.execute(home, request, sink, requestId, routing);
      return;
    }
    const reroute = (): void => this.toCoordinator(coordinated(request), sink, requestId, routing);
    const group = mode.groupOf(home);
    if (!used.every((shard) => hasShard(group, shard))) {
      reroute();
      return;
    }
    // The group may have split. Its session has stored the error, so no other attempt will run there.
    const reply = (_id: number, response: ClientResponse): void => {
      if (response.kind === "error" && response.error === "CROSS_SHARD") clock.endOfTurn(reroute);
      else sink.reply(requestId, response);
    };
    const withdraws = (_id: number, isDelayed: boolean): boolean =>
      sink.withdraws?.(requestId, isDelayed) === true;
    forwarders.groups.execute(
      home,
      request,
      { reply, withdraws, ordersWrites: sink.ordersWrites === true, defersReads: sink.defersReads === true },
      requestId,
      routing,
    );
  }

  /** See `Forwarder.leaderChanged`. */
  leaderChanged(shard: ShardId): void {
    for (const forwarder of Object.values(this.#deps.forwarders)) forwarder.leaderChanged(shard);
  }

  #isSharded(keyspace: KeyspaceId | undefined): boolean {
    const { keyspaces } = this.#deps;
    return (
      keyspace === undefined ||
      (keyspaces.slotOf(keyspace) === undefined && keyspaces.quorumSettings(keyspace) === undefined)
    );
  }
}
