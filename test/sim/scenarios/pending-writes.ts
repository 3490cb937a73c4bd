import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork } from "../world/network.ts";

export interface PendingWritesOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  /** Three nodes that all hold the only shard. */
  readonly machines: readonly SimulatedMachine[];
  readonly trace: (event: string) => void;
}

const SHARD = shardId(0);
const POLL_MS = 20;
/** The clients write for this long before each step. */
const WRITES_MS = 300;
/** How long commits are delayed, so that executed writes pile up on the leader. */
const PENDING_MS = 240;
/** A transfer of the leadership is requested again after this time. */
const TRANSFER_MS = 2000;

/**
 * Takes a group through each event that the state of its write path must survive, always with writes in
 * flight. Each step waits for a condition and not for a time, so every run has all steps, whatever the seed
 * and the timing of the code.
 */
export class PendingWrites {
  readonly #options: PendingWritesOptions;
  #isDone = false;

  constructor(options: PendingWritesOptions) {
    this.#options = options;
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  async run(): Promise<void> {
    const steps = [this.#repeatRequests, this.#deposeAndReturn, this.#leadFromSnapshot, this.#losePower];
    for (const step of [this.#repeatRequests, ...steps]) {
      await this.#leader();
      await this.#pause(WRITES_MS);
      await step(await this.#leader());
    }
    await this.#leader();
    await this.#pause(WRITES_MS);
    this.#isDone = true;
  }

  /** The followers lose their connections to the leader, and forward their pending requests again. */
  readonly #repeatRequests = async (leader: SimulatedMachine): Promise<void> => {
    const { network, trace } = this.#options;
    trace(`${leader.name} gets pending requests again`);
    for (const follower of this.#others(leader)) follower.holdLog(2 * PENDING_MS);
    await this.#pause(PENDING_MS / 2);
    for (const { name } of this.#others(leader)) network.breakConnections(name, leader.name, "both");
    await this.#pause(2 * PENDING_MS);
  };

  /** Another leader overwrites the leader's pending entries. Then the same process leads again. */
  readonly #deposeAndReturn = async (leader: SimulatedMachine): Promise<void> => {
    const { network, trace } = this.#options;
    const others = this.#others(leader);
    trace(`${leader.name} is cut off until another node leads`);
    network.setLinks(leader.name, others, "stalled");
    await this.#until(() => others.some(leads));
    network.setLinks(leader.name, others, "open");
    await this.#pause(WRITES_MS);
    await this.#transferTo(leader);
  };

  /** A follower installs a snapshot, and then leads with no other knowledge of the past. */
  readonly #leadFromSnapshot = async (leader: SimulatedMachine): Promise<void> => {
    const { network, random, trace } = this.#options;
    const follower = this.#others(leader)[random.below(2)]!;
    const others = this.#others(follower);
    trace(`${follower.name} is cut off until it needs a snapshot`);
    network.setLinks(follower.name, others, "refused");
    await this.#pause(WRITES_MS);
    const missing = (follower.describe(SHARD, 0)?.lastIndex ?? 0) + 1;
    const hasCompacted = (machine: SimulatedMachine) =>
      (machine.describe(SHARD, 0)?.firstIndex ?? 0) > missing;
    await this.#until(() => others.every(hasCompacted));
    network.setLinks(follower.name, others, "open");
    await this.#until(() => hasCompacted(follower));
    await this.#transferTo(follower);
  };

  /** First the leader and then the other nodes recover from their tables and logs, while clients retry. */
  readonly #losePower = async (leader: SimulatedMachine): Promise<void> => {
    for (const machines of [[leader], this.#others(leader)]) {
      for (const machine of machines) machine.end("powerLost");
      for (const machine of machines) machine.boot();
      await this.#leader();
      await this.#pause(WRITES_MS);
    }
  };

  async #transferTo(machine: SimulatedMachine): Promise<void> {
    const to = nodeId(machine.name);
    while (!leads(machine)) {
      const request = { kind: "transferLeader", to, shard: SHARD, forwarded: false } as const;
      // A failed transfer is answered by its timeout, which stands still while nodes announce pauses.
      await Promise.race([machine.execute(request, "forward"), this.#pause(TRANSFER_MS)]);
      await this.#pause(POLL_MS);
    }
  }

  /** Waits until all nodes run and one of them leads. */
  async #leader(): Promise<SimulatedMachine> {
    const { machines } = this.#options;
    await this.#until(() => machines.every((machine) => machine.describe(SHARD, 0)) && machines.some(leads));
    return machines.find(leads)!;
  }

  #others(machine: SimulatedMachine): readonly SimulatedMachine[] {
    return this.#options.machines.filter((other) => other !== machine);
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.#pause(POLL_MS);
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}

function leads(machine: SimulatedMachine): boolean {
  return machine.describe(SHARD, 0)?.role === "leader";
}
