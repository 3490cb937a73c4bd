/** A simulated cluster with clients of many kinds, which records its elections and the clients' errors. */
import { Client } from "../../../src/client/cluster-client.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { NO_REPLY, RedisConnection } from "../clients/redis-connection.ts";
import { ErrorReply } from "../clients/redis-replies.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { MachineOptions, SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";
import type { LinkShape } from "../world/slow-link.ts";

export interface Layout
  extends Pick<MachineOptions, "timings" | "autoRebuild" | "replicas" | "redisOutage">,
    Partial<Pick<MachineOptions, "sizes" | "historyMs">> {
  readonly nodes: number;
  readonly groups: number;
}

const NO_TIMEOUT_MS = 3_600_000;
/** A client pauses for up to this time per client, so all together repeat about 25 times a second. */
const PAUSE_MS_PER_CLIENT = 80;

export class ObservedCluster {
  readonly clock = new VirtualClock();
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly #network: MemoryNetwork;
  readonly #errors: string[] = [];
  readonly #clients: Promise<void>[] = [];
  /** Each of these ends the pause of one client. */
  readonly #pausing = new Set<() => void>();
  #isStopping = false;

  constructor(seed: number, { nodes, ...choices }: Layout) {
    this.random = seededRandom(seed);
    this.#network = new MemoryNetwork(this.clock, this.random);
    const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
    this.machines = bootFounders(names, {
      network: this.#network,
      random: this.random,
      shards: 4,
      ...choices,
    });
  }

  /** The leader of the first shard, among the machines that are not paused. */
  get leader(): SimulatedMachine {
    return this.machines.find(({ components }) => components?.host.ledShards().next().value === 0)!;
  }

  /** The sum of the terms of all groups. Every election and every transfer of leadership raises it. */
  get terms(): number {
    const replicas = this.machines.flatMap(({ components }) => components?.host.replicas ?? []);
    const groups = [...Map.groupBy(replicas, ({ group }) => group).values()];
    return groups.reduce((sum, members) => sum + Math.max(...members.map(({ term }) => term)), 0);
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await this.clock.until(() => isSettled);
    return work;
  }

  /** Gives a stopped machine slow links to all others. */
  moveAway({ name }: SimulatedMachine, shape: LinkShape): void {
    for (const other of this.machines) this.#network.slowDown([name, other.name], shape);
  }

  pass(durationMs: number): Promise<void> {
    return this.run(new Promise((resolve) => this.clock.timer(durationMs, resolve)));
  }

  /** Returns a function that sends a pipeline, such as `GET a; GET b`, and rejects if a command fails. */
  async connect({ name }: SimulatedMachine): Promise<(pipeline: string) => Promise<readonly unknown[]>> {
    const connection = new RedisConnection({
      network: this.#network,
      random: this.random,
      host: `client of ${name}`,
      nodes: [name],
      port: 7001,
      fail: (problem) => void this.#errors.push(problem),
    });
    await this.run(connection.open());
    return async (pipeline) => {
      const commands = pipeline.split("; ").map((command) => command.split(" "));
      const replies = await connection.send(commands, NO_TIMEOUT_MS);
      const error = replies.flat().find((reply) => reply === NO_REPLY || reply instanceof ErrorReply);
      if (error !== undefined) throw new Error(`${pipeline} on ${name}: ${String(error)}`);
      return replies;
    };
  }

  /** Repeats each pipeline on each machine, on a connection of its own. */
  async startRedisClients(
    machines: readonly SimulatedMachine[],
    pipelines: readonly string[],
  ): Promise<void> {
    for (const machine of machines) {
      for (const pipeline of pipelines) {
        const send = await this.connect(machine);
        this.repeat(() => send(pipeline));
      }
    }
  }

  /** Reads and writes with the client library, in a keyspace of each mode. Returns the client. */
  async startLibraryClients(): Promise<Client> {
    const process = new SimulatedProcess(this.clock, (error) => void this.#errors.push(String(error)));
    const env = { clock: process, transport: this.#network.attach("library", process), random: this.random };
    const client = await this.run(
      Client.open({ addresses: this.machines.map(({ name }) => `${name}:7001`) }, env),
    );
    await this.run(client.createKeyspace("leaderless", { mode: "quorum" }));
    for (const keyspace of [client, await this.run(client.keyspace("leaderless"))]) {
      this.repeat(() => keyspace.put("key", "value"));
      this.repeat(() => keyspace.get("key"));
    }
    return client;
  }

  /** Adds a client that repeats `request` until `stop`, and records its errors. */
  repeat(request: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!this.#isStopping) {
        await request().catch((error) => this.#errors.push(String(error)));
        const { promise, resolve } = Promise.withResolvers<void>();
        this.#pausing.add(resolve);
        this.clock.timer(this.random.float() * PAUSE_MS_PER_CLIENT * this.#clients.length, resolve);
        await promise;
        this.#pausing.delete(resolve);
      }
    };
    this.#clients.push(loop());
  }

  /** Lets all clients send a request, and resolves at a random stage of these requests. */
  async untilRequestsAreInFlight(): Promise<void> {
    for (const resume of this.#pausing) this.clock.timer(this.random.float() * 10, resume);
    await this.pass(5 + this.random.float() * 10);
  }

  /** Waits for the last replies, and resolves to the errors of all clients and nodes. */
  async stop(): Promise<string[]> {
    this.#isStopping = true;
    await this.run(Promise.all(this.#clients));
    return [...this.#errors, ...this.machines.flatMap(({ failures }) => failures)];
  }
}
