/**
 * Faults that are aimed at the steps of a transaction across groups: the start of a coordinator, a lock, a
 * commit and a finish.
 */
import { COORDINATOR_SHARD } from "../../../protocol/client/coordinated.ts";
import { type GroupId, groupOfShard, nodeId, SYSTEM_GROUP, shardOfGroup } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { EntryReader } from "../../../src/replica/state/entry-codec.ts";
import { AimedFaults, type AimedFaultsOptions, type Target } from "./aimed-faults.ts";

const COORDINATOR_GROUP = groupOfShard(COORDINATOR_SHARD);
const STEPS: readonly BatchCommand["kind"][] = ["lock", "commit", "unlock"];
/**
 * Up to this many entries with steps pass between two faults, so that batches get through even if each fault
 * stops them for a second.
 */
const SPARED_MAX = 200;
/** Both sides of the time after which the coordinator goes on without a silent group. */
const DURATION_MS_MIN = 100;
const DURATION_MS_MAX = 1600;

export class BatchFaults {
  readonly #options: AimedFaultsOptions;
  readonly #aimed: AimedFaults;
  readonly #reader = new EntryReader();
  readonly #seen = new Set<string>();
  /** The step that the next fault waits for, after `#spared` more entries. */
  #step: BatchCommand["kind"] = "commit";
  #spared = 0;

  constructor(options: AimedFaultsOptions) {
    this.#options = options;
    this.#aimed = new AimedFaults(options);
    this.#drawNext();
  }

  /** Called for each Raft message before it is sent. */
  onMessage(group: GroupId, message: GroupMessage): void {
    const { random, faults, trace } = this.#options;
    if (group === SYSTEM_GROUP || message.kind !== "append" || faults.isHealed) return;
    const steps = message.entries.flatMap((entry) => this.#stepsIn(group, entry));
    if (steps.length === 0) return;
    const isDue = this.#spared-- <= 0 && steps.includes(this.#step);
    if (!isDue && !(steps.includes("start") && random.below(6) === 0)) return;
    const all = Object.entries(this.#faults);
    const [name, fault] = all[random.below(all.length)]!;
    const durationMs = DURATION_MS_MIN + random.below((DURATION_MS_MAX - DURATION_MS_MIN) >> random.below(2));
    trace(`${message.from} sends ${steps} of shard ${shardOfGroup(group)}: ${name} (${durationMs} ms)`);
    fault({ ...this.#aimed.targetOf(group, message), durationMs });
    this.#drawNext();
  }

  #drawNext(): void {
    const { random } = this.#options;
    this.#step = STEPS[random.below(STEPS.length)]!;
    this.#spared = random.below(SPARED_MAX >> random.below(3));
  }

  /** None if the entry was sent before. */
  #stepsIn(group: GroupId, { kind, index, term, data }: Entry): readonly BatchCommand["kind"][] {
    const name = `${group} ${index} ${term}`;
    if (kind !== "commands" || this.#seen.has(name)) return [];
    this.#seen.add(name);
    const steps: BatchCommand["kind"][] = [];
    const reader = this.#reader;
    reader.open(data);
    for (let command = reader.next(); command !== undefined; command = reader.next())
      if (command.kind === "batchCommand") steps.push(command.command.kind);
    return steps;
  }

  readonly #faults: Readonly<Record<string, (target: Target) => void>> = {
    "the leader crashes": ({ leader }) => this.#aimed.withinRoundTrip(() => this.#options.faults.end(leader)),
    "the leader is cut off": ({ leader, durationMs }) =>
      this.#aimed.withinRoundTrip(() => this.#options.faults.cutOff([leader], durationMs)),
    "the leader gets no acknowledgements": ({ group, leader, durationMs }) =>
      this.#aimed.lose(durationMs, (other, _from, to) => other === group && to === leader.name),
    "the leader transfers its leadership": ({ group, leader, follower }) =>
      this.#aimed.withinRoundTrip(() => {
        const transfer = { to: nodeId(follower.name), shard: shardOfGroup(group), forwarded: false };
        void leader.execute({ kind: "transferLeader", ...transfer }, "redirect");
      }),
    "the follower needs a snapshot": ({ group, follower }) => this.#aimed.forceSnapshot(group, follower),
    "the coordinator crashes": () => this.#atCoordinator((machine) => this.#options.faults.end(machine)),
    "the coordinator pauses": ({ durationMs }) =>
      this.#atCoordinator((machine) => {
        machine.pause();
        this.#options.faults.after(durationMs, () => machine.resume());
      }),
    "the coordinator's group has no majority": ({ durationMs }) =>
      this.#aimed.lose(durationMs, (group) => group === COORDINATOR_GROUP),
    "the connections of the coordinator break": () =>
      this.#atCoordinator(({ name }) => {
        const { network, machines } = this.#options;
        for (const other of machines)
          if (other.name !== name) network.breakConnections(name, other.name, "one");
      }),
    "all nodes flush their engines and crash": () =>
      this.#aimed.withinRoundTrip(() => {
        const { machines, faults, random } = this.#options;
        this.#aimed.flush(machines);
        faults.after(random.float() * 100, () => {
          for (const machine of machines) faults.end(machine);
        });
      }),
  };

  #atCoordinator(fault: (machine: Target["leader"]) => void): void {
    this.#aimed.withinRoundTrip(() => {
      const coordinator = this.#options.machines.find(
        ({ components }) => components?.host.replicaOf(COORDINATOR_SHARD)?.isLeader,
      );
      if (coordinator !== undefined) fault(coordinator);
    });
  }
}
