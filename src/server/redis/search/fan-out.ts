/** Runs a search on all groups of a database, and starts it again if a leader changes or a group splits. */
import type { SearchIndex } from "../../../../protocol/client/search-indexes.ts";
import { type ShardRange, shardRange } from "../../../../protocol/shard-range.ts";
import { CommandError } from "../../../redis/errors.ts";
import { encodeTask, type TaskKind } from "../../../search/tasks.ts";
import type { CommandContext } from "../context.ts";
import { DatabaseScope } from "../databases/database-scope.ts";
import { GroupSearch, pause, Restart } from "./group-search.ts";
import { ReplyMemory } from "./reply-memory.ts";

/** How often leaders may lose a search before the command fails. */
const LOSSES_MAX = 8;
const RETRY_DELAY_MS = 20;

export interface Attempt {
  readonly index: SearchIndex;
  readonly memory: ReplyMemory;
  /** Prepares one search for each group. `timeoutMs` counts from the start of the command; 0: none. */
  open(kind: TaskKind, args?: readonly string[], timeoutMs?: number): readonly GroupSearch[];
}

/**
 * Calls `find`, and then `run`. Both are called again if `run` throws `Restart`, so that no result is ever
 * partial. Unlike SCAN, a search covers all shards, also for a client that follows redirects.
 */
export async function searchGroups<Result>(
  context: CommandContext,
  find: () => Promise<SearchIndex>,
  run: (attempt: Attempt) => Promise<Result>,
): Promise<Result> {
  const { server, database } = context;
  let ranges = server.cluster.groupsOf(database).rangesOf(new DatabaseScope(server, database).shards());
  const startMs = server.clock.nowMs();
  let losses = 0;
  let unknownSinceMs: number | undefined;
  for (;;) {
    const index = await find();
    const memory = new ReplyMemory(context);
    const opened: GroupSearch[] = [];
    const open = (kind: TaskKind, args: readonly string[] = [], timeoutMs = 0): readonly GroupSearch[] => {
      const task = encodeTask(kind, args);
      const groups = ranges.map((range) => new GroupSearch(context, memory, index, range, task));
      if (timeoutMs > 0) for (const group of groups) group.deadlineMs = startMs + timeoutMs;
      opened.push(...groups);
      return groups;
    };
    context.cancellable++;
    try {
      return await run({ index, memory, open });
    } catch (error) {
      if (!(error instanceof Restart)) throw error;
      const { part } = error;
      if (part.state === "split") ranges = ranges.flatMap((range) => divided(range, part.end));
      else if (part.state === "gone" && ++losses > LOSSES_MAX)
        throw new CommandError("TRYAGAIN leaders or their data kept changing during the search");
      else if (part.state === "unknown") {
        unknownSinceMs ??= server.clock.nowMs();
        if (unknownSinceMs < server.time.pauses.startedBefore(server.limits.forwardMsMax))
          throw new CommandError(
            "CLUSTERDOWN the leader of a group has not received the definition of the index",
          );
        // The index may have been dropped.
        server.functions.revoke();
        await pause(server, RETRY_DELAY_MS);
      }
    } finally {
      context.cancellable--;
      memory.release();
      for (const group of opened) group.close();
    }
  }
}

function divided({ first, end }: ShardRange, at: number): readonly ShardRange[] {
  return at > first && at < end ? [shardRange(first, at), shardRange(at, end)] : [{ first, end }];
}

/** Fetches all wanted hits. The groups that are done are asked too, so that their searches stay open. */
export async function fetchAll(groups: readonly GroupSearch[]): Promise<void> {
  while (groups.some(({ isDone }) => !isDone)) await Promise.all(groups.map((group) => group.fetch()));
}

/**
 * Passes the hits of an unordered task to `visit`, a part at a time. The groups are visited one after
 * another. Once a group has sent little, up to `aheadMax` of the following ones work ahead.
 */
export async function streamAll(
  groups: readonly GroupSearch[],
  visit: (group: GroupSearch) => Promise<void>,
  aheadMax = 0,
): Promise<void> {
  const ahead: Promise<void>[] = [];
  for (const [at, group] of groups.entries()) {
    const last = groups[at - 1]?.isSmall ? at + aheadMax : at;
    for (let next = at + 1; next <= last && next < groups.length; next++)
      ahead[next] ??= groups[next]!.fetchAhead();
    if (ahead[at] !== undefined) await ahead[at];
    do {
      await group.fetch();
      await visit(group);
      group.dropRows();
    } while (!group.isDone);
  }
}
