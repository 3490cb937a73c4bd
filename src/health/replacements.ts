/**
 * A node that has joined with `--replaces` and the node that it replaces count as one, until either is
 * removed.
 */

import type { ClusterStatus } from "../../protocol/messages.ts";
import { type Finding, finding } from "./finding.ts";

/** `nodes` without those that another of them replaces. */
export function withoutReplaced<Node extends { readonly id: string; readonly replaces?: string | undefined }>(
  nodes: readonly Node[],
): Node[] {
  const replaced = new Set(nodes.map(({ replaces }) => replaces));
  return nodes.filter(({ id }) => !replaced.has(id));
}

export function howToEndReplacement(old: string, next: string): string {
  return `${next} has joined to replace ${old}; complete that with "flotilla replace ${old} ${next}", or cancel it with "flotilla remove ${next}"`;
}

export function* checkReplacements({ nodes }: ClusterStatus): Iterable<Finding> {
  for (const { id, replaces } of nodes) {
    if (replaces === undefined) continue;
    yield finding(
      "warning",
      id,
      `replaces ${replaces}, which is still a member`,
      `To complete the change, run: flotilla replace ${replaces} ${id}. To cancel it, run: flotilla remove ${id}`,
    );
  }
}
