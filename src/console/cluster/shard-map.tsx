/**
 * A row for each node, with the shards from left to right. A row has one SVG path per role, whatever the
 * number of groups.
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { LAG_ENTRIES_MAX, rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { bytes, duration } from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import { Card, Empty } from "../controls.tsx";
import { count, groupName } from "../format.ts";

type Group = ClusterStatus["shards"][number];
type Member = ClusterStatus["nodes"][number];
type Move = ClusterStatus["moves"][number];

const ROLES = ["leader", "follower", "learner", "behind", "joining", "leaving", "no leader", "down"] as const;
type Role = (typeof ROLES)[number];

const LABELED_GROUPS_MAX = 4;
const SEPARATED_GROUPS_MAX = 128;

export function shardCount({ shards }: ClusterStatus): number {
  return shards.length === 0 ? 0 : rangeOf(shards.at(-1)!).end;
}

export function ShardMap({ status }: { readonly status: ClusterStatus }): JSX.Element {
  const [shard, setShard] = useState(0);
  const { nodes, outlook, shards: groups } = status;
  const total = shardCount(status);
  if (total === 0) {
    return (
      <Card title="Shards">
        <Empty>The cluster has no shards yet.</Empty>
      </Card>
    );
  }
  const moves = new Map(status.moves.map((move) => [move.shard, move]));
  const selected = groups.find((group) => hasShard(rangeOf(group), shard)) ?? groups[0]!;
  const rows = nodes.map((node) => ({
    node,
    byRole: Map.groupBy(groups, (group) => roleOf(node, group, moves.get(group.shard))),
  }));
  const gap = groups.length > 1 && groups.length <= SEPARATED_GROUPS_MAX ? total / 400 : 0;
  const pathOf = (parts: readonly Group[]): string =>
    parts.map((group) => `M${group.shard} 0H${rangeOf(group).end - gap}V1H${group.shard}z`).join("");
  const extentOf = (group: Group): { left: string; width: string } => ({
    left: `${(100 * group.shard) / total}%`,
    width: `${(100 * (rangeOf(group).end - group.shard - gap)) / total}%`,
  });
  const point = ({ currentTarget, clientX }: PointerEvent): void => {
    const { left, width } = (currentTarget as Element).getBoundingClientRect();
    setShard(Math.max(0, Math.min(total - 1, Math.floor((total * (clientX - left)) / width))));
  };
  const legend = ROLES.filter((role) => rows.some(({ byRole }) => byRole.has(role))).map((role) => (
    <span key={role} class="legend">
      <i data-role={role} /> {role}
    </span>
  ));
  return (
    <Card title="Shards" aside={legend}>
      <div class="shard-map">
        {rows.map(({ node, byRole }) => [
          <span key={node.id}>{node.id}</span>,
          <div key={`${node.id} track`} class="track" onPointerMove={point} onPointerDown={point}>
            <svg viewBox={`0 0 ${total} 1`} preserveAspectRatio="none" aria-hidden="true">
              {ROLES.map(
                (role) =>
                  byRole.has(role) && <path key={role} data-role={role} d={pathOf(byRole.get(role)!)} />,
              )}
            </svg>
            {groups.length <= LABELED_GROUPS_MAX &&
              ROLES.flatMap((role) =>
                byRole.get(role)?.map((group) => (
                  <span key={group.shard} data-role={role} style={extentOf(group)}>
                    {role === "leader" ? `leader, term ${group.term}` : role}
                  </span>
                )),
              )}
            {groups.length > 1 && <b style={extentOf(selected)} />}
          </div>,
        ])}
        <span />
        <div class="axis muted">
          <span>shard 0</span>
          <span>{total - 1}</span>
        </div>
      </div>
      <div class="row group">
        {groups.length > 1 && (
          <input
            type="number"
            aria-label="Shard"
            min={0}
            max={total - 1}
            value={shard}
            onInput={({ currentTarget }) => setShard(currentTarget.valueAsNumber || 0)}
          />
        )}
        <p>{describeGroup(selected, moves.get(selected.shard))}</p>
      </div>
      {outlook.underWay + outlook.toCome > 0 && (
        <p class="notice accent">
          Moving {counted(outlook.underWay, "replica")}, with {outlook.toCome} more to follow: about{" "}
          {bytes(outlook.bytes)}
          {status.available < 1
            ? ", once all shards have a leader."
            : ` in ${duration(1000 * outlook.seconds)}.`}
        </p>
      )}
    </Card>
  );
}

function roleOf({ id, status }: Member, group: Group, move: Move | undefined): Role | undefined {
  const replica = group.lag.find(({ node }) => node === id);
  const isJoining = move?.joining.includes(id);
  if (replica === undefined && !isJoining) return undefined;
  if (status === null) return "down";
  if (group.leader === id) return "leader";
  if (group.leader === null) return "no leader";
  if (isJoining) return "joining";
  if (move?.leaving.includes(id)) return "leaving";
  if ((replica!.entries ?? Number.POSITIVE_INFINITY) >= LAG_ENTRIES_MAX) return "behind";
  return group.copies.includes(id) ? "learner" : "follower";
}

function describeGroup(group: Group, move: Move | undefined): string {
  const { commitIndex, lag, leader, term } = group;
  const lags = lag
    .filter(({ node }) => node !== leader)
    .map(
      ({ node, entries }) => `${node} ${entries === null ? "unknown" : counted(entries, "entry", "entries")}`,
    );
  return [
    `Group of ${groupName(group)}: ${leader === null ? "no leader" : `leader ${leader}`}, term ${term}, commit index ${count(commitIndex)}.`,
    lags.length > 0 ? `Lag: ${lags.join(", ")}.` : "",
    move?.joining.length ? `Moving to ${move.joining.join(", ")}.` : "",
  ].join(" ");
}
