/**
 * Many nodes join and leave under all kinds of faults. A cluster has one to five founders. Up to two nodes
 * join, and all but one may leave, in any order, while clients write. After the faults, every shard must have
 * the right number of replicas and serve requests. `runs.slow.test.ts` checks the answers that clients get.
 *
 * `SEED` decides everything. `RUNS` in the environment sets the number of runs, which use the seeds that
 * follow.
 */
import { test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { rounds } from "../../support/rounds.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { FAULT_KINDS } from "../faults/fault-kinds.ts";
import { SimulatedFaults } from "../faults/faults.ts";
import { MemberChanges } from "../faults/member-changes.ts";
import { planFaults } from "../faults/plan.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const RUNS = rounds(2, 5);
/** No disk is lost or damaged here, since the test waits for every node. */
const KINDS = FAULT_KINDS.filter((kind) => !["diskloss", "bitflip", "misdirect"].includes(kind));
const NORMAL = { syncMs: 4, latencyMs: 2 };
const SHARDS = 4;
const WRITERS = 4;
const KEYS = 200;
const FAULTS_MS = 8_000;
const FOLLOW_MS_MAX = 60_000;
const SERVE_MS_MAX = 5_000;
const EVENTS_SHOWN = 50;

test(`all groups follow the requested membership through every fault, ${RUNS} times`, async () => {
  const seed = testSeed("members-faults");
  for (let run = 0; run < RUNS; run++) await new Run(seed + run).run();
});

class Run {
  readonly #seed: number;
  readonly #random: Random;
  readonly #clock = new VirtualClock();
  readonly #machines: readonly SimulatedMachine[];
  readonly #network: MemoryNetwork;
  readonly #founders: number;
  readonly #replicas: number;
  readonly #changes: MemberChanges;
  readonly #events: string[] = [];
  #isOver = false;

  constructor(seed: number) {
    this.#seed = seed;
    const random = seededRandom(seed);
    this.#random = random;
    const network = new MemoryNetwork(this.#clock, random);
    this.#network = network;
    const members = (letter: string, count: number) =>
      Array.from({ length: count }, (_, i) => `${letter}${i + 1}`).map((id) =>
        memberAt(nodeId(id), id, 7001),
      );
    const founders = members("n", 1 + random.below(5));
    const joiners = members("m", founders.length === 1 ? 1 + random.below(2) : random.below(3));
    this.#founders = founders.length;
    const replicas = 1 + random.below(5);
    this.#replicas = replicas;
    const engine = { memtableBytes: 1024 << random.below(3), blockBytes: 256, tableBytes: 2048 };
    const sizes = {
      engine: { ...engine, level0Tables: 2, level1Bytes: 8192, manifestBytes: 2048 },
      log: { segmentBytes: 2048 << random.below(3), cacheBytes: 1024 },
      logBytesMax: random.below(3) === 0 ? 1 << 30 : 4096 << random.below(3),
    };
    const trace = this.#trace;
    this.#machines = [...founders, ...joiners].map((member) => {
      const joins = joiners.includes(member);
      return new SimulatedMachine({
        network,
        member,
        members: founders,
        joins,
        shards: SHARDS,
        replicas,
        sizes,
        random,
        trace,
      });
    });
    this.#changes = new MemberChanges({
      clock: this.#clock,
      random,
      machines: this.#machines,
      founders: founders.length,
      shards: SHARDS,
      replicas,
      atLeast: 1,
      scenario: "any",
      trace,
    });
  }

  readonly #trace = (event: string): void => {
    this.#events.push(`${this.#clock.nowMs().toFixed(0)} ${event}`);
  };

  /** Throws an error with the seed and the last events if the cluster does not reach the requested state. */
  async run(): Promise<void> {
    try {
      await this.#run();
    } catch (error) {
      const views = this.#machines.map(
        (machine) => `${machine.name} ${JSON.stringify(machine.status()?.shards)}`,
      );
      const shown = [...this.#events.slice(-EVENTS_SHOWN), ...views].join("\n");
      throw new Error(`SEED=${this.#seed}: ${(error as Error).message}\n${shown}`, { cause: error });
    }
  }

  async #run(): Promise<void> {
    for (const machine of this.#machines) machine.boot();
    await this.#until(() => this.#changes.areSettled(), FOLLOW_MS_MAX, "the cluster is founded");
    for (let number = 0; number < WRITERS; number++) this.#write();
    const faultsMs = this.#random.below(4) === 0 ? 0 : FAULTS_MS;
    const faults = new SimulatedFaults({
      clock: this.#clock,
      random: this.#random,
      network: this.#network,
      machines: this.#machines,
      founders: this.#founders,
      replicas: this.#replicas,
      shards: SHARDS,
      normal: NORMAL,
      plan: planFaults(this.#random, KINDS, 0, faultsMs),
      trace: this.#trace,
    });
    const endMs = this.#clock.nowMs() + faultsMs;
    this.#changes.start();
    await this.#until(() => this.#clock.nowMs() >= endMs, FAULTS_MS * 2, "the faults are over");
    faults.heal([]);
    const haveStopped = () =>
      this.#machines.every((machine) => !machine.isInstalled || (machine.isRunning && !machine.isStopping));
    await this.#until(haveStopped, FOLLOW_MS_MAX, "stopping nodes have stopped and all nodes run");
    await this.#until(() => this.#changes.isDone, FOLLOW_MS_MAX, "the changes are committed");
    await this.#until(
      () => this.#changes.areSettled(),
      FOLLOW_MS_MAX,
      "all groups have the requested members",
    );
    const { machines } = this.#changes;
    let served = 0;
    for (const machine of machines) {
      for (let shard = 0; shard < SHARDS; shard++) this.#untilServed(machine, shard).then(() => served++);
    }
    await this.#until(() => served === machines.length * SHARDS, SERVE_MS_MAX, "every shard serves");
    this.#isOver = true;
  }

  /** Advances the clock until `condition` holds. Some turns run several events. */
  async #until(condition: () => boolean, limitMs: number, what: string): Promise<void> {
    const deadlineMs = this.#clock.nowMs() + limitMs;
    while (!condition()) {
      const failures = this.#machines.flatMap((machine) => machine.failures);
      if (failures.length > 0) throw new Error(failures.join("\n"));
      if (this.#clock.nowMs() > deadlineMs)
        throw new Error(`timed out after ${limitMs} ms waiting until ${what}`);
      await this.#clock.step();
      if (this.#random.below(3) === 0) this.#clock.advance(this.#random.float() * 2);
    }
  }

  async #write(): Promise<void> {
    const random = this.#random;
    while (!this.#isOver) {
      const members = this.#changes.machines;
      const key = utf8(`key${random.below(KEYS)}`);
      const put = { kind: "put", stamp: NO_SESSION, key, condition: "always" } as const;
      const machine = members[random.below(members.length)]!;
      await machine.execute({ ...put, value: new Uint8Array(random.below(100)) }, "forward");
      await this.#sleep(5 + random.float() * 40);
    }
  }

  async #untilServed(machine: SimulatedMachine, shard: number): Promise<void> {
    for (;;) {
      const answer = await machine.execute({ kind: "openSession", shard: shardId(shard) }, "forward");
      if (typeof answer !== "string" && answer.kind === "integer") return;
      await this.#sleep(20);
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.timer(delayMs, resolve));
  }
}
