import { type ShardId, shardId } from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { SteadyWriter } from "../clients/steady-writer.ts";
import { RUN_TIMINGS } from "../runs/run-timings.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { LinkState, MemoryNetwork } from "../world/network.ts";

export interface AvailabilityOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  /** Three machines or five, all of which hold the only shard. */
  readonly machines: readonly SimulatedMachine[];
  /** Called when a machine has just answered a stale read, with the age that it stated. */
  readonly sawAge: (machine: SimulatedMachine, shard: ShardId, ageMs: number) => void;
  /** All faults end at this time. */
  readonly untilMs: number;
  /** Called with each event, for the trace. */
  readonly trace: (event: string) => void;
  readonly fail: (problem: string) => void;
}

const SHARD = shardId(0);
/** A client that reaches a healthy majority is served within this time. */
const SERVED_MS = 1000;
/**
 * Within an election timeout and a half, a leader that is cut off steps down or hears the next leader, and
 * tells its clients.
 */
const TOLD_MS = (1.5 * RUN_TIMINGS.electionTicks + 4) * RUN_TIMINGS.tickMs;
/**
 * An election timeout until the leader steps down, if its followers still hear it, the longest one, and the
 * election.
 */
const ELECTED_MS = 3 * RUN_TIMINGS.electionTicks * RUN_TIMINGS.tickMs + 200;
/** Longest duration of one step. */
const STEP_MS = 7500;
const REST_MS_MAX = 300;
const LOOK_MS = 5;
/** How often each machine is asked for the age of its data. */
const AGE_MS = 25;
/** How many clients use the library. Each node also has a Redis client. */
const LIBRARY_CLIENTS = 3;
const FILLER = new Uint8Array(600);
/** How long packets are lost, how many, and how often the leader may change meanwhile. */
const LOSS_MS = 5000;
const LOSS_PERCENT = 20;
const ELECTIONS_MAX = 6;

/** The leader of the shard, and the other machines in random order. */
interface Roles {
  readonly leader: SimulatedMachine;
  readonly term: number;
  readonly others: readonly SimulatedMachine[];
}

/**
 * A majority of the nodes is healthy all the time: it runs, its nodes reach each other, and its disks have
 * room. So every client that reaches it must be served within a second, whatever happened to the rest.
 * Clients lose all nodes for a while, or some of them; leaders are cut off while they have writes under way;
 * disks of leaders fill up; packets are lost.
 */
export class Availability {
  readonly #options: AvailabilityOptions;
  readonly #writers: readonly SteadyWriter[];

  constructor(options: AvailabilityOptions) {
    this.#options = options;
    const { random, network, machines, fail } = options;
    const nodes = machines.map(({ name }) => name);
    const common = { network, random, fail };
    this.#writers = [
      ...Array.from(
        { length: LIBRARY_CLIENTS },
        (_, number) => new SteadyWriter({ ...common, name: `library${number}`, nodes, protocol: "library" }),
      ),
      ...nodes.map(
        (node) => new SteadyWriter({ ...common, name: `redis-${node}`, nodes: [node], protocol: "redis" }),
      ),
    ];
  }

  start(): void {
    for (const writer of this.#writers) writer.start();
    for (const machine of this.#options.machines) this.#readStale(machine);
    this.#run();
  }

  async #run(): Promise<void> {
    const { random, clock, untilMs } = this.#options;
    const steps = [this.#loseClients, this.#cutOffLeader, this.#fillDisk, this.#breakLink, this.#losePackets];
    for (;;) {
      await this.#sleep(200 + random.float() * REST_MS_MAX);
      if (clock.nowMs() + STEP_MS > untilMs) break;
      const roles = this.#roles();
      if (roles === undefined || !this.#writers.every((writer) => writer.isServedSince(0))) continue;
      const step = steps[random.below(steps.length)]!;
      await step(roles);
      // For some seconds the nodes are more patient with each other, so elections take longer.
      if (step === this.#losePackets) break;
      this.#options.network.healAll();
      await this.#served("after all faults ended", clock.nowMs() + SERVED_MS, this.#writers);
    }
    for (const writer of this.#writers) writer.stop();
  }

  /**
   * A node is cut off from the others, and clients lose all nodes for some seconds. They return while it is
   * cut off.
   */
  readonly #loseClients = async ({ leader, others }: Roles): Promise<void> => {
    const { random, network, machines, trace } = this.#options;
    const cut = [leader, ...others][random.below(3)]!;
    const how: LinkState = random.below(2) === 0 ? "refused" : "stalled";
    const lostMs = 500 + random.float() * 3000;
    trace(`${cut.name} is cut off, and clients lose all nodes: ${how}`);
    network.setLinks(cut.name, machines, how);
    for (const { name } of this.#writers) network.setLinks(name, machines, how);
    await this.#sleep(Math.max(lostMs, ELECTED_MS));
    trace("clients reach all nodes again");
    for (const { name } of this.#writers) network.setLinks(name, machines, "open");
    const healthy = this.#writers.filter((writer) => !isClientOf(writer, cut));
    await this.#served(
      `with ${cut.name} cut off, after they had lost all nodes`,
      this.#in(SERVED_MS),
      healthy,
    );
  };

  /**
   * The leader is cut off from a majority, but not from the clients, which have writes under way. If there
   * are five nodes, it may keep a follower.
   */
  readonly #cutOffLeader = async ({ leader, term, others }: Roles): Promise<void> => {
    const { random, clock, network, trace, fail } = this.#options;
    const how: LinkState = random.below(3) === 0 ? "refused" : "stalled";
    const ways = random.below(3);
    const kept = others.slice(0, random.below(others.length >> 1));
    const cut = [leader, ...kept];
    const names = cut.map(({ name }) => name).join(" and ");
    trace(
      `${names} are cut off while ${leader.name} leads: ${how}, ${["both ways", "they hear", "they send"][ways]}`,
    );
    const cutMs = clock.nowMs();
    for (const { name } of others.slice(kept.length)) {
      for (const { name: near } of cut) {
        if (ways !== 1) network.setLink(name, near, how);
        if (ways !== 2) network.setLink(near, name, how);
      }
    }
    this.#put(leader).then((tookMs) => {
      if (tookMs > TOLD_MS) fail(`${leader.name} answered a write after ${tookMs} ms without a majority`);
    });
    const isElected = () =>
      others.some((other) => (this.#log(other)?.role ?? "") === "leader" && this.#log(other)!.term > term);
    while (!isElected() && clock.nowMs() < cutMs + ELECTED_MS) await this.#sleep(LOOK_MS);
    if (!isElected()) fail(`no node was elected ${ELECTED_MS} ms after ${leader.name} was cut off`);
    const healthy = this.#writers.filter((writer) => !cut.some((machine) => isClientOf(writer, machine)));
    const untilMs = this.#in(SERVED_MS);
    await this.#served(`with ${leader.name} cut off`, untilMs, healthy, cutMs);
    for (const writer of healthy) {
      for (const error of writer.errorsSince(cutMs)) fail(`${writer.name} got an error: ${error}`);
    }
  };

  /** The engine of a node, mostly the leader, finds no room for its tables. */
  readonly #fillDisk = async ({ leader, others }: Roles): Promise<void> => {
    const { clock, random } = this.#options;
    const full = random.below(3) === 0 ? others[0]! : leader;
    full.fillTables(true);
    const endMs = clock.nowMs() + 3000;
    while (full.status()?.readOnly === false && clock.nowMs() < endMs) {
      await this.#put(leader);
      await this.#sleep(1);
    }
    if (full.status()?.readOnly === true) {
      await this.#served(`though the disk of ${full.name} is full`, this.#in(SERVED_MS), this.#writers);
      if (this.#log(full)?.role === "leader") this.#options.fail(`${full.name} still leads with a full disk`);
    }
    full.fillTables(false);
  };

  /** A follower does not reach the leader, but both reach the third node. */
  readonly #breakLink = async ({ leader, others }: Roles): Promise<void> => {
    const { random, network, trace } = this.#options;
    const how: LinkState = random.below(2) === 0 ? "refused" : "stalled";
    const cut = others[0]!;
    trace(`${cut.name} does not reach ${leader.name}: ${how}`);
    network.setLinks(cut.name, [leader], how);
    await this.#sleep(random.float() * 2000);
    await this.#served(
      `though ${cut.name} does not reach ${leader.name}`,
      this.#in(SERVED_MS),
      this.#writers,
    );
  };

  /** Many packets are lost: the cluster is slower, but its leaders stay. */
  readonly #losePackets = async ({ leader, term }: Roles): Promise<void> => {
    const { network, trace } = this.#options;
    trace(`${LOSS_PERCENT}% of all packets are lost`);
    network.packetLossPercent = LOSS_PERCENT;
    await this.#sleep(LOSS_MS);
    network.packetLossPercent = 0;
    const changes =
      Math.max(...this.#options.machines.map((machine) => this.#log(machine)?.term ?? 0)) - term;
    // What was lost before still arrives late.
    await this.#sleep(SERVED_MS);
    trace(`${leader.name} led in term ${term}, and there were ${changes} later terms`);
    if (changes > ELECTIONS_MAX)
      this.#options.fail(`${changes} elections in ${LOSS_MS} ms with ${LOSS_PERCENT}% of all packets lost`);
  };

  /**
   * Waits until each of `writers` is served by an increment that began after `sinceMs`. Fails after
   * `untilMs`.
   */
  async #served(
    when: string,
    untilMs: number,
    writers: readonly SteadyWriter[],
    sinceMs = this.#options.clock.nowMs(),
  ): Promise<void> {
    const { clock, fail } = this.#options;
    const isServed = (writer: SteadyWriter) => writer.isServedSince(sinceMs);
    while (!writers.every(isServed) && clock.nowMs() < untilMs) await this.#sleep(LOOK_MS);
    const missed = writers.filter((writer) => !isServed(writer));
    for (const { name, state } of missed)
      fail(`${name} is not served within ${SERVED_MS} ms ${when}: it ${state}`);
  }

  /** Resolves to how long it took until `machine` answered a write, whatever it answered. */
  async #put(machine: SimulatedMachine): Promise<number> {
    const { clock } = this.#options;
    const fromMs = clock.nowMs();
    const put = {
      kind: "put",
      stamp: NO_SESSION,
      key: utf8("filler"),
      value: FILLER,
      condition: "always",
    } as const;
    await machine.execute(put, "redirect");
    return clock.nowMs() - fromMs;
  }

  /** Reads from what `machine` has, again and again. */
  async #readStale(machine: SimulatedMachine): Promise<void> {
    const { clock, random, untilMs, sawAge } = this.#options;
    const get = { kind: "get", key: utf8("filler"), consistency: "stale" } as const;
    while (clock.nowMs() < untilMs) {
      const answer = await machine.execute(get, "redirect");
      if (typeof answer !== "string" && answer.kind === "value") sawAge(machine, SHARD, answer.ageMs);
      await this.#sleep(random.float() * 2 * AGE_MS);
    }
  }

  #roles(): Roles | undefined {
    const { machines, random } = this.#options;
    const leader = machines.find((machine) => this.#log(machine)?.role === "leader");
    if (leader === undefined) return undefined;
    const { term, node, commitIndex } = this.#log(leader)!;
    const isCalm = machines.every((machine) => {
      const log = this.#log(machine);
      return log?.leader === node && log.lastIndex >= commitIndex;
    });
    const first = random.below(machines.length);
    const others = [...machines.slice(first), ...machines.slice(0, first)].filter(
      (machine) => machine !== leader,
    );
    return isCalm ? { leader, term, others } : undefined;
  }

  #in(delayMs: number): number {
    return this.#options.clock.nowMs() + delayMs;
  }

  #log(machine: SimulatedMachine): GroupLogStatus | undefined {
    return machine.describe(SHARD, 0);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}

/** Whether `writer` only knows `machine`. */
function isClientOf(writer: SteadyWriter, machine: SimulatedMachine): boolean {
  return writer.nodes.length === 1 && writer.nodes[0] === machine.name;
}
