/**
 * Faults that are aimed at the steps of a split. Each step takes milliseconds, so planned faults rarely hit
 * one.
 */
import { type GroupId, groupOfShard, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { splitIn } from "../../../src/replica/state/entry-codec.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { AimedFaults, type AimedFaultsOptions, type Target } from "./aimed-faults.ts";

/** `group` is the parent. */
interface SplitTarget extends Target {
  readonly child: GroupId;
}

const DURATION_MS_MIN = 700;
const DURATION_MS_MAX = 1800;
const FAULTS_PER_SPLIT_MAX = 2;

export class SplitFaults {
  readonly #options: AimedFaultsOptions;
  readonly #aimed: AimedFaults;
  readonly #proposals = new Set<string>();

  constructor(options: AimedFaultsOptions) {
    this.#options = options;
    this.#aimed = new AimedFaults(options);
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

  /**
   * Called when a node applies a split, also in a replay. It may crash before its log or its engine has
   * stored that.
   */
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

  #aim(parent: GroupId, child: GroupId, message: GroupMessage): void {
    const { random, trace } = this.#options;
    const { from, to } = message;
    const target = this.#aimed.targetOf(parent, message);
    if (random.below(3) === 0) {
      trace(`${from} sends a split to ${to}, which will need a snapshot`);
      this.#aimed.forceSnapshot(parent, target.follower);
      if (random.below(2) === 0) return;
    }
    const all = Object.entries(this.#faults);
    for (let left = random.below(FAULTS_PER_SPLIT_MAX + 1); left > 0; left--) {
      const [name, fault] = all[random.below(all.length)]!;
      const durationMs = DURATION_MS_MIN + random.below(DURATION_MS_MAX - DURATION_MS_MIN);
      trace(`${from} sends a split to ${to}: ${name} (${durationMs} ms)`);
      fault({ ...target, child, durationMs });
    }
  }

  readonly #faults: Readonly<Record<string, (target: SplitTarget) => void>> = {
    "the follower is down": ({ follower, durationMs }) => {
      const { faults } = this.#options;
      this.#aimed.withinRoundTrip(() => {
        if (faults.takeDown(follower)) faults.after(durationMs, () => faults.bringUp(follower));
      });
    },
    "the follower does not hear the parent": ({ group: parent, follower, durationMs }) =>
      this.#aimed.lose(durationMs, (group, _from, to) => group === parent && to === follower.name),
    "the follower hears neither the parent nor the system group": ({ child, follower, durationMs }) =>
      this.#aimed.lose(durationMs, (group, _from, to) => group !== child && to === follower.name),
    "the follower does not hear the system group": ({ follower, durationMs }) =>
      this.#aimed.lose(durationMs, (group, _from, to) => group === SYSTEM_GROUP && to === follower.name),
    "the leader gets no acknowledgements": ({ group: parent, leader, durationMs }) =>
      this.#aimed.lose(durationMs, (group, _from, to) => group === parent && to === leader.name),
    "the leader crashes": ({ leader }) => this.#aimed.withinRoundTrip(() => this.#options.faults.end(leader)),
    "the leader is cut off": ({ leader, durationMs }) =>
      this.#aimed.withinRoundTrip(() => this.#options.faults.cutOff([leader], durationMs)),
    "the child has no majority": ({ child, durationMs }) =>
      this.#aimed.lose(durationMs, (group) => group === child),
    "the system group has no majority": ({ durationMs }) =>
      this.#aimed.lose(durationMs, (group) => group === SYSTEM_GROUP),
    "a disk is full": ({ leader, follower, durationMs }) => {
      const { random, faults } = this.#options;
      const machine = random.below(2) === 0 ? leader : follower;
      machine.limitDisk(random.below(256));
      faults.after(durationMs, () => machine.limitDisk(undefined));
    },
  };
}
