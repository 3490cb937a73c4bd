/**
 * How a Redis command reaches the leader of its keys. In mode `forward`, any node accepts any command and
 * forwards it to the leader. In mode `moved` (`--redirect moved`) clients route by themselves, as with Redis
 * Cluster. A command gets `MOVED` if another node leads its keys, and `CROSSSLOT` if its keys lie in several
 * slots. Correctness does not depend on these replies: leaders change, and a command that was sent here by
 * mistake is forwarded.
 *
 * Flotilla never replies `ASK`. Redis needs it while a slot moves and has two owners. In Flotilla, a shard
 * moves by changing the members of its Raft group, which has at most one leader throughout.
 */
import { createHash } from "node:crypto";
import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse, Keyspace, ShardPlace, Topology } from "../../../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import type { Clock } from "../../../env/env.ts";
import { type Address, type ExternalAddresses, parseAddress } from "../../../lib/address.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { CROSS_SLOT } from "../../../redis/errors.ts";
import { GroupMap, ONE_GROUP } from "./group-map.ts";

export type RedirectMode = "forward" | "moved";

/** The maximum age of the cached topology. Fetching it for every command would be too expensive. */
const AGE_MS_MAX = 10;

/** The topology that this node knows, cached so that a command can look at it without waiting. */
export class ClusterMap implements ReplySink {
  readonly self: NodeId;
  readonly #handler: RequestHandler;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #shardRecords: () => unknown;
  /** The result of `#shardRecords` when `groupsOf` last fetched the topology. */
  #seenRecords: unknown;
  #topology: Topology | undefined;
  #groups: GroupMap | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;
  readonly #hexIds = new Map<NodeId, string>();

  constructor(
    self: NodeId,
    handler: RequestHandler,
    clock: Pick<Clock, "nowMs">,
    shardRecords: () => unknown,
  ) {
    this.#shardRecords = shardRecords;
    this.self = self;
    this.#handler = handler;
    this.#clock = clock;
  }

  /**
   * Returns the cached topology, or `undefined` until this node knows the shards. It never returns an empty
   * topology, which would make Redis Cluster clients forget all nodes.
   */
  topology(): Topology | undefined {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#askedMs >= AGE_MS_MAX) {
      this.#askedMs = nowMs;
      const known = this.#topology?.view;
      this.#handler.execute({ kind: "topology", known, subscribe: false }, this, 0, "redirect");
    }
    return this.#topology?.shards.length === 0 ? undefined : this.#topology;
  }

  /**
   * Returns the map from a database's keys to their Raft groups. The same `GroupMap` object is returned until
   * a group splits.
   */
  groupsOf(database: Keyspace | undefined): GroupMap {
    if (database?.colocated) return ONE_GROUP;
    const records = this.#shardRecords();
    if (records !== this.#seenRecords || this.#groups === undefined) {
      if (records !== this.#seenRecords) this.#askedMs = Number.NEGATIVE_INFINITY;
      this.#seenRecords = records;
      this.topology();
    }
    return this.#groups ?? ONE_GROUP;
  }

  reply(_requestId: number, response: ClientResponse): void {
    if (response.kind !== "topology") return;
    if (response.topology.clusterId !== this.#topology?.clusterId) this.#hexIds.clear();
    this.#topology = response.topology;
    const { shards, groups } = response.topology;
    if ((groups ?? shards).length > (this.#groups?.count ?? 0))
      this.#groups = new GroupMap(shards.length, groups);
  }

  endpointOf(node: NodeId, external: ExternalAddresses | undefined): Address | undefined {
    const address = this.#topology?.nodes.find(({ id }) => id === node)?.address;
    return address === undefined ? undefined : parseAddress(external?.get(address) ?? address);
  }

  /**
   * The id of `node` in Redis Cluster's form, 40 hexadecimal digits. Every node computes the same id, and the
   * id never changes.
   */
  hexId(node: NodeId): string {
    let id = this.#hexIds.get(node);
    if (id === undefined) {
      id = createHash("sha1").update(`${this.#topology?.clusterId}/${node}`).digest("hex");
      this.#hexIds.set(node, id);
    }
    return id;
  }

  /**
   * Returns `MOVED` or `CROSSSLOT` if this node should not serve the command. After READONLY (`readsStale`),
   * a follower serves reads too.
   */
  redirectOf(
    command: Command,
    args: Arguments,
    readsStale: boolean,
    external: ExternalAddresses | undefined,
  ): string | undefined {
    // A script is forwarded instead of redirected, because the leader may not have the script in its cache.
    const keys = command.isScript ? [] : keysIn(command, args);
    if (keys.length === 0) return undefined;
    const slot = slotOf(keys[0]!);
    for (let i = 1; i < keys.length; i++) if (slotOf(keys[i]!) !== slot) return CROSS_SLOT;
    const place = this.#placeOf(slot);
    // If no leader is known, do not redirect. The command is forwarded instead, and waits for an election.
    if (place === undefined || place.leader === null || place.leader === this.self) return undefined;
    if (readsStale && command.isRead && place.replicas.includes(this.self)) return undefined;
    const endpoint = this.endpointOf(place.leader, external);
    return endpoint === undefined ? undefined : `MOVED ${slot} ${endpoint.host}:${endpoint.port}`;
  }

  #placeOf(slot: number): ShardPlace | undefined {
    const topology = this.topology();
    return topology?.shards[shardOfSlot(slot, topology.shards.length)];
  }
}
