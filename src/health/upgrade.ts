/** The versions of a cluster's nodes, and the state of a rolling upgrade. */
import type { NodeId } from "../../protocol/ids.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";

/**
 * A line if the nodes do not all run the newest version of them, or keep the cluster below a feature level.
 */
export function upgradeText(status: ClusterStatus): readonly string[] {
  const { upgrade } = status;
  const nodes = versionsOf(status);
  const newest = nodes
    .flatMap(({ version }) => version ?? [])
    .sort(Bun.semver.order)
    .at(-1);
  const late = nodes.filter(
    ({ id, version }) =>
      upgrade?.waitsFor.includes(id) === true ||
      (version !== null && newest !== undefined && Bun.semver.order(version, newest) < 0),
  );
  if (late.length === 0) return [];
  const names = late.map(({ id, version }) => `${id} (${version ?? "unknown version"})`).join(", ");
  const level =
    upgrade === null ? "" : `; the cluster stays at feature level ${status.featureLevel} until then`;
  return [`upgrade incomplete: waits for ${names} to run ${newest ?? "a newer version"}${level}`];
}

/** The version of each node, or what it last told the others; `null`: unknown. */
export function versionsOf({
  nodes,
}: ClusterStatus): readonly { readonly id: NodeId; readonly version: string | null }[] {
  return nodes.map(({ id, status, load }) => ({ id, version: status?.version ?? load?.version ?? null }));
}
