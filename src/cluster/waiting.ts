import type { NodeId } from "../../protocol/ids.ts";

export interface WaitingNode {
  /** The members of the cluster, this node included. */
  readonly members: readonly { readonly id: NodeId; readonly address: string }[];
  /**
   * The others, as this node sees them. `lastHeardMs`: how long ago it heard from them; `null`: not since its
   * start.
   */
  readonly peers: readonly {
    readonly id: NodeId;
    readonly connected: boolean;
    readonly lastHeardMs: number | null;
  }[];
  readonly uptimeMs: number;
  /** The time of day. */
  readonly wallMs: number;
}

/**
 * Why a node can't serve without help: it `waits for n2 (127.0.0.1:7002) and n3 (127.0.0.1:7003) since …`.
 * `undefined` if it reaches a majority of the members.
 */
export function waitingText({ members, peers, uptimeMs, wallMs }: WaitingNode): string | undefined {
  const away = peers.filter(({ id, connected }) => !connected && members.some((member) => member.id === id));
  const awayMax = Math.ceil(members.length / 2) - 1;
  if (away.length <= awayMax) return undefined;
  // The majority was lost when one more node than allowed had gone.
  const silentMs = away.map(({ lastHeardMs }) => lastHeardMs ?? uptimeMs).sort((a, b) => b - a)[awayMax]!;
  const names = away.map(({ id }) => `${id} (${members.find((member) => member.id === id)!.address})`);
  const needed = away.length - awayMax;
  const which =
    names.length === 1 ? names[0] : `${needed === names.length ? "" : `${needed} of `}${names.join(", ")}`;
  return `waits for ${which} since ${new Date(wallMs - silentMs).toISOString()}; its own data is intact`;
}
