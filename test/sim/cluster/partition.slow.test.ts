/**
 * A leader is partitioned from the other nodes in every possible way. A majority that can communicate serves
 * requests again within two of the longest election timeouts: one until all nodes have noticed the partition,
 * and one for the election. The minority rejects requests.
 */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { DEFAULT_TIMINGS } from "../../../src/settings/timings.ts";
import { rounds } from "../../support/rounds.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";
import { type LinkState, MemoryNetwork } from "../world/network.ts";

const SEED = testSeed("partition");
const ROUNDS = rounds(2, 8);
const SHARD = shardId(0);
const { electionTicks, tickMs, requestTimeoutMs } = DEFAULT_TIMINGS;
const LONGEST_TIMEOUT_MS = 2 * electionTicks * tickMs;
/** Extra time for the election and a write on this network and these disks. */
const REST_MS = 200;

class Cluster {
  readonly clock = new VirtualClock();
  readonly network: MemoryNetwork;
  readonly machines: readonly SimulatedMachine[];

  constructor(seed: number) {
    const random = seededRandom(seed);
    this.network = new MemoryNetwork(this.clock, random);
    this.machines = bootFounders(["n1", "n2", "n3"], { network: this.network, random, shards: 1 });
  }

  get leader(): SimulatedMachine | undefined {
    return this.machines.find((machine) => machine.describe(SHARD, 0)?.role === "leader");
  }

  others(machine: SimulatedMachine): SimulatedMachine[] {
    return this.machines.filter((other) => other !== machine);
  }

  link(from: SimulatedMachine, to: SimulatedMachine, state: LinkState): void {
    this.network.setLink(from.name, to.name, state);
  }

  /** Repeats a put through `machine` until it is acknowledged. Resolves to how long that took. */
  async put(machine: SimulatedMachine): Promise<number> {
    const fromMs = this.clock.nowMs();
    for (;;) {
      const answer = await this.#answer(machine);
      if (typeof answer !== "string" && answer.kind === "boolean") return this.clock.nowMs() - fromMs;
      if (this.clock.nowMs() > fromMs + 60_000) throw new Error("no put was acknowledged within a minute");
    }
  }

  async #answer(machine: SimulatedMachine): Promise<Answer> {
    const [key, value] = [utf8("k"), utf8("v")];
    const put = { kind: "put", stamp: NO_SESSION, key, value, condition: "always" } as const;
    let answer: Answer | undefined;
    machine.execute(put, "forward").then((given) => {
      answer = given;
    });
    await this.clock.until(() => answer !== undefined);
    return answer!;
  }

  /** Repeats a request through `machine` until it succeeds. */
  async ask(machine: SimulatedMachine, request: ClientRequest): Promise<void> {
    for (let answer: Answer | undefined; typeof answer !== "object" || answer.kind === "error"; ) {
      answer = undefined;
      machine.execute(request, "forward").then((given) => {
        answer = given;
      });
      await this.clock.until(() => answer !== undefined);
    }
  }

  pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    this.clock.timer(ms, () => undefined);
    return this.clock.until(() => this.clock.nowMs() >= untilMs);
  }

  /** The error that a client gets from `machine` alone. */
  async refusal(machine: SimulatedMachine): Promise<string> {
    const fromMs = this.clock.nowMs();
    const answer = await this.#answer(machine);
    expect(this.clock.nowMs() - fromMs).toBeLessThan(2 * requestTimeoutMs);
    return typeof answer !== "string" && answer.kind === "error" ? answer.error : JSON.stringify(answer);
  }
}

const WAYS: Readonly<Record<string, (cluster: Cluster, leader: SimulatedMachine) => void>> = {
  "in both directions": (cluster, leader) => {
    cluster.network.setLinks(leader.name, cluster.machines, "stalled");
  },
  "by refused connections": (cluster, leader) => {
    cluster.network.setLinks(leader.name, cluster.machines, "refused");
  },
  "in the direction to the leader": (cluster, leader) => {
    for (const other of cluster.others(leader)) cluster.link(other, leader, "stalled");
  },
  "in the direction from the leader": (cluster, leader) => {
    for (const other of cluster.others(leader)) cluster.link(leader, other, "stalled");
  },
};

for (const [way, part] of Object.entries(WAYS)) {
  test(`a leader partitioned ${way} rejects writes, and the others serve within two election timeouts`, async () => {
    let longest = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const cluster = new Cluster(SEED + round);
      await cluster.clock.until(() => cluster.leader !== undefined);
      const leader = cluster.leader!;
      await cluster.put(leader);
      part(cluster, leader);
      const [first] = cluster.others(leader) as [SimulatedMachine];
      longest = Math.max(longest, await cluster.put(first));
      expect(["UNAVAILABLE", "TIMEOUT"]).toContain(await cluster.refusal(leader));
    }
    console.log(`${way}: ${Math.round(longest)} ms at most, of ${ROUNDS}`);
    expect(longest).toBeLessThan(2 * LONGEST_TIMEOUT_MS + REST_MS);
  });
}

test("a leader that can't reach one of two followers keeps its leadership and serves without delay", async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const cluster = new Cluster(SEED + round);
    await cluster.clock.until(() => cluster.leader !== undefined);
    const leader = cluster.leader!;
    await cluster.put(leader);
    const [cut, bridge] = cluster.others(leader) as [SimulatedMachine, SimulatedMachine];
    const { term } = leader.describe(SHARD, 0)!;
    cluster.link(leader, cut, "stalled");
    cluster.link(cut, leader, "stalled");
    const untilMs = cluster.clock.nowMs() + 20 * LONGEST_TIMEOUT_MS;
    while (cluster.clock.nowMs() < untilMs) expect(await cluster.put(bridge)).toBeLessThan(REST_MS);
    expect(leader.describe(SHARD, 0)).toMatchObject({ role: "leader", term });
  }
});

test("a drain leaves no shard to nodes that do not reach each other, and ends once they do", async () => {
  for (let round = 0; round < 3; round++) {
    const cluster = new Cluster(SEED + round);
    await cluster.clock.until(() => cluster.leader !== undefined);
    await cluster.put(cluster.leader!);
    const bridge = cluster.machines[round]!;
    const [first, second] = cluster.others(bridge) as [SimulatedMachine, SimulatedMachine];
    cluster.link(first, second, "stalled");
    cluster.link(second, first, "stalled");
    await cluster.pass(2 * LONGEST_TIMEOUT_MS);
    const node = nodeId(bridge.name);
    await cluster.ask(bridge, {
      kind: "changeMember",
      action: "drain",
      node,
      successor: "",
      forwarded: false,
    });
    const untilMs = cluster.clock.nowMs() + 5 * LONGEST_TIMEOUT_MS;
    while (cluster.clock.nowMs() < untilMs) {
      expect(await cluster.put(bridge), `SEED=${SEED + round}`).toBeLessThan(LONGEST_TIMEOUT_MS + REST_MS);
    }
    cluster.network.healAll();
    await cluster.clock.until(() => bridge.describe(SHARD, 0) === undefined);
    await cluster.put(bridge);
  }
});
