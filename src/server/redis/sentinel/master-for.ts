import type { NodeId } from "../../../../protocol/ids.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { xxh32 } from "../../../lib/hash.ts";

/**
 * Chooses the master of the client at `remote` (`host:port`) by rendezvous hashing of its IP address. The
 * choice does not depend on the order of `masters`, and removing a node changes it only for that node's
 * clients. The port is ignored, because the connections of one program must share a node.
 *
 * Nodes of different versions must choose alike, so the hash must not change.
 */
export function masterFor<Node extends { readonly id: NodeId }>(
  masters: readonly Node[],
  remote: string,
): Node | undefined {
  // A node that listens on `::` sees an IPv4 client as `[::ffff:10.0.0.1]`.
  const host = remote.replace(/:\d+$/, "").replace(/^\[::ffff:([\d.]+)\]$/i, "$1");
  let best: Node | undefined;
  let bestScore = -1;
  for (const node of masters) {
    const score = xxh32(utf8(`${host} ${node.id}`));
    if (score < bestScore || (score === bestScore && node.id > best!.id)) continue;
    best = node;
    bestScore = score;
  }
  return best;
}
