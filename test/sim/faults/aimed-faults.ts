/** What the faults share that are aimed at an entry while it leaves its leader. */
import type { GroupId } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork, MessageFilter } from "../world/network.ts";
import type { SimulatedFaults } from "./faults.ts";

export interface AimedFaultsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Pick<MemoryNetwork, "filters" | "latencyMsMax" | "breakConnections">;
  readonly machines: readonly SimulatedMachine[];
  readonly faults: SimulatedFaults;
  readonly trace: (event: string) => void;
}

export interface Target {
  readonly group: GroupId;
  readonly leader: SimulatedMachine;
  readonly follower: SimulatedMachine;
  readonly durationMs: number;
}

const FLUSH_MS = 100;
/** Logs are compacted once a second. */
const COMPACTION_MS = 1100;

export class AimedFaults {
  readonly #options: AimedFaultsOptions;

  constructor(options: AimedFaultsOptions) {
    this.#options = options;
  }

  targetOf(group: GroupId, { from, to }: GroupMessage): Omit<Target, "durationMs"> {
    const { machines } = this.#options;
    const leader = machines.find(({ name }) => name === from)!;
    return { group, leader, follower: machines.find(({ name }) => name === to)! };
  }

  /**
   * The follower hears nothing from the group while the others flush their engines and compact their logs.
   */
  forceSnapshot(group: GroupId, follower: SimulatedMachine): void {
    const { machines, faults } = this.#options;
    this.lose(FLUSH_MS + COMPACTION_MS, (other, _from, to) => other === group && to === follower.name);
    faults.after(FLUSH_MS, () => this.flush(machines.filter((machine) => machine !== follower)));
  }

  flush(machines: readonly SimulatedMachine[]): void {
    // The node itself reports a flush that an injected fault fails.
    for (const machine of machines)
      if (!machine.isStopping) machine.process?.run(() => machine.components?.engine.flush().catch(() => {}));
  }

  withinRoundTrip(action: () => void): void {
    const { random, network, faults } = this.#options;
    faults.after(random.float() * 3 * network.latencyMsMax, action);
  }

  lose(durationMs: number, filter: MessageFilter): void {
    const { network, clock } = this.#options;
    network.filters.add(filter);
    clock.timer(durationMs, () => network.filters.delete(filter));
  }
}
