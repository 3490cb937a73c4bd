import { ApplyLookAhead } from "../../../src/replica/disk/apply-look-ahead.ts";
import { Parked } from "../../../src/replica/disk/parked.ts";
import type { SimulatedMachine } from "../world/machine.ts";

/**
 * Counts how often the nodes have waited for their disks, so that a test can tell that a run reaches that
 * code. Nodes do not count parked requests and entries, so this class wraps two of their methods until it is
 * disposed.
 */
export class DiskWaits implements Disposable {
  readonly counts = { parkedReads: 0, parkedWrites: 0, applyWaits: 0, pauses: 0, stops: 0 };
  readonly #add = Parked.prototype.add;
  readonly #isReady = ApplyLookAhead.prototype.isReady;
  readonly #holds = new Map<SimulatedMachine, "pauses" | "stops" | undefined>();

  constructor() {
    const { counts } = this;
    const [add, isReady] = [this.#add, this.#isReady];
    Parked.prototype.add = function (request, ...rest): void {
      counts["arrival" in request ? "parkedWrites" : "parkedReads"]++;
      add.call(this, request, ...rest);
    };
    ApplyLookAhead.prototype.isReady = function (entries, at, proposed): boolean {
      const result = isReady.call(this, entries, at, proposed);
      if (!result) counts.applyWaits++;
      return result;
    };
  }

  /** To be called after each event. */
  observe(machine: SimulatedMachine): void {
    const { host, engine } = machine.components ?? {};
    const hold = host?.pacer.isHolding ? (engine!.pressure === "stop" ? "stops" : "pauses") : undefined;
    if (hold !== undefined && hold !== this.#holds.get(machine)) this.counts[hold]++;
    this.#holds.set(machine, hold);
  }

  [Symbol.dispose](): void {
    Parked.prototype.add = this.#add;
    ApplyLookAhead.prototype.isReady = this.#isReady;
  }
}
