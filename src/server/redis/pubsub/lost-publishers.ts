/**
 * Watches for other nodes that may have lost messages and cannot report it (`lost-messages.ts`), because they
 * have restarted or stay away. This node then disconnects its subscribers. That happens in two cases:
 *
 * - The other node or this one was silent before their connection ended. The other node's clients may have
 *   published meanwhile.
 * - The other node has crashed while its clients published from scripts or transactions. It sends such a
 *   message only after the commit, so the writes of a step can outlive the step's messages.
 *
 * Any other crash or stop loses no message of a PUBLISH that has replied, and disconnects no subscriber.
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { RoundDependencies } from "../sharing/rounds.ts";
import type { LostMessages } from "./lost-messages.ts";

export interface PeerRuns {
  /** An id that changes with each start of a node; `undefined` while that node is not connected. */
  readonly runOf: (node: NodeId) => string | undefined;
  /** Whether a node has announced that it stops. */
  readonly wasStopped: (node: NodeId) => boolean;
}

type Dependencies = PeerRuns & Pick<RoundDependencies, "clock" | "cluster" | "handler" | "unheardMs">;

/** One run of another node. */
interface Run {
  readonly id: string;
  /** The last time at which the run was connected. */
  connectedMs: number;
  /** The last time at which the run or this node was found silent while they were connected. */
  silentMs: number;
}

/** Longer than the interval of pings, and shorter than the silence after which nodes close a connection. */
const SILENT_MS = 1_000;
/** How long this node waits for another one to return and report its losses. */
const RETURN_MS = 15_000;
/** After a silence, a node needs this long to report its losses. */
const REPORTING_MS = 2_000;
const ANNOUNCEMENT_INTERVAL_MS = 1_000;
/** A node counts as publishing from steps for this long after its announcement. */
const ANNOUNCED_MS = 5_000;
const NEVER = Number.NEGATIVE_INFINITY;
const NOTHING = new Uint8Array(0);

export class LostPublishers {
  readonly #deps: Dependencies;
  readonly #messages: Pick<LostMessages, "disconnectAll">;
  readonly #runs = new Map<NodeId, Run>();
  readonly #announcedTo = new Map<NodeId, number>();
  readonly #announcedBy = new Map<NodeId, number>();
  #sweptMs: number;

  constructor(deps: Dependencies, messages: Pick<LostMessages, "disconnectAll">) {
    this.#deps = deps;
    this.#messages = messages;
    this.#sweptMs = deps.clock.nowMs();
  }

  /** Tells `node` that this one publishes the messages of scripts or transactions. */
  announceSteps(node: NodeId): void {
    const { clock, cluster, handler } = this.#deps;
    const nowMs = clock.nowMs();
    const dueMs = (this.#announcedTo.get(node) ?? NEVER) + ANNOUNCEMENT_INTERVAL_MS;
    if (node === cluster.self || nowMs < dueMs) return;
    this.#announcedTo.set(node, nowMs);
    const announcement = { subject: "stepMessages", name: utf8(cluster.self), content: NOTHING } as const;
    handler.execute({ kind: "redisClients", node, ...announcement }, { reply() {} }, 0, "forward");
  }

  /** Responds to the subject `stepMessages`. */
  respond({ name }: RedisClients): ClientResponse {
    this.#announcedBy.set(fromUtf8(name) as NodeId, this.#deps.clock.nowMs());
    return { kind: "boolean", value: true };
  }

  connectedTo(node: NodeId): void {
    // The node may have restarted since the last sweep.
    this.sweep();
    const id = this.#deps.runOf(node);
    if (id !== undefined && !this.#runs.has(node))
      this.#runs.set(node, { id, connectedMs: this.#sweptMs, silentMs: NEVER });
  }

  /** The server calls it several times a second. */
  sweep(): void {
    const { clock, runOf, unheardMs } = this.#deps;
    const nowMs = clock.nowMs();
    const hasStalled = nowMs - this.#sweptMs > SILENT_MS;
    for (const [node, run] of this.#runs) {
      const id = runOf(node);
      const wasConnected = run.connectedMs === this.#sweptMs;
      const isSilent = id === run.id && unheardMs(node) > SILENT_MS;
      if (isSilent || (wasConnected && hasStalled)) run.silentMs = nowMs;
      if (id === run.id || (wasConnected && hasStalled)) run.connectedMs = nowMs;
      if (id === run.id) continue;
      const lostMs = this.#lastPossibleLossMs(node, run);
      if (lostMs !== undefined) {
        if (id === undefined && nowMs - run.connectedMs < RETURN_MS) continue;
        this.#messages.disconnectAll(lostMs);
      }
      this.#runs.delete(node);
    }
    this.#sweptMs = nowMs;
  }

  /** Up to when a run that is not connected may have lost messages; `undefined` if it has lost none. */
  #lastPossibleLossMs(node: NodeId, { connectedMs, silentMs }: Run): number | undefined {
    const { clock, wasStopped } = this.#deps;
    if (connectedMs - silentMs < REPORTING_MS) return clock.nowMs();
    const wasPublishing = connectedMs - (this.#announcedBy.get(node) ?? NEVER) < ANNOUNCED_MS;
    return wasPublishing && !wasStopped(node) ? connectedMs : undefined;
  }
}
