/**
 * More than half of the nodes lose their disks for good, at a moment when the others may lag. An operator
 * recovers the cluster from the nodes that are left, which may crash at any disk operation meanwhile; the
 * operator tries again. In the end the lost nodes come back after all, with their old disks.
 *
 * No acknowledged write may be lost that a surviving replica had, and a node that comes back may neither vote
 * nor serve. The checks of the other scenarios do not apply: they take it for granted that a majority keeps
 * its disks.
 */
import { groupId, nodeId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { type ClusterStatus, NO_SESSION } from "../../../protocol/messages.ts";
import { recover } from "../../../src/cli/commands/recover.ts";
import { planRecovery } from "../../../src/cli/recovery-plan.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { shardOf } from "../clients/keys.ts";
import type { SimulationOptions } from "../runs/options.ts";
import { runScript } from "../runs/scripted-run.ts";
import { Trace } from "../runs/trace.ts";
import type { RunResult } from "../simulation.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

/** An acknowledged write, and the last entry in the leader's log when it was acknowledged. */
interface Written {
  readonly key: string;
  readonly shard: ShardId;
  /** The first shard of the group. */
  readonly first: number;
  readonly index: number;
  readonly term: number;
}

const WRITERS = 3;
const WRITES_MS = 800;
const SPLIT_MS = 50;
const LAG_MS_MAX = 400;
/** How far apart the disks are lost. */
const LOSS_MS_MAX = 40;
/** A survivor crashes within this many disk operations. */
const OPERATIONS_MAX = 40;
const CRASHES_MAX = 3;
const ENTRIES_MAX = 1000;

export async function loseMajority(
  options: SimulationOptions,
  show?: (line: string) => void,
): Promise<RunResult> {
  return new LostMajority(options, show).run();
}

class LostMajority {
  readonly #seed: number;
  readonly #random: Random;
  readonly #clock = new VirtualClock();
  readonly #trace: Trace;
  readonly #network: MemoryNetwork;
  readonly #shards: number;
  readonly #splits: boolean;
  readonly #machines: readonly SimulatedMachine[];
  readonly #written: Written[] = [];
  #areWriting = true;
  #crashes = 0;

  constructor({ seed, nodes }: SimulationOptions, show: ((line: string) => void) | undefined) {
    this.#seed = seed;
    const random = seededRandom(Bun.hash.xxHash32(`${seed} lost majority`));
    this.#random = random;
    this.#trace = new Trace(() => this.#clock.nowMs(), show);
    this.#network = new MemoryNetwork(this.#clock, random, (_from, _to, bytes) =>
      this.#trace.mix(bytes.length),
    );
    this.#shards = 1 << random.below(3);
    this.#splits = this.#shards > 1 && random.below(4) > 0;
    // With five replicas, two survivors may have logs of different lengths.
    const count = nodes || [3, 4, 5, 5, 5][random.below(5)]!;
    const replicas = random.below(3) === 0 ? 3 : 5;
    const names = Array.from({ length: Math.max(3, count) }, (_, i) => `n${i + 1}`);
    const members = names.map((name) => memberAt(nodeId(name), name, 7001));
    this.#machines = members.map(
      (member) =>
        new SimulatedMachine({
          network: this.#network,
          member,
          members,
          joins: false,
          shards: this.#shards,
          groups: this.#splits ? 1 : undefined,
          replicas,
          sizes: { engine: { memtableBytes: 1024 << random.below(6) }, logBytesMax: 4096 << random.below(8) },
          stopsWhenRemoved: true,
          random,
          trace: (event) => this.#trace.add(event),
        }),
    );
  }

  async run(): Promise<RunResult> {
    const world = { seed: this.#seed, clock: this.#clock, trace: this.#trace, machines: this.#machines };
    const overdue = () => "the cluster was not recovered in time";
    const result = await runScript({ ...world, overdue }, this.#script());
    return { ...result, faults: { diskloss: 1, crash: this.#crashes }, operations: this.#written.length };
  }

  async #script(): Promise<void> {
    const random = this.#random;
    for (const machine of this.#machines) machine.boot();
    await this.#until(async () => (await this.#status(this.#machines[0]!))?.available === 1);
    const writers = Array.from({ length: WRITERS }, (_, number) => this.#write(number));
    if (this.#splits && random.below(3) === 0) await this.#requestSplit();
    await this.#sleep(WRITES_MS * random.float());
    if (this.#splits) await this.#requestSplit();

    const count = this.#machines.length;
    const order = this.#machines.map((machine) => ({ machine, place: random.float() }));
    const shuffled = order.sort((a, b) => a.place - b.place).map(({ machine }) => machine);
    const lost = shuffled.slice(0, (count >> 1) + 1 + random.below(count - (count >> 1) - 1));
    const survivors = shuffled.slice(lost.length);
    await this.#lose(lost, survivors);
    this.#areWriting = false;
    await Promise.all(writers);

    await this.#until(() => survivors.every((machine) => machine.status() !== undefined));
    const kept = this.#written.filter((write) => survivors.some((machine) => this.#has(machine, write)));
    this.#trace.add(
      `${kept.length} of ${this.#written.length} writes are left on ${survivors.map(({ name }) => name)}`,
    );
    await this.#recover(survivors);
    // While no survivor runs, the lost nodes could only meet each other.
    for (const machine of survivors) machine.endAtOperation(Number.POSITIVE_INFINITY, "killed");
    await this.#expect(kept, survivors);

    // They still have their disks, and a majority of the old members.
    for (const machine of lost) {
      machine.remove();
      machine.boot();
    }
    const late = Array.from({ length: 20 }, (_, number) =>
      this.#put(`late${number}`, lost[number % lost.length]!),
    );
    await this.#until(() => lost.every(({ isRunning }) => !isRunning));
    const accepted = (await Promise.all(late)).filter((write) => write !== undefined);
    await this.#expect([...kept, ...accepted], survivors);
  }

  /** Resolves at any step of the split. */
  async #requestSplit(): Promise<void> {
    const at = shardId(1 + this.#random.below(this.#shards - 1));
    const leader = this.#machines.find((machine) => machine.describe(undefined, 0)?.role === "leader");
    void leader?.execute({ kind: "splitGroup", at, isForced: false, forwarded: false }, "redirect");
    await this.#sleep(SPLIT_MS * this.#random.float());
  }

  /** Writes new keys, one after the other. */
  async #write(writer: number): Promise<void> {
    for (let number = 0; this.#areWriting; number++) {
      const running = this.#machines.filter(({ isRunning }) => isRunning);
      const written = await this.#put(
        `writer${writer}-${number}`,
        running[this.#random.below(running.length)]!,
      );
      if (written !== undefined) this.#written.push(written);
      await this.#sleep(1);
    }
  }

  async #put(key: string, machine: SimulatedMachine): Promise<Written | undefined> {
    const request = {
      kind: "put",
      stamp: NO_SESSION,
      key: utf8(key),
      value: utf8(key),
      condition: "always",
    } as const;
    const answer = await machine.execute(request, "forward");
    if (typeof answer === "string" || answer.kind !== "boolean") return undefined;
    const shard = shardId(shardOf(key, this.#shards));
    const logs = this.#machines.flatMap((one) => one.describe(shard, 1) ?? []);
    const leader = logs.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
    const last = leader?.entries.at(-1);
    // Without a leader it is not known which entry has the write.
    return last === undefined
      ? undefined
      : { key, shard, first: leader!.group?.first ?? shard, index: last.index, term: last.term };
  }

  async #lose(lost: readonly SimulatedMachine[], survivors: readonly SimulatedMachine[]): Promise<void> {
    const random = this.#random;
    // The survivors lag, each in its own way.
    for (const machine of survivors) {
      if (random.below(3) === 0) continue;
      const others = this.#machines.filter((other) => other !== machine);
      this.#network.setLinks(machine.name, others, "stalled");
      await this.#sleep(random.float() * LAG_MS_MAX);
      if (random.below(2) === 0) this.#network.setLinks(machine.name, others, "open");
    }
    for (const machine of lost) {
      machine.end(random.below(2) === 0 ? "killed" : "powerLost");
      await this.#sleep(random.float() * LOSS_MS_MAX);
    }
    for (const machine of survivors) {
      const others = this.#machines.filter((other) => other !== machine);
      this.#network.setLinks(machine.name, others, "open");
      if (random.below(2) === 0) machine.end(random.below(2) === 0 ? "killed" : "powerLost");
      machine.boot();
    }
  }

  /** Whether the machine's replica has the last entry that the leader had when it acknowledged the write. */
  #has(machine: SimulatedMachine, { shard, first, index, term }: Written): boolean {
    const log = machine.describe(shard, ENTRIES_MAX);
    if (log === undefined || log.voters.length === 0) return false;
    // The entries of a parent after a split have the same indexes and term as those of the child.
    if ((log.group?.first ?? shard) < first) return false;
    return (
      index < log.firstIndex || log.entries.some((entry) => entry.index === index && entry.term === term)
    );
  }

  /** Does what an operator does, until every shard is served. */
  async #recover(survivors: readonly SimulatedMachine[]): Promise<void> {
    const random = this.#random;
    for (;;) {
      for (const machine of survivors) machine.boot();
      await this.#sleep(100);
      const status = await this.#status(survivors[random.below(survivors.length)]!);
      if (status === undefined || survivors.some((machine) => machine.status() === undefined)) continue;
      const plan = planRecovery(status, []);
      if (typeof plan === "string") {
        const isServed = status.shards.length > 0 && status.shards.every(({ leader }) => leader !== null);
        if (plan.includes("nothing to recover") && isServed) return;
        continue;
      }
      const sources = plan.groups.map(({ shard, from }) => `${shard} from ${from}`);
      this.#trace.add(`recovers ${sources}, and nothing of ${plan.gone}`);
      if (this.#crashes < CRASHES_MAX && random.below(2) === 0) {
        this.#crashes++;
        const how = random.below(2) === 0 ? "killed" : "powerLost";
        survivors[random.below(survivors.length)]!.endAtOperation(random.below(OPERATIONS_MAX), how);
      }
      const client = { recover: this.#ask };
      await recover(client, plan).catch((error: Error) =>
        this.#trace.add(`is interrupted: ${error.message}`),
      );
    }
  }

  readonly #ask = async (
    address: string,
    lost: readonly string[],
    groups: readonly number[],
  ): Promise<boolean> => {
    const machine = this.#machines.find(({ name }) => address.startsWith(`${name}:`))!;
    const request = { kind: "recover", lost: lost.map(nodeId), groups: groups.map(groupId) } as const;
    const answer = await machine.execute(request, "redirect");
    if (typeof answer === "string") throw new Error(answer);
    if (answer.kind === "error") throw new Error(answer.message);
    return true;
  };

  /** Every write must be there, on every survivor. */
  async #expect(writes: readonly Written[], survivors: readonly SimulatedMachine[]): Promise<void> {
    for (const [number, { key, shard }] of writes.entries()) {
      const machine = survivors[number % survivors.length]!;
      let found: string | undefined;
      await this.#until(async () => {
        for (const one of survivors) one.boot();
        const answer = await machine.execute(
          { kind: "get", key: utf8(key), consistency: "linearizable" },
          "forward",
        );
        if (typeof answer === "string" || answer.kind !== "value") return false;
        found = answer.value === undefined ? undefined : fromUtf8(answer.value);
        return true;
      });
      if (found !== key)
        throw new Error(`${machine.name} has lost the acknowledged write of ${key} in shard ${shard}`);
    }
  }

  async #status(machine: SimulatedMachine): Promise<ClusterStatus | undefined> {
    const answer = await machine.execute({ kind: "status", scope: "cluster" }, "redirect");
    return typeof answer !== "string" && answer.kind === "clusterStatus" ? answer.status : undefined;
  }

  async #until(condition: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await condition())) await this.#sleep(20);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.timer(delayMs, resolve));
  }
}
