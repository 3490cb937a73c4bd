/**
 * What an operator sees and does when a group loses its majority in the middle of a transaction across
 * groups.
 */
import { expect, test } from "bun:test";
import { groupId, groupOfShard, nodeId, type ShardId, shardId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { recover } from "../../../src/cli/commands/recover.ts";
import { planRecovery } from "../../../src/cli/recovery-plan.ts";
import { recoveryText } from "../../../src/cli/views/recovery.ts";
import { statusReply } from "../../../src/cli/views/status.ts";
import { diagnose } from "../../../src/health/health.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { TRANSACTION_METRICS } from "../../../src/node/metrics/transaction-metrics.ts";
import { testSeed } from "../../support/seed.ts";
import { keyPerShard } from "../../support/server/groups.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork, type MessageFilter } from "../world/network.ts";

const SHARDS = 8;
const KEYS = keyPerShard(SHARDS);
const NODES = ["n1", "n2", "n3", "n4", "n5", "n6", "n7"];
const COORDINATING = shardId(0);
const PLAIN = { tables: true, colors: false };
const WAIT_MS = 60_000;

/**
 * Has one group per shard. Its transactions write a key of shard 0 and one of the `participant`, whose voters
 * are on other nodes.
 */
class Cluster {
  readonly clock = new VirtualClock();
  readonly #random = seededRandom(testSeed("stalled locks"));
  readonly network = new MemoryNetwork(this.clock, this.#random);
  readonly #machines = bootFounders(NODES, {
    network: this.network,
    random: this.#random,
    shards: SHARDS,
    groups: SHARDS,
  });
  participant = COORDINATING;

  static async start(): Promise<Cluster> {
    const cluster = new Cluster();
    await cluster.pass(5000);
    const own = cluster.voters(COORDINATING);
    do cluster.participant++;
    while (cluster.voters(cluster.participant).some((machine) => own.includes(machine)));
    expect(statusReply(await cluster.status()).text(PLAIN)).not.toContain("coordinator");
    await cluster.wait(cluster.increment());
    expect(await cluster.values()).toEqual(["1", "1"]);
    // Followers learn of the end of the transaction with the next heartbeat.
    await cluster.pass(500);
    expect(statusReply(await cluster.status()).text(PLAIN)).toContain(`across groups: ${own[0]!.name}`);
    expect(await cluster.findings()).toEqual([]);
    return cluster;
  }

  /** The leader comes first. */
  voters(shard: ShardId): SimulatedMachine[] {
    const leader = this.#machines.find((machine) => machine.describe(shard, 0)?.role === "leader")!;
    const { voters } = leader.describe(shard, 0)!;
    return [
      leader,
      ...this.#machines.filter((other) => other !== leader && voters.includes(nodeId(other.name))),
    ];
  }

  increment(): Promise<unknown> {
    return this.#send([["MULTI"], ...this.#keys.map((key) => ["INCR", key]), ["EXEC"]]);
  }

  values(): Promise<unknown> {
    return this.wait(this.#send(this.#keys.map((key) => ["GET", key])));
  }

  /**
   * Begins a transaction, and returns when all voters of the participant have its lock. Until `resume`, the
   * coordinator cannot commit.
   */
  async lock(): Promise<{ resume(): Promise<void> }> {
    const filter: MessageFilter = (group) => group === groupOfShard(COORDINATING);
    const voters = this.voters(this.participant);
    this.network.filters.add(filter);
    const done = this.increment();
    await this.clock.until(
      () => voters.every((machine) => machine.status()!.transactions!.locks.length > 0),
      WAIT_MS,
    );
    return {
      resume: async () => {
        this.network.filters.delete(filter);
        await this.wait(done);
      },
    };
  }

  async lose(machines: readonly SimulatedMachine[]): Promise<void> {
    for (const machine of machines) machine.end("powerLost");
    this.network.filters.clear();
    await this.pass(15_000);
  }

  async findings(): Promise<readonly string[]> {
    const status = await this.status();
    const { findings } = diagnose(status, this.clock.wallMs()).checks.find(({ name }) => name === "groups")!;
    for (const { cause } of findings) expect(statusReply(status).text(PLAIN)).toContain(cause);
    return findings.map(
      ({ severity, cause, remedy }) =>
        `${severity}: ${cause.replaceAll(/[\d.]+ s\b/g, "T")}. ${remedy.split(".")[0]}`,
    );
  }

  /** The sums over the running nodes of the metrics that tell what locks wait for. */
  gauges(): Readonly<Record<string, number>> {
    const sources = this.#machines
      .filter(({ isRunning }) => isRunning)
      .map((machine) => ({ status: machine.status()!, components: machine.components! }));
    const sumOf = (suffix: string): number => {
      const { read } = TRANSACTION_METRICS.find(({ name }) => name === `flotilla_${suffix}`)!;
      return sources.reduce((sum, node) => sum + read(node)[0]!.value, 0);
    };
    const isOld = Number(sumOf("lock_age_seconds") > 10);
    return {
      locks: sumOf("locks"),
      isOld,
      coordinators: sumOf("coordinator"),
      awaited: sumOf("coordinator_awaited_shards"),
    };
  }

  async recover(): Promise<void> {
    const plan = planRecovery(await this.status(), []);
    if (typeof plan === "string") throw new Error(plan);
    expect(recoveryText(plan, PLAIN)).toContain(
      "A transaction across groups may keep its writes in some groups",
    );
    const send = async (
      address: string,
      lost: readonly string[],
      groups: readonly number[],
    ): Promise<boolean> => {
      const machine = this.#machines.find(({ name }) => address.startsWith(`${name}:`))!;
      const request = { kind: "recover", lost: lost.map(nodeId), groups: groups.map(groupId) } as const;
      expect(await machine.execute(request, "redirect")).toMatchObject({ kind: "boolean" });
      return true;
    };
    await this.wait(recover({ recover: send }, plan));
    await this.pass(5000);
    expect(await this.findings()).toEqual([]);
  }

  async status(): Promise<ClusterStatus> {
    const answer = await this.wait(this.#running.execute({ kind: "status", scope: "cluster" }, "redirect"));
    if (typeof answer === "string" || answer.kind !== "clusterStatus") throw new Error(Bun.inspect(answer));
    return answer.status;
  }

  async wait<T>(work: Promise<T>): Promise<T> {
    await this.clock.until(() => Bun.peek.status(work) !== "pending", WAIT_MS);
    return await work;
  }

  async pass(ms: number): Promise<void> {
    await this.wait(new Promise<void>((resolve) => this.clock.timer(ms, resolve)));
  }

  get #keys(): readonly string[] {
    return [KEYS[COORDINATING]!, KEYS[this.participant]!];
  }

  get #running(): SimulatedMachine {
    return this.#machines.find(({ isRunning }) => isRunning)!;
  }

  async #send(commands: readonly (readonly string[])[]): Promise<unknown> {
    const fail = (problem: string) => expect.unreachable(problem);
    const connection = new RedisConnection({
      network: this.network,
      random: this.#random,
      host: `client${this.clock.nowMs()}`,
      nodes: [this.#running.name],
      port: 7001,
      fail,
    });
    await connection.open();
    return await connection.send(commands, WAIT_MS / 2);
  }
}

const namesOf = (machines: readonly SimulatedMachine[]): string =>
  machines
    .map(({ name }) => name)
    .sort()
    .join(", ");

test("a recovered participant that has the lock applies its part of a committed transaction", async () => {
  const cluster = await Cluster.start();
  const { participant } = cluster;
  const [coordinator, lost] = [cluster.voters(COORDINATING)[0]!, cluster.voters(participant).slice(0, 2)];
  const { resume } = await cluster.lock();
  cluster.network.filters.add((group) => group === groupOfShard(participant));
  await resume();
  await cluster.lose(lost);
  expect(await cluster.findings()).toEqual([
    `critical: 1 lock held for T in shard ${participant}; the coordinator ${coordinator.name} has waited T for shard ${participant}, without a leader. Start ${namesOf(lost)}`,
  ]);
  expect(cluster.gauges()).toMatchObject({ coordinators: 1, awaited: 1 });
  await cluster.recover();
  expect(await cluster.values()).toEqual(["2", "2"]);
});

test("a recovered participant that has missed the end of a transaction loses its part and its lock", async () => {
  const cluster = await Cluster.start();
  const { participant } = cluster;
  const voters = cluster.voters(participant);
  const { resume } = await cluster.lock();
  cluster.network.filters.add(
    (group, _from, to) => group === groupOfShard(participant) && to === voters[2]!.name,
  );
  await resume();
  await cluster.pass(2000);
  // The lock of a follower that is cut off blocks no client.
  expect(await cluster.findings()).toEqual([]);
  await cluster.lose(voters.slice(0, 2));
  await cluster.recover();
  expect(await cluster.values()).toEqual(["2", "1"]);
});

test.each([
  [2, "1"],
  [3, undefined],
])(
  "after the loss of %d voters of the coordinator's group, a recovery releases the locks",
  async (count, value) => {
    const cluster = await Cluster.start();
    const lost = cluster.voters(COORDINATING).slice(0, count);
    await cluster.lock();
    await cluster.lose(lost);
    expect(await cluster.findings()).toEqual([
      `critical: 1 lock held for T in shard ${cluster.participant}; transactions across groups wait for the coordinator's group (shard 0), which has no leader. Start ${namesOf(lost)}`,
    ]);
    expect(cluster.gauges()).toEqual({ locks: 1, isOld: 1, coordinators: 0, awaited: 0 });
    expect(await cluster.wait(cluster.increment())).toContainEqual(
      expect.objectContaining({ message: expect.stringContaining("needs the coordinator") }),
    );
    await cluster.recover();
    expect(await cluster.values()).toEqual([value, "1"]);
    await cluster.wait(cluster.increment());
    expect(await cluster.values()).toEqual([value === undefined ? "1" : "2", "2"]);
  },
);
