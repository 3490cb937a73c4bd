/** Sends a single data command of a connection to the shards. */
import { type ShardId, shardId } from "../../../../protocol/ids.ts";
import type { Keyspace, Topology } from "../../../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import type { Work } from "../../../data/work-meter.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn } from "../../../redis/command.ts";
import { CommandError, LOADING, OTHER_SHARD } from "../../../redis/errors.ts";
import type { Scope, Translate, Translation } from "../../../redis/translation.ts";
import { ScatterGather } from "../connection/scatter-gather.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { shardOfDatabase } from "./databases.ts";

/** `expectedBytes`: see `ScatterGather`. */
export function sendTranslation(
  context: CommandContext,
  translate: Translate,
  args: Arguments,
  position: number,
  expectedBytes = 0,
): void {
  let translation: Translation;
  try {
    translation = translate(args, new DatabaseScope(context.server, context.database));
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.error(position, error.message);
    return;
  }
  if (typeof translation === "function") {
    translation(context.begin(position));
    context.end(position);
  } else if ("request" in translation) context.request(translation.request, position, translation.shape);
  else new ScatterGather(context, position, translation, expectedBytes);
}

export function callLeader(
  context: CommandContext,
  command: Command,
  args: Arguments,
  position: number,
): void {
  const error = command.hasSeveralKeys ? validateAtomicKeys(context, keysIn(command, args)) : undefined;
  if (error === undefined) context.call(command, args, position);
  else context.error(position, error);
}

/** The error for keys that one atomic step cannot use. The leader checks again, because this node may not know of a split yet. */
export function validateAtomicKeys(context: CommandContext, keys: readonly Uint8Array[]): string | undefined {
  const { database, redirects, server } = context;
  // A leaderless keyspace refuses every atomic step, with an error that says so. A hash tag would not help.
  if (database?.colocated || database?.mode === "quorum" || keys.length < 2) return undefined;
  const { shards, cluster } = server;
  if (shards === 0) return LOADING;
  if (!redirects && cluster.groupsOf(database).count === 1) return undefined;
  const first = shardOfSlot(slotOf(keys[0]!), shards);
  return keys.every((key) => shardOfSlot(slotOf(key), shards) === first) ? undefined : OTHER_SHARD;
}

/** The shards of a database, for the duration of one command. Methods throw `CommandError` while the topology is unknown. */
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
