/**
 * Faults that last until `heal`, for as long as a cluster must keep serving in spite of them. Unlike the
 * planned faults, they record whom they hit, so that the checks can tell whether a majority is healthy.
 */
import type { GroupId } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { LinkState, MemoryNetwork } from "../world/network.ts";
import type { SimulatedFaults } from "./faults.ts";
import type { MemberChanges } from "./member-changes.ts";

export interface LastingFaultsOptions {
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly faults: Pick<SimulatedFaults, "keepDown" | "heal">;
  readonly members: Pick<MemberChanges, "machines" | "drainAny" | "isDone">;
  readonly trace: (event: string) => void;
  /** Called when a fault begins. */
  readonly onFault: () => void;
}

/** A fault gets its victim, and a group in which that votes. A hung disk cannot recover before `endMs`. */
type Fault = (victim: SimulatedMachine, group: GroupId, endMs: number) => void;

/** On this processor, the indexes of `HeavyLoad` take about ten seconds to build. */
const SLOW_COST_FACTOR = 400;
/** How often a fault is drawn, if more than once. Raft itself does not notice these faults. */
const WEIGHTS: Readonly<Record<string, number>> = {
  "has a hung disk": 2,
  "has a full disk": 3,
  "loses the messages of a group": 4,
};
/** Among three voters, a node that keeps one link still has a majority. */
const WEIGHTS_OF_FIVE: typeof WEIGHTS = { "is cut off": 2, "keeps one link": 16 };

export class LastingFaults {
  readonly #options: LastingFaultsOptions;
  /** The machines that are down or paused, or have a bad disk. */
  readonly #victims = new Set<SimulatedMachine>();
  /** The machines whose Raft messages of a group are lost. */
  #muted: readonly { readonly victim: SimulatedMachine; readonly group: GroupId }[] = [];
  #killsSuccessor = false;
  count = 0;

  constructor(options: LastingFaultsOptions) {
    this.#options = options;
  }

  /** Whether no fault keeps the machine from writing. */
  spares(machine: SimulatedMachine): boolean {
    return !this.#victims.has(machine);
  }

  /** Whether the Raft messages of the group get from one machine to the other, and back. */
  connects(group: GroupId, a: SimulatedMachine, b: SimulatedMachine): boolean {
    const { network } = this.#options;
    if (a === b) return true;
    if (this.#muted.some((muted) => muted.group === group && [a, b].includes(muted.victim))) return false;
    return network.link(a.name, b.name) === "open" && network.link(b.name, a.name) === "open";
  }

  /** Draws a fault. Its victim is mostly a leader, and otherwise another voter. */
  inject(endMs: number): void {
    const { random, members, trace, onFault } = this.#options;
    const led = members.machines.flatMap(
      (machine) =>
        machine.components?.host.replicas.flatMap((replica) =>
          replica.isLeader ? { machine, replica } : [],
        ) ?? [],
    );
    if (led.length === 0) return;
    const { machine: leader, replica } = this.#any(led);
    const voters = members.machines.filter(({ name }) => replica.members.voters.some((id) => id === name));
    const victim = random.below(3) > 0 || voters.length === 0 ? leader : this.#any(voters);
    if (!this.spares(victim)) return;
    const weights = { ...WEIGHTS, ...(voters.length > 3 && WEIGHTS_OF_FIVE) };
    const kinds = Object.keys(this.#faults).flatMap((kind) => Array<string>(weights[kind] ?? 1).fill(kind));
    const kind = this.#any(kinds);
    trace(`lasting fault: ${victim.name} ${kind}`);
    this.count++;
    onFault();
    this.#faults[kind]!(victim, replica.group, endMs);
  }

  /** Restarts a minority or a majority of the nodes on slow processors, where they build their indexes. */
  restartSlowly(): void {
    const { random, members, trace } = this.#options;
    const spared = this.#any(members.machines);
    for (const machine of members.machines) {
      if (machine === spared || machine.hasBadDisk || random.below(4) === 0) continue;
      trace(`${machine.name} restarts on a slow processor`);
      machine.end("killed");
      machine.boot(SLOW_COST_FACTOR);
    }
  }

  /** Called for each Raft message before it is sent. */
  onMessage({ kind, to }: GroupMessage): void {
    if (kind !== "timeoutNow" || !this.#killsSuccessor) return;
    const { members, trace, onFault } = this.#options;
    const successor = members.machines.find(({ name }) => name === to);
    if (successor === undefined) return;
    this.#killsSuccessor = false;
    trace(`${to} is told to campaign`);
    onFault();
    this.#takeDown(successor);
  }

  heal(): void {
    const { faults, members } = this.#options;
    for (const machine of members.machines) {
      machine.logDelaysMs = [0];
      machine.fillTables(false);
      machine.restoreProcessor();
    }
    this.#victims.clear();
    this.#muted = [];
    this.#killsSuccessor = false;
    faults.heal([]);
  }

  readonly #faults: Readonly<Record<string, Fault>> = {
    "is down": (victim) => this.#takeDown(victim),
    "is paused": (victim) => this.#hit(victim).pause(),
    "has a hung disk": (victim, _, endMs) =>
      this.#hit(victim).holdLog(endMs - this.#options.network.clock.nowMs()),
    "has a slow disk": (victim) => {
      this.#hit(victim).logDelaysMs = [100 + this.#options.random.below(800)];
    },
    "has a full disk": (victim) => this.#hit(victim).limitDisk(this.#options.random.below(1024)),
    "has no room for tables": (victim) => this.#hit(victim).fillTables(true),
    "is cut off": (victim) => {
      const { random } = this.#options;
      const keepsSome = random.below(2) === 0;
      this.#cut(victim, (others) => others.filter(() => keepsSome && random.below(2) === 0));
    },
    "keeps one link": (victim) =>
      this.#cut(victim, (others) => others.toSorted((a, b) => priorityOf(b) - priorityOf(a)).slice(0, 1)),
    "loses the messages of a group": (victim, muted) => {
      const { network, random } = this.#options;
      const way = random.below(3);
      this.#muted = [...this.#muted, { victim, group: muted }];
      network.filters.add(
        (group, from, to) =>
          group === muted && ((way !== 0 && from === victim.name) || (way !== 1 && to === victim.name)),
      );
    },
    "waits while a node is drained": () => {
      const { members, random } = this.#options;
      if (members.isDone) members.drainAny();
      this.#killsSuccessor = random.below(2) === 0;
    },
  };

  #hit(victim: SimulatedMachine): SimulatedMachine {
    this.#victims.add(victim);
    return victim;
  }

  #takeDown(victim: SimulatedMachine): void {
    const { faults, random } = this.#options;
    faults.keepDown(this.#hit(victim));
    victim.end(random.below(2) === 0 ? "killed" : "powerLost");
  }

  /** The victim keeps only its links to the nodes that `select` returns. */
  #cut(victim: SimulatedMachine, select: (others: SimulatedMachine[]) => SimulatedMachine[]): void {
    const { random, network, members, trace } = this.#options;
    const others = members.machines.filter((machine) => machine !== victim);
    const kept = select(others);
    const state: LinkState = random.below(3) === 0 ? "refused" : "stalled";
    const way = this.#any(["both ways", "both ways", "out", "in"]);
    trace(
      `${victim.name} keeps its links to [${kept.map(({ name }) => name)}]; the others are ${state}, ${way}`,
    );
    for (const other of others) {
      if (kept.includes(other)) continue;
      if (way !== "in") network.setLink(victim.name, other.name, state);
      if (way !== "out") network.setLink(other.name, victim.name, state);
    }
  }

  #any<Item>(items: readonly Item[]): Item {
    return items[this.#options.random.below(items.length)]!;
  }
}

function priorityOf({ labels }: SimulatedMachine): number {
  return Number(labels["leader-priority"] ?? 0);
}
