import { onePerGroup, shardsHeading, shardsLabel } from "../../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../../protocol/messages.ts";

/** The reply of STATUS: the cluster's nodes and Raft groups as tables, for people who use redis-cli. */
export function statusText(status: ClusterStatus): string {
  const nodes = status.nodes.map(({ id, address, state, lastSeenMs, error }) => [
    id,
    address,
    state,
    lastSeenMs === null ? "never seen" : `seen ${lastSeenMs} ms ago`,
    error ?? "",
  ]);
  const groups = onePerGroup(status.shards).map(
    ({ leader, term, commitIndex, appliedIndex, lag, ...row }) => [
      shardsLabel(row),
      leader ?? "none",
      String(term),
      String(commitIndex),
      String(appliedIndex),
      lag.map(({ node, entries }) => `${node}:${entries ?? "?"}`).join(" "),
    ],
  );
  return [
    `cluster ${status.clusterId}: ${percent(status.available)} of the key space is available`,
    ...(status.splitting?.explanation ?? []),
    "",
    ...table([["node", "address", "state", "last seen", "error"], ...nodes]),
    "",
    ...table([
      [shardsHeading(status.shards), "leader", "term", "commit", "applied", "lag (entries)"],
      ...groups,
    ]),
    "",
  ].join("\n");
}

/** Rounds down, so that 100 % means everything. */
function percent(fraction: number): string {
  return `${Math.floor(fraction * 1000) / 10} %`;
}

function table(rows: readonly (readonly string[])[]): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [i, cell] of row.entries()) widths[i] = Math.max(widths[i] ?? 0, cell.length);
  }
  return rows.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i]!))
      .join("  ")
      .trimEnd(),
  );
}
