/**
 * A small cluster with several groups, for tests that hold a transaction across groups at one of its steps.
 * `n1` is the coordinator. The invariants of `BatchChecks` apply throughout.
 */

import { expect } from "bun:test";
import { type GroupId, nodeId, shardId } from "../../../protocol/ids.ts";
import type { ClientRequest } from "../../../protocol/messages.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { BatchChecks, remainderOf } from "../checks/batch-checks.ts";
import { shardOf } from "../clients/keys.ts";
import { NO_REPLY, RedisConnection } from "../clients/redis-connection.ts";
import { ErrorReply, type Reply } from "../clients/redis-replies.ts";
import { bootFounders, type Choices } from "./boot-founders.ts";
import type { Answer, SimulatedMachine } from "./machine.ts";
import { MemoryNetwork, type MessageFilter } from "./network.ts";
import type { LinkShape } from "./slow-link.ts";

export type Words = readonly string[];

/** A single node takes all three places in `machines`. */
export type Variation = Partial<Choices> & { readonly isSingle?: boolean; readonly links?: LinkShape };

const SHARDS = 4;
const LIMIT_MS = 20_000;

/** A key of this shard. */
export function keyIn(shard: number, name: string): string {
  for (let tag = 0; ; tag++) if (shardOf(`{${tag}}`, SHARDS) === shard) return `{${tag}}${name}`;
}

export function multi(...commands: Words[]): Words[] {
  return [["MULTI"], ...commands, ["EXEC"]];
}

export class SeveralGroups {
  readonly clock = new VirtualClock();
  readonly network: MemoryNetwork;
  readonly machines: readonly [SimulatedMachine, SimulatedMachine, SimulatedMachine];
  readonly #random: Random;
  readonly #checks: BatchChecks;
  readonly #problems: string[] = [];
  #clients = 0;

  /** Of four shards. The nodes lead the groups in turn. */
  static async start(seed: number, groups = SHARDS, variation: Variation = {}): Promise<SeveralGroups> {
    const cluster = new SeveralGroups(seed, groups, variation);
    for (let group = 0; group < groups; group++)
      await cluster.lead((group * SHARDS) / groups, cluster.machines[group % 3]!);
    // This starts the coordinator, and opens the sessions of each node.
    const keys = [0, 1, 2, 3].map((shard) => keyIn(shard, "first"));
    for (const machine of cluster.machines)
      await cluster.run(cluster.pipeline(machine, ["DEL", ...keys], ...keys.map((key) => ["DEL", key])));
    await cluster.settle();
    return cluster;
  }

  private constructor(seed: number, groups: number, variation: Variation) {
    const random = seededRandom(seed);
    const network = new MemoryNetwork(this.clock, random);
    const names = variation.isSingle ? ["n1"] : ["n1", "n2", "n3"];
    if (variation.links !== undefined) network.slowDown(names, variation.links);
    const [n1, n2 = n1, n3 = n1] = bootFounders(names, {
      network,
      random,
      shards: SHARDS,
      groups,
      ...variation,
    });
    this.#random = random;
    this.network = network;
    this.machines = [n1!, n2!, n3!];
    this.#checks = new BatchChecks(SHARDS, groups, this.#fail);
  }

  /** Advances the clock until `condition` holds. */
  async until(condition: () => unknown): Promise<void> {
    const problems = () => [...this.#problems, ...this.machines.flatMap(({ failures }) => failures)];
    await this.clock.until(() => {
      for (const machine of this.machines) this.#checks.observe(machine);
      return Boolean(condition()) || problems().length > 0;
    }, LIMIT_MS);
    expect(problems()).toEqual([]);
  }

  wait(delayMs: number): Promise<void> {
    let isOver = false;
    this.clock.timer(delayMs, () => {
      isOver = true;
    });
    return this.until(() => isOver);
  }

  /** Advances the clock until `work` is done. */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false;
    void work.then(() => {
      isDone = true;
    });
    await this.until(() => isDone);
    return await work;
  }

  /**
   * Waits until the running nodes hold nothing of any batch, and compares the commits with what the groups
   * have applied.
   */
  async settle(): Promise<void> {
    await this.until(() => this.machines.every((machine) => !machine.isRunning || !remainderOf(machine)));
    this.#checks.checkOutcomes();
    expect(this.#problems).toEqual([]);
  }

  async connect({ name }: SimulatedMachine): Promise<RedisConnection> {
    const { network } = this;
    const host = `client${this.#clients++}`;
    const options = { network, random: this.#random, host, nodes: [name], port: 7001, fail: this.#fail };
    const connection = new RedisConnection(options);
    await connection.open();
    return connection;
  }

  /**
   * Sends commands on a new connection. Resolves to their replies, with errors as their text. It does not
   * advance the clock.
   */
  async pipeline(machine: SimulatedMachine, ...commands: Words[]): Promise<readonly Reply[]> {
    const connection = await this.connect(machine);
    const replies = await connection.send(commands, LIMIT_MS);
    connection.close();
    return replies.map((reply) =>
      reply === NO_REPLY ? "no reply" : reply instanceof ErrorReply ? reply.message : reply,
    );
  }

  /** Like `pipeline`, for the last reply. */
  async send(machine: SimulatedMachine, ...commands: Words[]): Promise<Reply> {
    return (await this.pipeline(machine, ...commands)).at(-1);
  }

  /** Like `send`, but advances the clock until the reply has arrived. */
  ask(machine: SimulatedMachine, ...commands: Words[]): Promise<Reply> {
    return this.run(this.send(machine, ...commands));
  }

  execute(machine: SimulatedMachine, request: ClientRequest): Promise<Answer> {
    return this.run(machine.execute(request, "forward"));
  }

  replicaOn(machine: SimulatedMachine, shard: number): Replica | undefined {
    return machine.components?.host.replicaOf(shardId(shard));
  }

  leaderOf(shard: number): SimulatedMachine | undefined {
    return this.machines.find((machine) => this.replicaOn(machine, shard)?.isLeader);
  }

  /** Whether the node has applied a lock in the shard's group. */
  hasLocks(machine: SimulatedMachine, shard: number): boolean {
    return this.replicaOn(machine, shard)?.locks.held !== undefined;
  }

  /** Makes a node the leader of the shard's group. */
  async lead(shard: number, machine: SimulatedMachine): Promise<void> {
    const transfer = { to: nodeId(machine.name), shard: shardId(shard), forwarded: false };
    do {
      await this.until(() => this.leaderOf(shard));
      await this.execute(this.leaderOf(shard)!, { kind: "transferLeader", ...transfer });
      await this.wait(20);
    } while (this.leaderOf(shard) !== machine);
  }

  /** Drops the Raft messages of the shard's group that match. Returns a function that ends this. */
  stall(shard: number, matches: (from: string, to: string) => boolean = () => true): () => void {
    const stalled = this.#groupOf(shard);
    const filter: MessageFilter = (group, from, to) => group === stalled && matches(from, to);
    this.network.filters.add(filter);
    return () => void this.network.filters.delete(filter);
  }

  /**
   * Sends a step that uses no key of the coordinator's group, and takes the majority from that group when all
   * its replicas have the commit. So the keys stay locked, and the next coordinator will find the batch
   * committed.
   */
  async holdCommit(
    machine: SimulatedMachine,
    ...commands: Words[]
  ): Promise<{ readonly reply: Promise<Reply>; readonly release: () => void }> {
    const lastIndexOn = (each: SimulatedMachine) => each.describe(shardId(0), 0)!.lastIndex;
    await this.settle();
    const before = lastIndexOn(this.machines[0]);
    const endDeafness = this.stall(0, (_from, to) => to === this.machines[0].name);
    const reply = this.send(machine, ...commands);
    await this.until(() => this.machines.every((each) => lastIndexOn(each) > before));
    const release = this.stall(0);
    endDeafness();
    await this.wait(20);
    return { reply, release };
  }

  /**
   * Sends a step that locks in one round, and takes the majority from the shard's group between its lock and
   * its finish. Resolves once the client has its reply. After `release`, the group elects a leader that has
   * never heard of the finish.
   */
  async holdFinish(
    shard: number,
    ...commands: Words[]
  ): Promise<{ readonly reply: Reply; readonly release: () => void }> {
    const leader = this.leaderOf(shard)!;
    const reply = this.send(this.machines[0], ...commands);
    await this.until(() => this.hasLocks(leader, shard));
    this.stall(shard, (from, to) => from === leader.name || to === leader.name);
    const endStall = this.stall(shard);
    const release = (): void => {
      endStall();
      // The others have elected a leader by then.
      this.clock.timer(3000, () => this.network.filters.clear());
    };
    return { reply: await this.run(reply), release };
  }

  #groupOf(shard: number): GroupId {
    return this.machines.map((machine) => this.replicaOn(machine, shard)).find(Boolean)!.group;
  }

  readonly #fail = (problem: string): void => void this.#problems.push(problem);
}
