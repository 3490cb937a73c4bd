import { SYSTEM_SHARD, shardRow } from "../../protocol/client/shard-rows.ts";
import { indexPlus, type LogIndex, logIndex } from "../../protocol/ids.ts";
import type { GroupLogStatus, ShardStatus } from "../../protocol/messages.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { RaftCore, RaftStatus } from "../raft/types.ts";
import type { GroupLog } from "./log/group-log.ts";

/** The status of a replica, in the row of its first shard. The system group has no `shards`. */
export function shardStatus(
  shards: ShardRange | undefined,
  status: RaftStatus,
  appliedIndex: LogIndex,
): Omit<ShardStatus, "lastTerm" | "logTimeMs"> {
  return {
    ...status.membership.configuration,
    ...(shards === undefined ? { shard: SYSTEM_SHARD } : shardRow(shards)),
    role: status.role,
    leader: status.leader ?? null,
    term: status.term,
    lastIndex: status.lastIndex,
    commitIndex: status.commitIndex,
    appliedIndex,
    replicas: status.replicas.map(({ node, matchIndex, active }) => ({ node, matchIndex, active })),
  };
}

/**
 * The status of a replica's log, with its last `limit` entries. `log`: `undefined` during the installation of
 * a snapshot.
 */
export function logStatus(
  status: ShardStatus,
  core: Pick<RaftCore, "lastIndex" | "membership">,
  log: Pick<GroupLog, "firstIndex" | "lastIndex" | "describe"> | undefined,
  limit: number,
): Omit<GroupLogStatus, "node"> {
  const end = indexPlus((log ?? core).lastIndex, 1);
  const firstIndex = log?.firstIndex ?? end;
  const entries = log?.describe(logIndex(Math.max(firstIndex, end - limit)), end) ?? [];
  return { ...status, firstIndex, membersIndex: core.membership.index, entries };
}
