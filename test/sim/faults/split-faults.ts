/** Faults that are aimed at the steps of a split. Each step takes milliseconds, so planned faults rarely hit one. */
import { type GroupId, groupOfShard, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import { splitIn } from "../../../src/shard/state/command-batch.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork, MessageFilter } from "../world/network.ts";
import type { SimulatedFaults } from "./faults.ts";

export interface SplitFaultsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Pick<MemoryNetwork, "filters" | "latencyMsMax">;
  readonly machines: readonly SimulatedMachine[];
  readonly faults: SimulatedFaults;
  readonly trace: (event: string) => void;
}

/** A split whose entry is leaving the leader. */
interface Target {
  readonly parent: GroupId;
  readonly child: GroupId;
  readonly leader: SimulatedMachine;
  readonly follower: SimulatedMachine;
  readonly durationMs: number;
}

const FLUSH_MS = 100;
/** Logs are compacted once a second. */
const COMPACTION_MS = 1100;
const DURATION_MS_MIN = 700;
const DURATION_MS_MAX = 1800;
const FAULTS_PER_SPLIT_MAX = 2;

export class SplitFaults {
  readonly #options: SplitFaultsOptions;
  readonly #proposals = new Set<string>();

  constructor(options: SplitFaultsOptions) {
    this.#options = options;
  }

  /** Called for each Raft message before it is sent. */
  onMessage(parent: GroupId, message: GroupMessage): void {
    if (parent === SYSTEM_GROUP || message.kind !== "append" || this.#options.faults.isHealed) return;
    for (const entry of message.entries) {
      const split = splitIn(entry);
      if (split === undefined) continue;
      const name = `${parent} ${entry.index} ${entry.term}`;
      if (!this.#proposals.has(name)) this.#aim(parent, groupOfShard(split.at), message);
      this.#proposals.add(name);
    }
  }

  /** Called when a node applies a split, also in a replay. It may crash before its log or its engine has stored that. */
  onApply(machine: SimulatedMachine): void {
    const { random, faults, machines } = this.#options;
    if (faults.isHealed) return;
    const dice = random.below(24);
    const delayMs = random.float() * (10 << random.below(6));
    if (dice === 0) machine.endAtOperation(random.below(12), "powerLost");
    if (dice === 1) machine.holdLog(delayMs);
    if (dice >= 1 && dice <= 3) faults.after(delayMs, () => faults.end(machine));
    if (dice === 4) for (const each of machines) faults.after(delayMs, () => faults.end(each));
  }

  #aim(parent: GroupId, child: GroupId, { from, to }: GroupMessage): void {
    const { random, machines, trace } = this.#options;
    const leader = machines.find(({ name }) => name === from)!;
    const follower = machines.find(({ name }) => name === to)!;
    if (random.below(3) === 0) {
      trace(`${from} sends a split to ${to}, which will need a snapshot`);
      this.#forceSkip(parent, follower);
      if (random.below(2) === 0) return;
    }
    const all = Object.entries(this.#faults);
    for (let left = random.below(FAULTS_PER_SPLIT_MAX + 1); left > 0; left--) {
      const [name, fault] = all[random.below(all.length)]!;
      const durationMs = DURATION_MS_MIN + random.below(DURATION_MS_MAX - DURATION_MS_MIN);
      trace(`${from} sends a split to ${to}: ${name} (${durationMs} ms)`);
      fault({ parent, child, leader, follower, durationMs });
    }
  }

  readonly #faults: Readonly<Record<string, (target: Target) => void>> = {
    "the follower is down": ({ follower, durationMs }) => {
      const { faults } = this.#options;
      this.#withinRoundTrip(() => {
        if (faults.takeDown(follower)) faults.after(durationMs, () => faults.bringUp(follower));
      });
    },
    "the follower does not hear the parent": ({ parent, follower, durationMs }) =>
      this.#lose(durationMs, (group, _from, to) => group === parent && to === follower.name),
    "the follower hears neither the parent nor the system group": ({ child, follower, durationMs }) =>
      this.#lose(durationMs, (group, _from, to) => group !== child && to === follower.name),
    "the follower does not hear the system group": ({ follower, durationMs }) =>
      this.#lose(durationMs, (group, _from, to) => group === SYSTEM_GROUP && to === follower.name),
    "the leader gets no acknowledgements": ({ parent, leader, durationMs }) =>
      this.#lose(durationMs, (group, _from, to) => group === parent && to === leader.name),
    "the leader crashes": ({ leader }) => this.#withinRoundTrip(() => this.#options.faults.end(leader)),
    "the leader is cut off": ({ leader, durationMs }) =>
      this.#withinRoundTrip(() => this.#options.faults.cutOff([leader], durationMs)),
    "the child has no majority": ({ child, durationMs }) =>
      this.#lose(durationMs, (group) => group === child),
    "the system group has no majority": ({ durationMs }) =>
      this.#lose(durationMs, (group) => group === SYSTEM_GROUP),
    "a disk is full": ({ leader, follower, durationMs }) => {
      const { random, faults } = this.#options;
      const machine = random.below(2) === 0 ? leader : follower;
      machine.limitDisk(random.below(256));
      faults.after(durationMs, () => machine.limitDisk(undefined));
    },
  };

  /** The follower hears nothing from the parent while the others flush their engines and compact their logs. */
  #forceSkip(parent: GroupId, follower: SimulatedMachine): void {
    const { machines, faults } = this.#options;
    this.#lose(FLUSH_MS + COMPACTION_MS, (group, _from, to) => group === parent && to === follower.name);
    faults.after(FLUSH_MS, () => {
      // The node itself reports a flush that an injected fault fails.
      for (const machine of machines) {
        if (machine !== follower && !machine.isStopping)
          machine.process?.run(() => machine.components?.engine.flush().catch(() => {}));
      }
    });
  }

  #withinRoundTrip(action: () => void): void {
    const { random, network, faults } = this.#options;
    faults.after(random.float() * 3 * network.latencyMsMax, action);
  }

  #lose(durationMs: number, filter: MessageFilter): void {
    const { network, clock } = this.#options;
    network.filters.add(filter);
    clock.timer(durationMs, () => network.filters.delete(filter));
  }
}
