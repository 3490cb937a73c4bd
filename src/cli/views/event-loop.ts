/** The parts of `status` and `info` that show how busy the nodes are. */
import type { EventLoopLoad } from "../../../protocol/client/status-messages.ts";
import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import { duration, NONE, percent } from "../../health/figures.ts";
import { waitText, workByShare } from "../../health/saturation.ts";
import { counted } from "../../lib/counted.ts";
import type { Look } from "../look.ts";
import { plainTable } from "../table.ts";

/** Returns no table if no node responds. */
export function eventLoopText({ nodes }: ClusterStatus, look: Look): readonly string[] {
  if (nodes.every(({ status }) => status === null)) return [];
  const head = ["node", "busy", "saturated", "wait p99", "backlog", "main work"];
  const table = plainTable(head, look, { right: [1, 2, 3, 4], optional: [4] });
  for (const { id, status } of nodes) {
    const load = status?.eventLoop;
    if (load === undefined) continue;
    table.push([
      id,
      percent(load.busyShare),
      percent(load.saturatedShare),
      load.waitMs === null ? NONE : duration(load.waitMs.p99),
      String(load.backlog),
      workText(load, 2),
    ]);
  }
  return [table.toString()];
}

export function eventLoopFacts({ eventLoop: load }: NodeStatus): [string, string][] {
  const { backlog, backlogAgeMs, busyShare, saturatedShare } = load;
  const oldest = backlog === 0 ? "" : `, the oldest for ${duration(backlogAgeMs)}`;
  return [
    ["busy", `${percent(busyShare)} of the last minute, saturated ${percent(saturatedShare)}`],
    ["work", workText(load, 4)],
    ["waits", `${waitText(load)}; ${counted(backlog, "batch", "batches")} in the backlog${oldest}`],
  ];
}

function workText(load: EventLoopLoad, kindsMax: number): string {
  const largest = workByShare(load).slice(0, kindsMax);
  return largest.map(([kind, share]) => `${kind} ${percent(share)}`).join(", ") || NONE;
}
