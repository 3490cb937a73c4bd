import { type GroupId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { AimedFaults, type AimedFaultsOptions } from "./aimed-faults.ts";

/**
 * Lets no group commit for a while, although clients still reach the nodes. The outage begins while an entry
 * is in flight, which commits afterwards or is overwritten.
 */
export class TotalOutage {
  readonly #options: AimedFaultsOptions;
  readonly #durationMs: number;
  #notBeforeMs: number;

  constructor(options: AimedFaultsOptions, notBeforeMs: number, durationMs: number) {
    this.#options = options;
    this.#notBeforeMs = notBeforeMs;
    this.#durationMs = durationMs;
  }

  /** Called for each Raft message before it is sent. */
  onMessage(group: GroupId, message: GroupMessage): void {
    if (group === SYSTEM_GROUP || message.kind !== "append" || message.entries.length === 0) return;
    if (this.#options.clock.nowMs() < this.#notBeforeMs) return;
    this.#notBeforeMs = Number.POSITIVE_INFINITY;
    new AimedFaults(this.#options).withinRoundTrip(() => this.#begin());
  }

  #begin(): void {
    const { random, network, machines, faults, trace } = this.#options;
    const durationMs = this.#durationMs;
    const way = random.below(3);
    if (way === 0) {
      for (const machine of machines) faults.cutOff([machine], durationMs);
    } else if (way === 1) {
      const spared = machines[random.below(machines.length)];
      for (const machine of machines) {
        if (machine === spared) continue;
        machine.pause();
        faults.after(durationMs, () => machine.resume());
      }
    } else {
      trace(`all Raft messages are lost for ${durationMs} ms`);
      const all = (): boolean => true;
      network.filters.add(all);
      faults.after(durationMs, () => network.filters.delete(all));
    }
  }
}
