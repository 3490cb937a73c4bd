/** A simulated cluster for tests that count the round trips of reads, or read from a deposed leader. */
import { expect, spyOn } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { visitMessages, visitProbes } from "../world/message-frames.ts";
import { MemoryNetwork } from "../world/network.ts";

type Choices = Partial<Parameters<typeof bootFounders>[1]>;

const SEED = testSeed("read-cluster");
const TIMEOUT_MS = 8000;
const ROUND_TRIP_MS = 40;

/** The replica of the key `a`, which lies in the upper one of two shards. */
export const replicaOn = (machine: SimulatedMachine): Replica | undefined =>
  machine.components?.host.replicaOf(shardId(1));

/** Keeps a replica in its role and term until it gets a Raft message, as a very slow clock would. */
export function freeze(machine: SimulatedMachine): void {
  spyOn(replicaOn(machine)!, "tick").mockImplementation(() => {});
  spyOn(replicaOn(machine)!, "unreachable").mockImplementation(() => {});
}

export class ReadCluster {
  readonly clock = new VirtualClock();
  readonly network = new MemoryNetwork(this.clock, seededRandom(SEED));
  readonly machines: readonly SimulatedMachine[];
  /** The first leader, and the other voters at that time. */
  leader!: SimulatedMachine;
  followers!: [SimulatedMachine, SimulatedMachine, ...SimulatedMachine[]];

  private constructor(nodes: number, choices: Choices) {
    const { network } = this;
    const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
    this.machines = bootFounders(names, {
      network,
      random: network.random,
      shards: 2,
      groups: 1,
      ...choices,
    });
  }

  /** Resolves to a cluster in which the key `a` has the value `old`. */
  static async start(nodes: number, choices: Choices = {}): Promise<ReadCluster> {
    const cluster = new ReadCluster(nodes, choices);
    const { machines } = cluster;
    // Let the balancer move the leader first.
    await cluster.pass(8000);
    const leader = machines.find((machine) => replicaOn(machine)?.isLeader)!;
    const [first, second, ...others] = machines.filter((machine) => machine !== leader && replicaOn(machine));
    cluster.leader = leader;
    cluster.followers = [first!, second!, ...others];
    expect(await cluster.send(leader, "SET a old")).toEqual(["OK"]);
    await cluster.pass(200);
    return cluster;
  }

  async until(condition: () => unknown): Promise<void> {
    await this.clock.until(() => Boolean(condition()), 4 * TIMEOUT_MS);
    expect(this.machines.flatMap(({ failures }) => failures)).toEqual([]);
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await this.until(() => isSettled);
    return work;
  }

  pass(durationMs: number): Promise<void> {
    return this.run(new Promise((resolve) => this.clock.timer(durationMs, resolve)));
  }

  /** Returns a function that sends a pipeline. The caller must advance the clock. */
  async connect({ name }: SimulatedMachine): Promise<(...commands: string[]) => Promise<readonly unknown[]>> {
    const { network } = this;
    const fail = (problem: string) => expect.unreachable(problem);
    const connection = new RedisConnection({
      network,
      random: network.random,
      host: "client",
      nodes: [name],
      port: 7001,
      fail,
    });
    await this.run(connection.open());
    return (...commands) => {
      // Keep the network from cutting the pipeline at random, which would make two batches of it.
      using _whole = spyOn(network.random, "below").mockReturnValue(1);
      return connection.send(
        commands.map((command) => command.split(" ")),
        TIMEOUT_MS,
      );
    };
  }

  async send(machine: SimulatedMachine, ...commands: string[]): Promise<readonly unknown[]> {
    return this.run((await this.connect(machine))(...commands));
  }

  /**
   * Sends a pipeline, and counts the rounds, of heartbeats or of probes, and the round trips besides the
   * client's own.
   */
  async measure(machine: SimulatedMachine, ...commands: string[]) {
    const send = await this.connect(machine);
    const rounds = new Set<string>();
    this.network.onSend = (from, to, bytes) => {
      visitProbes(bytes, (group, id) => rounds.add(`${group} probe ${id}`));
      visitMessages(from, to, bytes, (group, message) => {
        if (message.kind === "heartbeat" && message.readRound > 0)
          rounds.add(`${group} ${message.readRound}`);
      });
    };
    using _latency = spyOn(this.network, "latencyMs").mockReturnValue(ROUND_TRIP_MS / 2);
    const startMs = this.clock.nowMs();
    // `run` may advance the clock beyond the last reply.
    const timed = send(...commands).then((replies) => ({ replies, endMs: this.clock.nowMs() }));
    const { replies, endMs } = await this.run(timed);
    const roundTrips = Math.round((endMs - startMs) / ROUND_TRIP_MS) - 1;
    return { replies, rounds: rounds.size, roundTrips };
  }

  /**
   * Lets the other voters elect a leader and set `a` to `new`, while the leader and `unaware` get none of
   * their Raft messages. Forwarded requests still pass. Resolves to the new leader.
   */
  async depose(...unaware: SimulatedMachine[]): Promise<SimulatedMachine> {
    const minority = [this.leader, ...unaware];
    const majority = this.followers.filter((machine) => !minority.includes(machine));
    const isCut = (host: string): boolean => minority.some(({ name }) => name === host);
    const deposed = replicaOn(this.leader)!;
    minority.forEach(freeze);
    this.network.filters.add((group, from, to) => group === deposed.group && isCut(from) !== isCut(to));
    await this.pass(50);
    for (const machine of majority) replicaOn(machine)!.unreachable(deposed.leader!);
    const next = () => majority.find((machine) => replicaOn(machine)!.isLeader);
    await this.until(next);
    expect(await this.send(next()!, "SET a new")).toEqual(["OK"]);
    expect(deposed.isLeader).toBe(true);
    return next()!;
  }
}
