/**
 * How `status` and `info` sum up the shards of a cluster that has too many groups for a table in a terminal.
 */
import pc from "picocolors";
import type { ClusterStatus, NodeStatus, ShardStatus } from "../../../protocol/messages.ts";
import { roleName } from "../../health/figures.ts";
import type { Look } from "../look.ts";

/** With more groups, there is a summary instead of a table. */
const GROUPS_IN_TABLE_MAX = 16;
/** A replica that is less behind catches up within moments. */
const CLOSE_ENTRIES = 1000;
const LIST_LENGTH_MAX = 40;

export const hasMany = (groups: readonly unknown[]): boolean => groups.length > GROUPS_IN_TABLE_MAX;

/** The shards without a leader, and by node those whose replica there is silent or far behind. */
export function shardsSummary({ nodes, shards }: ClusterStatus, look: Look): string {
  const colors = pc.createColors(look.colors);
  const unled = shards.filter(({ leader }) => leader === null).map(({ shard }) => shard);
  const lines = unled.length === 0 ? [] : [colors.red(`without a leader: ${listed(unled)}`)];
  const silent = new Map<string, number[]>();
  const behind = new Map<string, number[]>();
  // The leader of a group without work does not notice that a node is down.
  const down = new Set(nodes.filter(({ status }) => status === null).map(({ id }) => id));
  for (const { shard, lag } of shards) {
    for (const { node, entries } of lag) {
      const isSilent = entries === null || down.has(node);
      if (!isSilent && entries <= CLOSE_ENTRIES) continue;
      const of = isSilent ? silent : behind;
      of.set(node, [...(of.get(node) ?? []), shard]);
    }
  }
  for (const [node, numbers] of silent) lines.push(colors.yellow(`${node} is silent in ${listed(numbers)}`));
  for (const [node, numbers] of behind) lines.push(`${node} is far behind in ${listed(numbers)}`);
  return lines.length === 0
    ? `all ${shards.length} shards have a leader, and replicas close behind it`
    : lines.join("\n");
}

/** The shards of one node by the role of its replica. */
export function rolesSummary({ shards }: NodeStatus): string {
  const roles = new Map<ShardStatus["role"], number[]>();
  for (const { role, shard } of shards) if (shard >= 0) roles.set(role, [...(roles.get(role) ?? []), shard]);
  return [...roles].map(([role, numbers]) => `${roleName(role)} in ${listed(numbers)}`).join("\n");
}

/** For people: `12 shards: 0-9, 12, 15`. A long list is cut. */
function listed(numbers: readonly number[]): string {
  const text = ranges(numbers);
  const end = text.length <= LIST_LENGTH_MAX ? text.length : text.lastIndexOf(",", LIST_LENGTH_MAX);
  return `${numbers.length} ${numbers.length === 1 ? "shard" : "shards"}: ${text.slice(0, end)}${end < text.length ? ", ..." : ""}`;
}

/** Ascending numbers, with runs written as `first-last`. */
export function ranges(numbers: readonly number[]): string {
  const runs: [number, number][] = [];
  for (const number of numbers) {
    const last = runs.at(-1);
    if (last !== undefined && last[1] === number - 1) last[1] = number;
    else runs.push([number, number]);
  }
  return runs.map(([from, to]) => (from === to ? String(from) : `${from}-${to}`)).join(", ");
}
