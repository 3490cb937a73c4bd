/** The reply to `split --dry-run`. */
import type { SplitPreview } from "../../../protocol/client/split-preview.ts";
import { bytes, percent } from "../../health/figures.ts";
import { describePrefix } from "../../health/transactions.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";

const LISTED_MAX = 5;

export function splitPreviewReply(preview: SplitPreview): Reply {
  const text = (look: Look): string =>
    `nothing was changed; the cluster would have ${preview.groups} groups\n\n${nodesTable(preview, look)}\nthe sizes are estimates for shards of equal size\n\n${trafficText(preview)}`;
  return { ok: true, text, json: () => preview };
}

function nodesTable({ nodes }: SplitPreview, look: Look): string {
  const table = plainTable(["node", "shards now", "data now", "shards after", "data after"], look, {
    right: [1, 2, 3, 4],
  });
  for (const node of nodes.toSorted((a, b) => a.id.localeCompare(b.id, "en", { numeric: true })))
    table.push([
      node.id,
      percent(node.share),
      bytes(node.bytes),
      percent(node.shareAfter),
      bytes(node.bytesAfter),
    ]);
  return table.toString();
}

function trafficText({ traffic: { commands, spanning, kinds, prefixes }, missing }: SplitPreview): string {
  const lines = [
    commands === 0
      ? "no command has used a key in the last minute; repeat this while the applications run"
      : `${percent(spanning / commands)} of about ${commands} commands of the last minute would span groups, with any that do so now`,
  ];
  const common = kinds
    .slice(0, LISTED_MAX)
    .map((kind) => `${kind.name} (${percent(kind.commands / spanning)})`);
  const begins = prefixes
    .slice(0, LISTED_MAX)
    .map((row) => describePrefix({ ...row, share: row.commands / spanning }));
  if (common.length > 0) lines.push(`those are mostly in ${common.join(", ")}`);
  if (begins.length > 0)
    lines.push(`of the keys that you may scan, theirs most often begin with ${begins.join(", ")}`);
  if (missing.length > 0)
    lines.push(`the commands of ${missing.join(", ")} are missing, for lack of an answer`);
  return lines.join("\n");
}
