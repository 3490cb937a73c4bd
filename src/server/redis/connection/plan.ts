/**
 * The path of a Redis command through its connection:
 *
 *     parse -> admit -> plan -> order -> send -> (router, leader, log) -> reply
 *
 * `RespReader` parses the command, and `Admission` in this folder checks its arguments and permissions.
 * `plan`, in this file, decides where it runs. `Scheduler` holds the command back while it could overtake an
 * earlier command on the same keys, and collects the writes to each Raft group in pipelines. `Dispatcher`
 * sends the command to the router, and turns the response into a reply. `ReplyQueue` writes the replies in
 * the order of the commands.
 *
 * For example, a client sends these commands at once to a cluster with two groups, where `a` is in one group
 * and `b` in the other:
 *
 *     HSET a f 1    step     starts a pipeline for the group of `a`
 *     PING          local    answered at once; the reply waits for that of HSET
 *     HGET a f      step     depends on HSET, so it joins the pipeline, which is sent as one `call`
 *     GET b         native   depends on nothing, so it is sent at once, as a `get`
 *     DEL a b       coordinated    waits for the commands on its keys, and then goes to the coordinator
 *
 * The leader executes the steps of a call in `src/redis/runner`, and logs their effects. A connection keeps
 * the order of its commands on each key, but not across groups, and a command in parts is not atomic.
 *
 * `quick-get.ts` is the only shortcut: a single node answers a GET without any of these stages.
 */
import { sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { BATCH_KEYS_MAX, CALL_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type GroupMap, SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { Command } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";

/**
 * - `local`: the client's node runs the command's `run` function.
 * - `step`: the leader of one Raft group executes the command atomically, as a step of a `call` or `query`.
 * - `coordinated`: a step whose keys may belong to several groups. The coordinator executes it
 *   (`src/coordinator`).
 * - `doubleRead`: a read of strings in several groups, which needs no coordinator (`double-read.ts`).
 * - `native`: the command is a step if it shares a pipeline with others. Otherwise it is sent like `parts`.
 * - `parts`: the command's `translate` function returns requests of the binary protocol, which any group or
 *   leaderless keyspace serves.
 */
export type Plan = "local" | "step" | "coordinated" | "doubleRead" | "native" | "parts";

/** The maximum number of bytes of a pipeline. A larger command is sent alone. */
export const PIPELINE_BYTES_MAX = 1024 * 1024;

interface Admitted {
  readonly command: Command;
  readonly args: Arguments;
  readonly keys: readonly Uint8Array[] | undefined;
  readonly homeKey?: Uint8Array | undefined;
}

type Connection = Pick<
  CommandContext,
  "database" | "server" | "tracker" | "redirects" | "readsStale" | "transaction" | "watched"
>;

/**
 * Decides where a command runs, without side effects. `groups` maps the keys of the connection's database to
 * Raft groups.
 */
export function plan(pending: Admitted, connection: Connection, groups: GroupMap): Plan {
  const { command, args, keys } = pending;
  if (command.run !== undefined && (command.row.isLocal?.(args) ?? true)) return "local";
  // A command without `translate` can only be a step. If the keyspace or an older cluster cannot execute
  // steps, the router or the leader refuses it.
  if (command.translate === undefined)
    return spansGroups(pending, connection, groups) ? "coordinated" : "step";
  if (!sendsPipelines(connection)) return planWithoutPipelines(pending, connection, groups);
  // TYPE and MEMORY USAGE have both `execute` and `translate`. Their translations know only strings, so they
  // run as steps.
  if (command.execute !== undefined) return "step";
  // SCAN and KEYS read page by page.
  if (command.row.keys === undefined && !command.isWrite) return "parts";
  // A write without keys, such as FLUSHDB, affects all groups. An empty list of keys expresses that.
  const used = command.row.keys === undefined ? [] : keys;
  if (used !== undefined && groups.groupOfKeys(used) === SEVERAL_GROUPS)
    return planAcrossGroups(pending, connection);
  if (command.row.keys === undefined) return "step";
  // A client has asked for `keymiss` events, which only steps report.
  if (command.isRead && connection.server.keyEvents.wantsMisses) return "step";
  if (keys !== undefined && keys.length > 1) return fitsIntoStep(pending) ? "step" : "native";
  if (command.row.touchesKeys) return "step";
  // CLIENT TRACKING with NOLOOP must recognize the client's own writes, and only a step's result identifies
  // the write. A large write is not made a step, because it might exceed the size limit of a call.
  if (command.isWrite && connection.tracker !== undefined && sizeOfStep(args) <= PIPELINE_BYTES_MAX)
    return "step";
  // On its own, a SET takes an eighth less CPU time as a native request than as a step, and it does not wait
  // for the scripts of other groups.
  return "native";
}

/**
 * Whether a call may have several steps: the database is replicated by Raft, and the cluster is at feature
 * level 3.
 */
export function sendsPipelines({ database, server }: Pick<Connection, "database" | "server">): boolean {
  return database?.mode !== "quorum" && server.features.isActive("effects");
}

/** Whether the steps of the connection may use keys of several groups. */
export function hasCoordinator(connection: Pick<Connection, "database" | "server">): boolean {
  return sendsPipelines(connection) && connection.server.features.isActive("coordinator");
}

/** Whether a step may use keys of several groups. A script or MULTI block without keys may use any group. */
function spansGroups(
  { command, keys, homeKey }: Admitted,
  connection: Connection,
  groups: GroupMap,
): boolean {
  if (groups.count === 1 || (keys === undefined && homeKey === undefined) || !hasCoordinator(connection))
    return false;
  const { transaction, watched } = connection;
  const used =
    command.name === "exec" ? [...transaction!.keys, ...watched.all.map(({ key }) => key)] : (keys ?? []);
  return (used.length > 0 || homeKey !== undefined) && groups.groupOfKeys(used) === SEVERAL_GROUPS;
}

/**
 * Plans a command such as MGET or MSET whose keys span groups. It stays atomic where possible. A Redis
 * Cluster client or a stale read expects no atomicity, and gets the plan `parts` (separate requests).
 */
function planAcrossGroups(pending: Admitted, connection: Connection): Plan {
  if (!hasCoordinator(connection) || connection.redirects || !fitsIntoStep(pending)) return "parts";
  if (pending.command.isWrite) return "coordinated";
  if (connection.readsStale) return "parts";
  return connection.server.keyEvents.wantsMisses ? "coordinated" : "doubleRead";
}

/** Plans a command such as GET or MGET for a leaderless keyspace, or for a cluster below feature level 3. */
function planWithoutPipelines(pending: Admitted, { database, server }: Connection, groups: GroupMap): Plan {
  const { command, keys = [] } = pending;
  if (database?.mode === "quorum" || !server.features.isActive("calls") || command.isWrite) return "parts";
  return keys.length > 1 && fitsIntoStep(pending) && groups.groupOfKeys(keys) !== SEVERAL_GROUPS
    ? "step"
    : "parts";
}

/** Whether the command has few enough keys and bytes to run as one atomic step. */
function fitsIntoStep({ args, keys = [] }: Admitted): boolean {
  return keys.length <= BATCH_KEYS_MAX && sizeOfStep(args) <= CALL_BYTES_MAX;
}
