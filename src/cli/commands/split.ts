/**
 * The command that splits a Raft group. Its arguments alone determine the split point, so repeating it never
 * splits twice.
 */

import { onePerGroup, rangeOf, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { formatRange, type ShardRange, shardRange, widthOf } from "../../../protocol/shard-range.ts";
import { FlotillaError } from "../../client/client.ts";
import { costOfSplit } from "../../health/growth.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type CommandContext, type Options, UsageError } from "../command.ts";
import { failureJson } from "../failure.ts";
import { type Reply, textReply } from "../reply.ts";
import { splitPreviewReply } from "../views/split-preview.ts";
import { bytesOf, numberOf } from "./arguments.ts";
import { acceptsWarnings, DECLINED, refused, YES } from "./consent.ts";
import { parseRange } from "./group-argument.ts";
import { settledStatus } from "./waiting.ts";

export const SPLIT_COMMAND: Command = {
  name: "split",
  arguments: [{ syntax: "[shards]", summary: "the group to halve, such as 0-31; default: the only group" }],
  options: [
    { flags: "--at <shard>", summary: "begin the new group at this shard, instead of in the middle" },
    {
      flags: "--dry-run",
      summary: "only show the data on each node afterwards, and which commands would span groups",
    },
    YES,
  ],
  summary: "split a Raft group in two, permanently",
  details: [
    "Groups never merge. A transaction or script across groups is slower. Keys stay",
    "in one group if they have the same {hash tag}, or are in the same Redis database",
    "from 1 to 15. Repeating the command is safe, because it does not split the group",
    "again.",
    "",
    "The first split also turns auto-split on, so that the groups go on splitting",
    "until every node holds data. It does not if the cluster was created with a",
    "number for --groups.",
  ],
  examples: ["split --dry-run", "split", "split 32-63", "split --at 8"],
  takesKeys: false,
  plan: planSplit,
};

function planSplit([shards]: readonly Uint8Array[], options: Options): Action {
  const named = shards && requireRange(fromUtf8(shards));
  const atText = bytesOf(options.at);
  const chosen = atText && numberOf(atText, "--at");
  if (named !== undefined && chosen !== undefined)
    throw new UsageError("a range of shards and --at exclude each other.");
  if (chosen === 0) throw new UsageError("--at is 0: it must be at least 1.");
  return async (context) => {
    const status = await settledStatus(context.client);
    const count = status.shards.length;
    if (status.clusterId === "" || count === 0) return refused("the cluster has not bootstrapped yet");
    if (count === 1) return refused("the cluster has only one shard, and shards do not split");
    const range = named ?? shardRange(0, count);
    const at = chosen ?? range.first + Math.floor(widthOf(range) / 2);
    if (at >= count || range.end > count) return refused(`the cluster has only the shards 0-${count - 1}`);
    const group = rangeOf(status.shards[at]!);
    if (named === undefined && chosen === undefined && widthOf(group) < count) {
      const text = alreadySplit(status.shards);
      return group.first === at ? textReply(true, text, { changed: false, at }) : refused(text);
    }
    if (group.first === at) {
      const text = `already split at shard ${at}; ring lists the groups`;
      return textReply(true, text, { changed: false, at });
    }
    if (chosen === undefined && (group.first !== range.first || group.end !== range.end))
      return refused(`${formatRange(range)} are not one group; name one that ring lists, or use --at`);
    if (options.dryRun !== undefined) return splitPreviewReply(await context.client.previewSplit(at));
    return split(context, options, status, at);
  };
}

async function split(
  context: CommandContext,
  options: Options,
  { nodes, shards, splitting }: ClusterStatus,
  at: number,
): Promise<Reply> {
  const { client } = context;
  const row = shards[at]!;
  const group = rangeOf(row);
  const silent = nodes
    .filter(({ id, status }) => status === null && row.lag.some(({ node }) => node === id))
    .map(({ id }) => id);
  if (silent.length > 0)
    return refused(`a split needs all replicas of the group; start or replace ${silent.join(", ")}`);
  const isFirst = widthOf(group) === shards.length;
  const turnsOn = isFirst && splitting?.reason !== "fixed" && !splitting?.autoSplit;
  if (isFirst) {
    const more = turnsOn ? " The split turns auto-split on, so more splits may follow." : "";
    const warning = `groups never merge, so this cannot be undone.${more} ${costOfSplit()}`;
    if (!(await acceptsWarnings(context, options, [warning]))) return DECLINED;
  }
  try {
    await client.splitGroup(at);
    if (turnsOn) await client.setAutoSplit(true);
  } catch (error) {
    if (!(error instanceof FlotillaError && error.code === "TIMEOUT")) throw error;
    const then = turnsOn ? ". Then run: flotilla auto-split on" : "";
    const text = `timed out; the split may still happen. Check status, or repeat the command${then}`;
    return textReply(false, text, failureJson(error));
  }
  const parts = [shardRange(group.first, at), shardRange(at, group.end)].map(formatRange).join(" and ");
  const remark = turnsOn ? "\nauto-split is now on: the groups split further if the nodes need more" : "";
  return textReply(true, `split ${formatRange(group)} into ${parts}${remark}`, {
    changed: true,
    at,
    ...(turnsOn && { autoSplit: true }),
  });
}

function alreadySplit(shards: ClusterStatus["shards"]): string {
  const groups = onePerGroup(shards);
  const divisible = groups.find((row) => widthOf(rangeOf(row)) > 1);
  const advice = divisible
    ? `to split further, name one, such as: split ${shardsLabel(divisible)}`
    : "each shard has its own";
  return `already split into ${groups.length} groups; ${advice}`;
}

function requireRange(text: string): ShardRange {
  const range = parseRange(text);
  if (range !== undefined) return range;
  throw new UsageError(
    `"${text}" is not a range of several shards, such as 0-31. To split at a shard, use --at.`,
  );
}
