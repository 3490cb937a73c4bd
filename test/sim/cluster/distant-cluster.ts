/**
 * Nodes with default timings and windows and one group, 40 ms apart on slow links. Beside each node, other
 * clients send ten short reads and ten short writes a second. The check of `SentBytes` applies throughout.
 */
import { type KeyspaceId, nodeId, shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { PLAIN_SETTINGS } from "../../../src/settings/plain-settings.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { SentBytes } from "../checks/sent-bytes.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

export interface Measurement {
  readonly durationMs: number;
  /** On all links together, including what the nodes still send after the transfer. */
  readonly bytes: number;
  readonly elections: number;
  readonly slowestReadMs: number;
  readonly problems: readonly string[];
}

const NAMES = ["n1", "n2", "n3", "n4"];
const SHARD = shardId(0);
/** Longer than the timeout of a request, after which a leaderless write would leave a hint. */
const AFTERWARDS_MS = 7000;

export class DistantCluster {
  readonly clock = new VirtualClock();
  /** The first one leads. The last one joins when it is installed. */
  readonly machines: readonly [SimulatedMachine, SimulatedMachine, SimulatedMachine, SimulatedMachine];
  readonly network: MemoryNetwork;
  readonly #problems = new Set<string>();

  static async start(seed: number, megabitsPerSecond: number, keepsHistory = true): Promise<DistantCluster> {
    const cluster = new DistantCluster(seed, megabitsPerSecond, keepsHistory);
    await cluster.pass(3000);
    await cluster.clock.until(() => cluster.machines[0].describe(SHARD, 0)?.role === "leader");
    return cluster;
  }

  private constructor(seed: number, megabitsPerSecond: number, keepsHistory: boolean) {
    const random = seededRandom(seed);
    const network = new MemoryNetwork(this.clock, random);
    network.slowDown(NAMES, { megabitsPerSecond, roundTripMs: 40, bufferMs: 50 });
    new SentBytes(network, (problem) => this.#problems.add(problem));
    const all = NAMES.map((name) => memberAt(nodeId(name), name, 7001));
    const common = {
      network,
      random,
      members: all.slice(0, 3),
      shards: 1,
      replicas: 5,
      repairsLeaderless: false,
      trace: () => {},
    };
    // A simulated sync copies its whole file, so segments of the default size would take much CPU time.
    const log = { segmentBytes: 1 << 17, cacheBytes: 1 << 24 };
    const history = keepsHistory
      ? { historyMs: PLAIN_SETTINGS.historyMs.default, sizes: { log } }
      : { sizes: { log, engine: { memtableBytes: 1 << 20 } } };
    const [n1, n2, n3, n4] = all.map(
      (member, at) => new SimulatedMachine({ ...common, ...history, member, joins: at === 3 }),
    );
    this.network = network;
    this.machines = [n1!, n2!, n3!, n4!];
    for (const machine of this.machines) machine.boot();
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await this.clock.until(() => isSettled);
    return work;
  }

  pass(durationMs: number): Promise<void> {
    return this.run(this.#sleep(durationMs));
  }

  /** Runs `work` with the client library. */
  async administer<Result>(work: (client: Client) => Promise<Result>): Promise<Result> {
    const process = new SimulatedProcess(this.clock, (error) => this.#problems.add(String(error)));
    const env = {
      clock: process,
      transport: this.network.attach("operator", process),
      random: this.network.random,
    };
    return this.run(work(await this.run(Client.open({ addresses: ["n1:7001"] }, env))));
  }

  async put(machine: SimulatedMachine, key: string, bytes: number, keyspace?: KeyspaceId): Promise<void> {
    const value = new Uint8Array(bytes);
    await this.#ask(machine, key, {
      kind: "put",
      stamp: NO_SESSION,
      key: utf8(key),
      value,
      condition: "always",
      keyspace,
    });
  }

  /** Writes `count` values at the leader, with `writers` at a time. */
  async fill(count: number, bytes: number, writers: number): Promise<void> {
    let next = 0;
    const write = async (): Promise<void> => {
      while (next < count) await this.put(this.machines[0], `value${next++}`, bytes);
    };
    await this.run(Promise.all(Array.from({ length: writers }, write)));
  }

  async get(machine: SimulatedMachine, key: string): Promise<void> {
    await this.#ask(machine, key, { kind: "get", key: utf8(key), consistency: "linearizable" });
  }

  /** Waits until `machine` has the entries that the leader has now. */
  catchUp(machine: SimulatedMachine): Promise<void> {
    const { lastIndex } = this.machines[0].describe(SHARD, 0)!;
    return this.clock.until(() => (machine.describe(SHARD, 0)?.lastIndex ?? 0) >= lastIndex);
  }

  /** `transfer` advances the clock. Meanwhile, the other clients use the nodes in `asked`. */
  async measure(asked: readonly SimulatedMachine[], transfer: () => Promise<unknown>): Promise<Measurement> {
    const [startMs, bytes, terms] = [this.clock.nowMs(), this.#bytes, this.#terms];
    let durationMs: number | undefined;
    let slowestReadMs = 0;
    const others = async (machine: SimulatedMachine): Promise<void> => {
      while (durationMs === undefined) {
        const sentMs = this.clock.nowMs();
        void this.get(machine, "read").then(() => {
          slowestReadMs = Math.max(slowestReadMs, this.clock.nowMs() - sentMs);
        });
        void this.put(machine, "written", 10);
        await this.#sleep(100);
      }
    };
    for (const machine of asked) void others(machine);
    await transfer();
    durationMs = this.clock.nowMs() - startMs;
    await this.pass(AFTERWARDS_MS);
    const problems = [...this.#problems, ...this.machines.flatMap(({ failures }) => failures)];
    return {
      durationMs,
      bytes: this.#bytes - bytes,
      elections: this.#terms - terms,
      slowestReadMs,
      problems,
    };
  }

  get #bytes(): number {
    const links = NAMES.flatMap((from) => NAMES.flatMap((to) => this.network.slowLink(from, to) ?? []));
    return links.reduce((sum, { carriedBytes }) => sum + carriedBytes, 0);
  }

  get #terms(): number {
    return this.machines[0].components!.host.replicas.reduce((sum, { term }) => sum + term, 0);
  }

  async #ask(machine: SimulatedMachine, key: string, request: ClientRequest): Promise<void> {
    const answer = await machine.execute(request, "forward");
    const error = typeof answer === "string" ? answer : answer.kind === "error" && answer.error;
    if (error) this.#problems.add(`${request.kind} of "${key}" at ${machine.name}: ${error}`);
  }

  #sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.clock.timer(durationMs, resolve));
  }
}
