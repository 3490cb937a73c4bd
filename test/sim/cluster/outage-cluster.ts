/** A simulated cluster whose Redis clients have no timeout. */
import { expect } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { ErrorReply } from "../clients/redis-replies.ts";
import { bootFounders, type Choices } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

/** Longer than the timeouts of other requests, and shorter than `--blocking-outage-ms`. */
export const OUTAGE_MS = 8000;
export const RECOVERY_MS = 4000;
export const WAITING = "waiting";

/** A pipeline. An error appears as its code. */
export interface Sent {
  replies: unknown[] | typeof WAITING;
  /** The reply to the last command. */
  reply: unknown;
  readonly connection: RedisConnection;
  close(): void;
}

/** A command, as its words or as a line. */
type Line = string | readonly string[];

export class OutageCluster {
  readonly clock = new VirtualClock();
  readonly #random = seededRandom(testSeed("outage"));
  readonly network = new MemoryNetwork(this.clock, this.#random);
  readonly machines: readonly SimulatedMachine[];
  #clients = 0;

  private constructor(nodes: number, groups: number, choices: Partial<Choices>) {
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    const { network } = this;
    this.machines = bootFounders(names, {
      network,
      random: this.#random,
      shards: groups,
      groups,
      ...choices,
    });
  }

  static async start(nodes = 3, groups = 1, choices: Partial<Choices> = {}): Promise<OutageCluster> {
    const cluster = new OutageCluster(nodes, groups, choices);
    await cluster.pass(5000);
    return cluster;
  }

  /** The leader comes first. */
  voters(shard = 0): [SimulatedMachine, ...SimulatedMachine[]] {
    const leader = this.machines.find((machine) => machine.describe(shardId(shard), 0)?.role === "leader")!;
    const { voters } = leader.describe(shardId(shard), 0)!;
    return [leader, ...this.machines.filter((it) => it !== leader && voters.includes(nodeId(it.name)))];
  }

  pass(ms: number): Promise<void> {
    const endMs = this.clock.nowMs() + ms;
    this.clock.timer(ms, () => {});
    return this.clock.until(() => this.clock.nowMs() >= endMs);
  }

  /** Sends commands on a new connection to a machine, or on the connection of an earlier pipeline. */
  send(to: SimulatedMachine | Sent, ...lines: Line[]): Sent {
    const connection = "connection" in to ? to.connection : this.#connectionTo(to);
    const sent: Sent = { replies: WAITING, reply: WAITING, connection, close: () => connection.close() };
    const send = async (): Promise<void> => {
      const commands = lines.map((line) => (typeof line === "string" ? line.split(" ") : line));
      const replies = await connection.send(commands, 100_000);
      sent.replies = replies.map((reply) =>
        reply instanceof ErrorReply ? reply.message.split(" ")[0] : reply,
      );
      sent.reply = sent.replies.at(-1);
    };
    void ("connection" in to ? send() : connection.open().then(send));
    return sent;
  }

  /** Like `send`, but waits for the replies. */
  async exchange(to: SimulatedMachine | Sent, ...lines: Line[]): Promise<Sent> {
    const sent = this.send(to, ...lines);
    await this.clock.until(() => sent.replies !== WAITING);
    return sent;
  }

  async call(to: SimulatedMachine | Sent, ...lines: Line[]): Promise<unknown> {
    return (await this.exchange(to, ...lines)).reply;
  }

  #connectionTo({ name }: SimulatedMachine): RedisConnection {
    return new RedisConnection({
      network: this.network,
      random: this.#random,
      host: `client${this.#clients++}`,
      nodes: [name],
      port: 7001,
      fail: (problem) => expect.unreachable(problem),
    });
  }
}
