/**
 * The `quorum` mode: any replica of a shard coordinates its requests, and no node leads (`src/leaderless`).
 */

import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import { RESTORING } from "../../protocol/client/restore-messages.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import { type ShardRange, shardRange } from "../../protocol/shard-range.ts";
import type { LeaderlessHost } from "../leaderless/leaderless-host.ts";
import { broken } from "../lib/assert.ts";
import { type ClusterRestore, refusalOfEpoch } from "../replica/state/restore-state.ts";
import { type Forward, type Mode, type ShardRequest, SNAPSHOT_GONE } from "./mode.ts";

export interface LeaderlessModeDependencies {
  readonly self: NodeId;
  /** `undefined` until this node has opened its data of leaderless keyspaces. */
  readonly host: () => LeaderlessHost | undefined;
  /** The replicas of a shard, as far as this node knows. */
  readonly replicasOf: (shard: ShardId) => readonly NodeId[];
  /** Whether this node has a replica that may answer for the shard. */
  readonly isReplica: (shard: ShardId) => boolean;
  readonly isReachable: (node: NodeId) => boolean;
  /** `host:port` of a member. */
  readonly addressOf: (node: NodeId) => string | undefined;
  readonly restore: () => ClusterRestore | undefined;
}

const OPENING = errorResponse("UNAVAILABLE", "this node is opening its leaderless keyspaces; try again");
const NO_INTACT_REPLICA = errorResponse(
  "UNAVAILABLE",
  "this node's replica of the key is damaged, and no other one can be reached; try again",
);

export class LeaderlessMode implements Mode {
  /** A write may happen twice: then the same value wins as if it had happened once. */
  readonly hasLeader = false;
  readonly #deps: LeaderlessModeDependencies;
  /** By shard: the replica that was the last to refuse a request. It may reach no majority. */
  readonly #refusing = new Map<ShardId, NodeId>();

  constructor(deps: LeaderlessModeDependencies) {
    this.#deps = deps;
  }

  groupOf(shard: ShardId): ShardRange {
    return shardRange(shard);
  }

  nodeFor(shard: ShardId): NodeId | undefined {
    const { host, self } = this.#deps;
    if (!this.#canServe(shard)) return this.#nextReplica(shard, false);
    // A damaged node gets its turn too, because it may be the only one that can read the key.
    return host()!.isDamaged ? (this.#nextReplica(shard, true) ?? self) : self;
  }

  /** `mayBeSelf`: this node is a candidate once a replica has refused. */
  #nextReplica(shard: ShardId, mayBeSelf: boolean): NodeId | undefined {
    const { isReachable, replicasOf, self } = this.#deps;
    const replicas = replicasOf(shard);
    const refusing = this.#refusing.get(shard);
    // Those after the one that refused come first.
    const first = refusing === undefined ? 0 : replicas.indexOf(refusing) + 1;
    for (let at = 0; at < replicas.length; at++) {
      const node = replicas[(first + at) % replicas.length]!;
      if (node === self ? mayBeSelf && refusing !== undefined : isReachable(node)) return node;
    }
    return undefined;
  }

  relayFor(): undefined {
    return undefined;
  }

  refused(shard: ShardId, node: NodeId): void {
    this.#refusing.set(shard, node);
  }

  unavailable(): ErrorResponse {
    return errorResponse("UNAVAILABLE", "no replica of the key can be reached; try again");
  }

  /** A client that knows no clocks may go on after an error, while the other node still has its write. */
  sending(request: ShardRequest): number | undefined {
    return isWrite(request) ? this.#deps.host()?.timestamps.limit(request) : undefined;
  }

  answered(limit: number | undefined, response: ClientResponse): void {
    this.#deps.host()?.timestamps.heard(limit, response);
  }

  needsSession(): boolean {
    return false;
  }

  answerAtOnce(): undefined {
    return undefined;
  }

  canAnswerHere(shard: ShardId): boolean {
    return this.#canServe(shard);
  }

  execute(
    shard: ShardId,
    request: ShardRequest,
    sink: ReplySink,
    requestId: number,
    forward?: Forward,
  ): void {
    if (request.kind === "scan" && request.snapshot !== undefined) {
      sink.reply(requestId, SNAPSHOT_GONE);
      return;
    }
    if (
      request.kind === "lockKeys" ||
      request.kind === "lockAndRun" ||
      request.kind === "finishBatch" ||
      request.kind === "readKeys"
    )
      broken("a leaderless keyspace takes part in no transaction");
    const restore = this.#deps.restore();
    const refusal =
      request.kind === "restoreData"
        ? refusalOfEpoch(restore, request.epoch)
        : restore?.isRunning && RESTORING;
    if (refusal || !this.#canServe(shard)) {
      sink.reply(requestId, refusal || (this.#redirect(shard) ?? OPENING));
      return;
    }
    const { replicasOf, self } = this.#deps;
    const host = this.#deps.host()!;
    const reply = (_id: number, response: ClientResponse): void => {
      // Damage that blocks compactions makes the engine read-only.
      const isDamage =
        response.kind === "error" &&
        (response.reason === "damagedRecord" || (response.error === "READ_ONLY" && host.isDamaged));
      if (!isDamage || replicasOf(shard).every((node) => node === self)) sink.reply(requestId, response);
      else if (forward !== undefined) forward(shard, request, sink, requestId);
      else sink.reply(requestId, this.#redirect(shard) ?? NO_INTACT_REPLICA);
    };
    host.execute(shard, request, { reply }, requestId);
  }

  #canServe(shard: ShardId): boolean {
    return this.#deps.host()?.refill.isPending(shard) === false && this.#deps.isReplica(shard);
  }

  #redirect(shard: ShardId): ErrorResponse | undefined {
    const node = this.#nextReplica(shard, false);
    const address = node === undefined ? undefined : this.#deps.addressOf(node);
    if (node === undefined || address === undefined) return undefined;
    return errorResponse("NOT_LEADER", `${node} has a replica of the key, and this node has no usable one`, {
      node,
      address,
    });
  }
}
