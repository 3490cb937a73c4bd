import { type GroupId, nodeId } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedFaults } from "../faults/faults.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface Figure8Options {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly group: GroupId;
  readonly faults: () => Pick<SimulatedFaults, "cutOff" | "end">;
}

/** Longest time for which a leader stays cut off. Otherwise there may be no node left to elect. */
const ALONE_MS_MAX = 3000;
/** Longest time until the previous leader is reconnected to a group with a new leader. */
const LATE_MS_MAX = 600;
/** Longest time after that until a leader that was not cut off at its election is cut off. */
const REIGN_MS_MAX = 800;
/** By then the leader has its own entries on its disk, and no other node has them. */
const DURABLE_MS = 120;

/**
 * Leaders change faster than they replicate their entries (figure 8 of the Raft paper). Most leaders of the
 * group are cut off before any follower has their first entry, and go on to append for themselves. They are
 * reconnected when the next leader is elected, which may be cut off as well. So some logs have entries of
 * earlier terms that other nodes never got. A later leader replicates them to a majority or overwrites them.
 * Leaders that change the members are cut off in the same way.
 */
export class Figure8 {
  readonly #options: Figure8Options;
  /** How many of four leaders are cut off. */
  readonly #quarters: number;
  #term = 0;
  #configIndex = 0;
  #letBack: (() => void) | undefined;

  constructor(options: Figure8Options) {
    this.#options = options;
    this.#quarters = 2 + options.random.below(2);
  }

  /**
   * Called for each Raft message before it is sent. Messages of a node that is cut off arrive once it is
   * reconnected.
   */
  onMessage(group: GroupId, message: GroupMessage): void {
    if (group !== this.#options.group || message.kind !== "append") return;
    const { from, term, entries } = message;
    const begins = term > this.#term && entries.some((entry) => entry.kind === "noop" && entry.term === term);
    if (begins) this.#begins(from, term);
    const change = entries.find(
      (entry) => entry.kind === "config" && entry.term === term && entry.index > this.#configIndex,
    );
    if (change === undefined || term < this.#term) return;
    this.#configIndex = change.index;
    if (!begins && this.#options.random.below(2) === 0) this.#cutOff(from);
  }

  #begins(leader: string, term: number): void {
    const { clock, random } = this.#options;
    this.#term = term;
    const isLeft = random.below(4) >= this.#quarters;
    if (!isLeft) {
      this.#cutOff(leader);
      return;
    }
    const letBack = this.#letBack;
    this.#letBack = undefined;
    if (letBack !== undefined) clock.timer(random.float() * LATE_MS_MAX, letBack);
    // Clients' writes to the leader then stay in its own log.
    clock.timer(LATE_MS_MAX + random.float() * REIGN_MS_MAX, () => {
      if (this.#term === term) this.#cutOff(leader);
    });
  }

  #cutOff(leader: string): void {
    const { clock, random, machines, faults } = this.#options;
    const machine = machines.find(({ name }) => nodeId(name) === leader);
    if (machine === undefined) return;
    // Before the new partition: the two machines may be cut off from each other by either.
    this.#letBack?.();
    this.#letBack = faults().cutOff([machine], ALONE_MS_MAX);
    if (random.below(4) > 0) return;
    const { process } = machine;
    clock.timer(DURABLE_MS, () => {
      if (machine.process === process) faults().end(machine);
    });
  }
}
