/** Lease reads on three whole nodes with a virtual clock, while the leader loses the other two. */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { ClientRequest, Consistency } from "../../../protocol/messages.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { type Answer, SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { ReadCluster } from "./read-cluster.ts";

const KEY = utf8("k");
/** With the default timings and a drift of 10 percent. */
const LEASE_MS = 352;
const PROMISE_MS = 441;

class Cluster {
  readonly clock = new VirtualClock();
  readonly network: MemoryNetwork;
  readonly machines: readonly SimulatedMachine[];
  leader!: SimulatedMachine;

  constructor(nodes: number, leaseDriftPercent: number) {
    const random = seededRandom(testSeed("leases"));
    this.network = new MemoryNetwork(this.clock, random);
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    this.machines = bootFounders(names, { network: this.network, random, shards: 1, leaseDriftPercent });
  }

  /** A cluster whose leader has committed `v` and has just confirmed its leadership. */
  static async serving(leaseDriftPercent: number): Promise<Cluster> {
    const cluster = new Cluster(3, leaseDriftPercent);
    const leads = (machine: SimulatedMachine) => machine.describe(shardId(0), 0)?.role === "leader";
    await cluster.clock.until(() => cluster.machines.some(leads));
    cluster.leader = cluster.machines.find(leads)!;
    const value = utf8("v");
    await cluster.answer({ kind: "put", stamp: NO_SESSION, key: KEY, value, condition: "always" });
    // Only a round of heartbeats begins a lease, and a linearizable read would take a probe.
    expect(await cluster.read("lease")).toBe("v");
    return cluster;
  }

  /** The leader's answer, or `undefined` if there is none within 100 ms. */
  async answer(request: ClientRequest): Promise<Answer | undefined> {
    let answer: Answer | undefined;
    this.leader.execute(request, "redirect").then((given) => {
      answer = given;
    });
    const untilMs = this.clock.nowMs() + 100;
    await this.clock.until(() => answer !== undefined || this.clock.nowMs() >= untilMs);
    return answer;
  }

  async read(consistency: Consistency): Promise<string | undefined> {
    const answer = await this.answer({ kind: "get", key: KEY, consistency });
    if (typeof answer !== "object" || answer.kind !== "value") return undefined;
    return fromUtf8(answer.value!);
  }

  cutOff(): void {
    this.network.setLinks(this.leader.name, this.machines, "stalled");
  }

  pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    return this.clock.until(() => this.clock.nowMs() >= untilMs);
  }
}

test("a leader without followers answers lease reads until its lease ends, and no linearizable reads", async () => {
  const cluster = await Cluster.serving(10);
  cluster.cutOff();
  expect(await cluster.read("lease")).toBe("v");
  expect(await cluster.read("linearizable")).toBeUndefined();
  expect(await cluster.read("lease")).toBe("v");
  await cluster.pass(LEASE_MS);
  expect(await cluster.read("lease")).toBeUndefined();
});

test.each([
  [undefined, 1],
  ["lease", 0],
] as const)(
  "with leases and --redis-reads %p, a Redis read takes %d round trips",
  async (redisReads, roundTrips) => {
    const cluster = await ReadCluster.start(3, { leaseDriftPercent: 10, redisReads });
    const { leader } = cluster;
    await cluster.send(leader, "GET a");
    for (const command of ["GET a", "GETRANGE a 0 2"])
      expect(await cluster.measure(leader, command)).toMatchObject({ replies: ["old"], roundTrips });
    expect(await cluster.measure(leader, "SCAN 0")).toMatchObject({ replies: [["0", ["a"]]], roundTrips });
    await cluster.depose();
    expect((await cluster.send(leader, "GET a"))[0]).not.toBeString();
  },
);

test("a pause that the monotonic clock does not see ends the lease", async () => {
  const cluster = await Cluster.serving(10);
  cluster.cutOff();
  // The node has compared its clocks since, and neither was set.
  await cluster.pass(60);
  expect(await cluster.read("lease")).toBe("v");
  cluster.leader.suspend();
  await cluster.pass(100);
  cluster.leader.resume();
  expect(await cluster.read("lease")).toBeUndefined();
});

test("without a bound on clock drift there is no lease, and the read needs a majority", async () => {
  const cluster = await Cluster.serving(0);
  expect(await cluster.read("lease")).toBe("v");
  cluster.cutOff();
  expect(await cluster.read("lease")).toBeUndefined();
});

test("a node that restarts without leases keeps its earlier promise", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("promise"));
  const member = memberAt(nodeId("n1"), "n1", 7001);
  const options = {
    network: new MemoryNetwork(clock, random),
    member,
    members: [member],
    joins: false,
    shards: 1,
    random,
    sizes: {},
    trace: () => {},
    leaseDriftPercent: 10,
  };
  const machine = new SimulatedMachine(options);
  const startMs = async () => {
    machine.boot();
    const fromMs = clock.nowMs();
    await clock.until(() => machine.status() !== undefined);
    machine.end("killed");
    return clock.nowMs() - fromMs;
  };
  expect(await startMs()).toBeLessThan(PROMISE_MS);
  options.leaseDriftPercent = 0;
  expect(await startMs()).toBeGreaterThanOrEqual(2 * PROMISE_MS);
  expect(await startMs()).toBeLessThan(PROMISE_MS);
});
