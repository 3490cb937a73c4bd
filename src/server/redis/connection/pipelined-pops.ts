/**
 * A blocking command usually runs alone. In a pipeline it may instead wait in the queue, and share a request
 * with its neighbors (`docs/internals/decisions/data-types.md#blocking-commands`). This file calls such a
 * command a pop, even if it is XREAD, and decides what may be in the queue together with one.
 */
import { LEVEL_10 } from "../../../../protocol/feature-level.ts";
import type { Command } from "../commands/server-command.ts";
import type { Client } from "./client.ts";
import type { PendingCommand } from "./pending-command.ts";
import { PIPELINE_BYTES_MAX, sendsPipelines } from "./plan.ts";

export class PipelinedPops {
  readonly #client: Client;
  /** The pops in the queue. */
  #count = 0;
  /**
   * The commands whose replies may come later than that of a pop behind them, as the reply of PUBLISH may. A
   * popped element must go straight to the output, where `Delivery` follows it.
   */
  readonly #unordered = new Set<PendingCommand>();

  constructor(client: Client) {
    this.#client = client;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Lets a planned blocking command wait in the queue, if it can. */
  join(pop: PendingCommand): void {
    const client = this.#client;
    const { patience, server, tracker } = client;
    // A leader of an earlier version would continue behind a pop that has found nothing.
    if ((server.cluster.topology()?.featureLevel ?? 0) < LEVEL_10.level) return;
    // Without patience, an outage fails the other commands of a batch at once, but a pop must wait.
    if (!patience.waits || !sendsPipelines(client) || tracker !== undefined) return;
    if (pop.plan !== "step" || this.#unordered.size > 0) return;
    pop.access = pop.command.access;
    // No command of another group may pass it.
    pop.mayLeaveGroup = true;
  }

  /**
   * Whether a command must not even be admitted before the queued pops have replied. A pop may block for any
   * time, so only a command whose start has no effect may wait behind it.
   */
  excludes({ access, isScript, run }: Command): boolean {
    if (this.#count === 0) return false;
    const usesKeys = access === "readKeys" || access === "writeKeys" || access === "updateKeys";
    return !usesKeys || isScript || run !== undefined || this.#client.server.monitors.areWatching;
  }

  /** Returns whether a planned command may start. */
  admits(pending: PendingCommand): boolean {
    if (this.#count === 0) return true;
    // The leader checks the permissions for a step again, which may change while a pop blocks.
    if (pending.plan === "native") pending.plan = "step";
    return pending.plan === "step" && pending.bytes <= PIPELINE_BYTES_MAX;
  }

  started(pending: PendingCommand, timing: PendingCommand["timing"]): void {
    if (timing === "immediate" || pending.mayPublish) this.#unordered.add(pending);
    else if (pending.mayBlock) this.#count++;
  }

  replied(pending: PendingCommand): void {
    if (pending.mayBlock) this.#count--;
    else if (this.#unordered.size > 0) this.#unordered.delete(pending);
  }
}
