/**
 * Once all clients are done and the groups are quiescent, the leader of one group is cut off from all others.
 * Then the others get a request, and the old leader gets none: only its broken connections can tell it about
 * the partition. It must give up its leadership within the time that it takes to detect them, plus an
 * election timeout. After that it must report the age of its data.
 *
 * This comes last, since no group stays quiescent for long enough while clients are active.
 */
import { type GroupId, groupId, type ShardId, shardId, shardOfGroup } from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../src/net/limits.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { shardOf } from "../clients/keys.ts";
import { RUN_TIMINGS } from "../runs/run-timings.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork } from "../world/network.ts";

export interface QuiescedLeaderOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Pick<MemoryNetwork, "setLinks">;
  /** The members whose disks are intact. */
  readonly machines: readonly SimulatedMachine[];
  /** All machines, those with a damaged or lost disk included. */
  readonly allMachines: readonly SimulatedMachine[];
  readonly shards: number;
  /** Resolves when `machine` has committed a request in the shard. */
  readonly serve: (machine: SimulatedMachine, shard: number) => Promise<void>;
  readonly trace: (event: string) => void;
  readonly fail: (problem: string) => void;
}

/** Clocks may run faster or slower by this factor. */
const DRIFT = 0.1;
/** All groups are quiescent after this time without a request. */
const ASLEEP_MS = (1.5 * RUN_TIMINGS.quiesceTicks * RUN_TIMINGS.tickMs) / (1 - DRIFT);
/** By then a node that is cut off has closed its connections, and an election timeout has passed since. */
const KNOWS_MS =
  (DEFAULT_SERVER_LIMITS.peerSilentMsMax +
    2 * DEFAULT_SERVER_LIMITS.sweepMs +
    (RUN_TIMINGS.electionTicks + 2) * RUN_TIMINGS.tickMs) /
  (1 - DRIFT);

export class QuiescedLeader {
  readonly #options: QuiescedLeaderOptions;
  #isDone = false;

  constructor(options: QuiescedLeaderOptions) {
    this.#options = options;
  }

  /** Whether the test is over and all machines are connected again. */
  get isDone(): boolean {
    return this.#isDone;
  }

  /** May run once, while nothing else is going on. */
  async run(): Promise<void> {
    const { random, shards, machines } = this.#options;
    // A leader excuses the silence of a follower that has announced a pause.
    const isPausing = () => machines.some(({ components }) => components?.host.time.pauses.isPausing);
    do await this.#sleep(ASLEEP_MS);
    while (isPausing());
    const first = random.below(shards);
    for (let number = 0; number < shards; number++) {
      const shard = shardId((first + number) % shards);
      const leader = this.#leaderOf(shard);
      if (leader === undefined) continue;
      await this.#cutOff(leader, shard);
      break;
    }
    this.#isDone = true;
  }

  async #cutOff(leader: SimulatedMachine, shard: ShardId): Promise<void> {
    const { clock, random, network, machines, allMachines, serve, trace } = this.#options;
    const state = random.below(3) === 0 ? "refused" : "stalled";
    const others = machines.filter((machine) => machine !== leader);
    const sinceMs = clock.nowMs();
    trace(`${leader.name}, which leads shard ${shard}, is cut off while quiescent: ${state}`);
    network.setLinks(leader.name, allMachines, state);
    const voters = leader.describe(shard, 0)!.voters as readonly string[];
    const able = others.filter(({ name }) => voters.includes(name));
    await serve(able[random.below(able.length)]!, shard);
    await this.#sleep(Math.max(0, sinceMs + KNOWS_MS - clock.nowMs()));
    for (let number = 0; number <= this.#options.shards; number++) this.#check(leader, groupId(number));
    await this.#checkAge(leader, shard, sinceMs);
    network.setLinks(leader.name, allMachines, "open");
  }

  #check(machine: SimulatedMachine, group: GroupId): void {
    const log = this.#logOf(machine, group);
    if (log?.role !== "leader" || (log.voters.length === 1 && log.outgoing.length === 0)) return;
    const what = group === 0 ? "the system group" : `shard ${shardOfGroup(group)}`;
    this.#options.fail(
      `${machine.name} still leads ${what} in term ${log.term} after ${KNOWS_MS.toFixed(0)} ms without a connection`,
    );
  }

  /**
   * The others have committed something since the partition began, so the node's data must be at least as old
   * as that.
   */
  async #checkAge(machine: SimulatedMachine, shard: ShardId, sinceMs: number): Promise<void> {
    const { clock, shards, fail } = this.#options;
    let number = 0;
    while (shardOf(`key${number}`, shards) !== shard) number++;
    const key = utf8(`key${number}`);
    const answer = await machine.execute({ kind: "get", key, consistency: "stale" }, "redirect");
    const least = (clock.nowMs() - sinceMs) * (1 - DRIFT) - 1;
    if (typeof answer === "string" || answer.kind !== "value") {
      fail(`${machine.name} did not answer a stale read: ${JSON.stringify(answer)}`);
    } else if (answer.ageMs < least) {
      fail(
        `${machine.name} reports an age of ${answer.ageMs} ms for its data, and was cut off for ${least} ms`,
      );
    }
  }

  /** The leader of a shard, if all voters are up and a majority remains without it. */
  #leaderOf(shard: ShardId): SimulatedMachine | undefined {
    const { machines } = this.#options;
    const terms = machines.map((machine) => machine.describe(shard, 0)?.term ?? 0);
    return machines.find((machine) => {
      const log = machine.describe(shard, 0);
      if (log?.role !== "leader" || log.term < Math.max(...terms) || log.outgoing.length > 0) return false;
      const isThere = (voter: string) => machines.find(({ name }) => name === voter)?.isRunning === true;
      return log.voters.length > 2 && log.voters.every(isThere);
    });
  }

  #logOf(machine: SimulatedMachine, group: GroupId): GroupLogStatus | undefined {
    return machine.describe(group === 0 ? undefined : shardOfGroup(group), 0);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}
