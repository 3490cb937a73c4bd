/** Which shards hold the keys of a database, as far as the client's node knows. */
import { type ShardId, shardId } from "../../../../protocol/ids.ts";
import type { Keyspace, Topology } from "../../../../protocol/messages.ts";
import type { ShardRange } from "../../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import type { Work } from "../../../data/work-meter.ts";
import { CommandError, LOADING, OTHER_SHARD } from "../../../redis/errors.ts";
import type { Scope } from "../../../redis/translation.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { shardOfDatabase } from "./databases.ts";

/**
 * Returns an error if the keys of an atomic step span several shards, and the client is a Redis Cluster
 * client.
 */
export function validateAtomicKeys(context: CommandContext, keys: readonly Uint8Array[]): string | undefined {
  const { database, redirects, server } = context;
  // A leaderless keyspace (`quorum`) refuses all atomic steps later, with a more helpful error.
  if (database?.colocated || database?.mode === "quorum" || keys.length < 2) return undefined;
  const { shards } = server;
  if (shards === 0) return LOADING;
  if (!redirects) return undefined;
  const first = shardOfSlot(slotOf(keys[0]!), shards);
  return keys.every((key) => shardOfSlot(slotOf(key), shards) === first) ? undefined : OTHER_SHARD;
}

/**
 * The shards of a database, for the duration of one command. Methods throw `CommandError` while the topology
 * is unknown.
 */
export class DatabaseScope implements Scope {
  readonly node: ServerContext;
  readonly #database: Keyspace | undefined;
  #topology: Topology | undefined;

  constructor(node: ServerContext, database: Keyspace | undefined) {
    this.node = node;
    this.#database = database;
  }

  get work(): Work {
    return this.node.work;
  }

  shards(): readonly ShardId[] {
    const all = this.#allShards();
    const only = shardOfDatabase(this.#database, all.length);
    return only === undefined ? all.map((_, shard) => shardId(shard)) : [only];
  }

  listedShards(): readonly ShardId[] {
    const { cluster, redirect } = this.node;
    return this.shards().filter(
      (shard) => redirect === "forward" || this.#allShards()[shard]!.leader === cluster.self,
    );
  }

  prefersMergedScans(): boolean {
    if (this.#database?.mode === "quorum" || this.listedShards().length < 2) return false;
    return this.node.cluster.groupsOf(this.#database).count === 1;
  }

  /**
   * Returns `listedShards` as ranges that each lie within one group, or `undefined` if the database is
   * leaderless.
   */
  listedRanges(): readonly ShardRange[] | undefined {
    if (this.#database?.mode === "quorum") return undefined;
    return this.node.cluster.groupsOf(this.#database).rangesOf(this.listedShards());
  }

  shardOf(key: Uint8Array): ShardId {
    const { length } = this.#allShards();
    return shardOfDatabase(this.#database, length) ?? shardOfSlot(slotOf(key), length);
  }

  #allShards(): Topology["shards"] {
    this.#topology ??= this.node.cluster.topology();
    if (this.#topology === undefined) throw new CommandError(LOADING);
    return this.#topology.shards;
  }
}
