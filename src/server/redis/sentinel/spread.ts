/**
 * Decides among which nodes Sentinel spreads its clients. Each node decides alone, from its connections to
 * the others. Connection pools close whenever the answer changes, so a client waits for its answer while the
 * state of its node is in doubt.
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import { highest } from "../../../lib/highest.ts";
import { type NodeHealth, type SentinelView, sentinelView } from "./sentinel-view.ts";

export interface SpreadOptions {
  /** Whether the settings and size of the cluster call for spreading. */
  readonly applies: () => boolean;
  /** Whether a node, which may be this one, has announced that it is ready for clients. */
  readonly isServing: (node: NodeId) => boolean;
  /** A node's leader priority. Clients get the nodes with the highest one, because the leaders are there. */
  readonly priorityOf: (node: NodeId) => number;
  /** Tells the other nodes whether this one is ready for clients. A node that is cut off is not. */
  readonly announce: (isCutOff: boolean) => void;
  /** The time since a message from the node has arrived; 0 for this node. */
  readonly unheardMs: (node: NodeId) => number;
  /** A node that is unheard for this long may hang. */
  readonly timeoutMs: number;
}

/**
 * How long a node stays in doubt before it counts as hanging. If this process was stalled, the messages of
 * the others are still unread, and all of them seem silent.
 */
const DOUBT_MS = 200;
/**
 * How long questions wait for the announcements of all members, after this node has started, reconnected or
 * begun to spread.
 */
const SETTLE_MS = 1_000;

export class Spread {
  readonly #options: SpreadOptions;
  #doubtedSinceMs = new Map<NodeId, number>();
  /** Until when missing members may still announce themselves. `undefined` while this node is cut off. */
  #settlesMs: number | undefined;

  constructor(options: SpreadOptions) {
    this.#options = options;
  }

  /** Returns the current view, and announces this node's state. Call it several times a second. */
  observe(topology: Topology, health: NodeHealth, nowMs: number): SentinelView {
    const hanging = this.#findHanging(topology, health, nowMs);
    const isUp = (node: NodeId): boolean => health.isUp(node) && !hanging.has(node);
    const view = sentinelView(topology, { isUp, isSilent: health.isSilent });
    const none = { ...view, master: undefined, masters: [], replicas: [] };
    const isCutOff = view.available.length === 0 || isMinority(topology, view);
    this.#options.announce(isCutOff);
    if (isCutOff) {
      this.#settlesMs = undefined;
      return { ...none, available: [], isElecting: false };
    }
    const serving = view.available.filter(({ id }) => this.#options.isServing(id));
    this.#settlesMs = serving.length === view.members.length ? nowMs : (this.#settlesMs ?? nowMs + SETTLE_MS);
    if (nowMs < this.#settlesMs) return { ...none, isElecting: true };
    // If no node is ready, as when all disks are full, the leader serves what it still can.
    if (serving.length === 0) return view;
    // While most nodes recover at once, the first few must not get all clients, which would stay there.
    const available = 2 * serving.length < view.available.length ? view.available : serving;
    const masters = highest(available, ({ id }) => this.#options.priorityOf(id));
    const doubted = new Set(this.#doubtedSinceMs.keys());
    return { ...none, masters, doubted, available, isElecting: false };
  }

  #findHanging({ nodes }: Topology, { isSilent }: NodeHealth, nowMs: number): ReadonlySet<NodeId> {
    const before = this.#doubtedSinceMs;
    this.#doubtedSinceMs = new Map();
    const hanging = new Set<NodeId>();
    for (const { id } of nodes) {
      const unheardMs = this.#options.unheardMs(id);
      if (unheardMs < this.#options.timeoutMs) continue;
      const lastMs = before.get(id);
      // A message since the last doubt has refuted it.
      const sinceMs = lastMs === undefined || nowMs - unheardMs > lastMs ? nowMs : lastMs;
      this.#doubtedSinceMs.set(id, sinceMs);
      if (nowMs - sinceMs >= DOUBT_MS && isSilent(id)) hanging.add(id);
    }
    return hanging;
  }
}

/**
 * Whether this node reaches less than half of the members. A lost node stays a member after its shards have
 * been re-replicated, but then no longer counts.
 */
function isMinority({ shards }: Topology, { members, available }: SentinelView): boolean {
  const needed = members.filter(
    (node) => available.includes(node) || shards.some(({ replicas }) => replicas.includes(node.id)),
  );
  return 2 * available.length < needed.length;
}
