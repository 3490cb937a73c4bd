import type { OutageOptions } from "./outage-errors.ts";

interface Connection {
  leaveCutOffNode(overdueSinceMs: number): void;
}

/**
 * Notices that this node has reached the majority of no group for as long as commands wait. The other nodes
 * may be serving, so the node then fails its commands and closes its connections, and the clients move.
 */
export class CutOff {
  /** Whether the node has been cut off for that long. */
  isOverdue = false;
  readonly #options: OutageOptions;
  readonly #connections: ReadonlyMap<number, Connection>;
  #sinceMs: number | undefined;

  constructor(options: OutageOptions, connections: ReadonlyMap<number, Connection>) {
    this.#options = options;
    this.#connections = connections;
  }

  sweep(nowMs: number): void {
    const { mode, waitMs, isCutOff } = this.#options;
    if (mode === "errors") return;
    this.#sinceMs = isCutOff() ? (this.#sinceMs ?? nowMs) : undefined;
    const dueMs = (this.#sinceMs ?? Number.POSITIVE_INFINITY) + waitMs;
    this.isOverdue = nowMs >= dueMs;
    if (this.isOverdue)
      for (const connection of this.#connections.values()) connection.leaveCutOffNode(dueMs);
  }
}
