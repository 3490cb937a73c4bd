/**
 * Checks progress while faults last. A group has a _healthy majority_ if a majority of its voters can write
 * and reach each other. Such a group must commit within ten election timeouts, and its terms must stop
 * rising. Once the clients have stopped, every pause must end.
 *
 * Two kinds of time do not count: the time in which the group's leader is blocked by a step, and the rest of
 * the excuse of a node that fell silent during a pause, because no other node can tell that from a long step.
 */
import { type GroupId, nodeId, SYSTEM_GROUP, shardOfGroup } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { unscannedKey } from "../clients/heavy-load.ts";
import type { LastingFaults } from "../faults/lasting-faults.ts";
import { RUN_TIMING_OPTIONS, RUN_TIMINGS } from "../runs/run-timings.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork } from "../world/network.ts";

export interface ProgressChecksOptions {
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly machines: () => readonly SimulatedMachine[];
  readonly shards: number;
  readonly faults: Pick<LastingFaults, "spares" | "connects">;
  readonly fail: (problem: string) => void;
}

/** The interval at which `checkGroups` and `checkPauses` must be called. */
export const CHECK_MS = 250;
const COMMIT_MS_MAX = 10 * RUN_TIMING_OPTIONS.electionTimeoutMs;
/**
 * A replica takes no entries while it receives a snapshot, or its engine flushes one. On a slow machine, each
 * has taken 4.5 s. It does not count as healthy for this much of that time, and its group then has
 * `COMMIT_MS_MAX` more.
 */
const INSTALL_MS_MAX = 5000;
/**
 * Leadership may still move this often once a group has settled: a disk may fill up late, a replica may be
 * replaced, and the balancer may find a better leader after each.
 */
const LATE_TERMS_MAX = 3;
/**
 * A node sends a refused large request again until that times out, and a pause outlasts its work by a second.
 * The rest allows for a sync on a slow disk.
 */
export const PAUSE_MS_MAX = RUN_TIMINGS.forwardWaitMs + 3000;
/** A voter is not healthy while its current step lasts for this much longer. */
const BLOCKED_MS = RUN_TIMING_OPTIONS.electionTimeoutMs / 2;

interface Held {
  readonly machine: SimulatedMachine;
  readonly replica: Replica;
}

/** The times of a group since it has had its healthy majority, or since the last fault. */
interface Watch {
  healthyMs: number;
  /** The part of `healthyMs` since the last commit. */
  stalledMs: number;
  settledTerm: number | undefined;
  /** The system group's applied index on a leader. */
  appliedIndex: number;
}

export class ProgressChecks {
  readonly #options: ProgressChecksOptions;
  readonly #watches = new Map<GroupId, Watch>();
  /** How long each replica has been installing its snapshot, on a healthy machine. */
  #installingMs = new Map<Replica, number>();
  /** The sum of the last and the applied indexes of all replicas, and how long it has been the same. */
  #work = { sum: 0, idleMs: 0 };

  constructor(options: ProgressChecksOptions) {
    this.#options = options;
  }

  /** A new fault gives every group its full time again. */
  restart(): void {
    this.#watches.clear();
    this.#installingMs.clear();
    this.#work.idleMs = 0;
  }

  /** Also sends a write to each group that has a healthy majority. */
  checkGroups(): void {
    const replicas = this.#replicas();
    this.#installingMs = new Map(
      replicas
        .filter((each) => getsSnapshot(each, replicas) && this.#isHealthy(each.machine))
        .map(({ replica }) => [replica, (this.#installingMs.get(replica) ?? 0) + CHECK_MS]),
    );
    for (const [group, held] of Map.groupBy(replicas, ({ replica }) => replica.group)) {
      const majority = this.#healthyMajority(group, held);
      if (majority === undefined) {
        this.#watches.delete(group);
        continue;
      }
      const watch = this.#watches.get(group) ?? {
        healthyMs: 0,
        stalledMs: 0,
        settledTerm: undefined,
        appliedIndex: 0,
      };
      this.#watches.set(group, watch);
      if (group === SYSTEM_GROUP) proposeEmptyEntry(held, watch);
      else this.#write(group, majority, watch);
      if (!this.#isExcused(held)) this.#judge(group, held, majority, watch);
    }
  }

  /** To be called while no client sends requests. Returns whether all pauses have ended. */
  checkPauses(): boolean {
    const { machines, fail } = this.#options;
    const sum = this.#replicas().reduce(
      (total, { replica }) => total + replica.status().lastIndex + replica.appliedIndex,
      0,
    );
    const isWorking = sum !== this.#work.sum || machines().some(isStalled);
    this.#work = { sum, idleMs: isWorking ? 0 : this.#work.idleMs + CHECK_MS };
    const pausing = machines().filter(({ components }) => components?.host.time.pauses.isPausing);
    if (pausing.length > 0 && this.#work.idleMs > PAUSE_MS_MAX)
      fail(`${namesOf(pausing)} still pauses, although no replica has done any work for ${PAUSE_MS_MAX} ms`);
    return pausing.length === 0;
  }

  #judge(group: GroupId, held: readonly Held[], majority: readonly SimulatedMachine[], watch: Watch): void {
    const { fail } = this.#options;
    const term = Math.max(...held.map(({ replica }) => replica.term));
    watch.healthyMs += CHECK_MS;
    watch.stalledMs += CHECK_MS;
    if (watch.healthyMs > COMMIT_MS_MAX) watch.settledTerm ??= term;
    const state = (): string =>
      `although ${namesOf(majority)} are healthy and connected\n${held.map(describe).join("\n")}`;
    if (watch.stalledMs > COMMIT_MS_MAX)
      fail(`group ${group} commits nothing for ${COMMIT_MS_MAX} ms, ${state()}`);
    if (term > (watch.settledTerm ?? term) + LATE_TERMS_MAX)
      fail(`the term of group ${group} keeps rising, from ${watch.settledTerm} to ${term}, ${state()}`);
  }

  /** The write enters at a healthy node, as that of a Redis client would. */
  #write(group: GroupId, majority: readonly SimulatedMachine[], watch: Watch): void {
    const { random, shards } = this.#options;
    const key = utf8(unscannedKey("probe", shardOfGroup(group), shards));
    const put = { kind: "put", stamp: NO_SESSION, key, value: key, condition: "always" } as const;
    void majority[random.below(majority.length)]!.execute(put, "forward").then((answer) => {
      if (typeof answer !== "string" && answer.kind !== "error") watch.stalledMs = 0;
    });
  }

  #replicas(): readonly Held[] {
    return this.#options
      .machines()
      .flatMap((machine) => machine.components?.host.replicas.map((replica) => ({ machine, replica })) ?? []);
  }

  /**
   * While the members change, it is not known which configuration will prevail. So the nodes must be a
   * majority of every voter set that one of them has.
   */
  #healthyMajority(group: GroupId, held: readonly Held[]): readonly SimulatedMachine[] | undefined {
    const { faults } = this.#options;
    const healthy = held.filter(
      ({ machine, replica }) =>
        this.#isHealthy(machine) &&
        (this.#installingMs.get(replica) ?? Number.POSITIVE_INFINITY) > INSTALL_MS_MAX,
    );
    for (let chosen = 2 ** healthy.length - 1; chosen > 0; chosen--) {
      const some = healthy.filter((_, at) => chosen & (1 << at));
      const machines = some.map(({ machine }) => machine);
      const isMajorityOf = (voters: readonly string[]): boolean =>
        2 * machines.filter(({ name }) => voters.includes(name)).length > voters.length;
      const isMajority = some.every(({ replica: { members } }) => {
        return (
          isMajorityOf(members.voters) && (members.outgoing.length === 0 || isMajorityOf(members.outgoing))
        );
      });
      if (isMajority && machines.every((a) => machines.every((b) => faults.connects(group, a, b))))
        return machines;
    }
    return undefined;
  }

  #isHealthy(machine: SimulatedMachine): boolean {
    return this.#options.faults.spares(machine) && canWrite(machine);
  }

  #isExcused(held: readonly Held[]): boolean {
    const { network, machines } = this.#options;
    const awaits = ({ machine, replica }: Held, other: SimulatedMachine): boolean =>
      (replica.leader === other.name || replica.isLeader) &&
      machine.components!.host.time.pauses.excuses(nodeId(other.name)) &&
      (other.components === undefined || network.link(other.name, machine.name) !== "open");
    return held.some(
      (each) =>
        (each.replica.isLeader && isStalled(each.machine)) || machines().some((other) => awaits(each, other)),
    );
  }
}

/**
 * No client request changes the system group without side effects. Like the writes, these entries also keep
 * their group awake: a quiescent follower cannot notice that only the messages of its group are lost.
 */
function proposeEmptyEntry(held: readonly Held[], watch: Watch): void {
  for (const { machine, replica } of held) {
    if (!replica.isLeader) continue;
    if (replica.appliedIndex > watch.appliedIndex) watch.stalledMs = 0;
    watch.appliedIndex = Math.max(watch.appliedIndex, replica.appliedIndex);
    if (watch.stalledMs >= CHECK_MS) machine.process!.run(() => void replica.proposeRaw(undefined));
  }
}

function getsSnapshot({ machine, replica }: Held, all: readonly Held[]): boolean {
  const sendsToIt = ({ replica: other }: Held): boolean =>
    other.group === replica.group &&
    other.status().snapshots?.some(({ node }) => node === machine.name) === true;
  return replica.isInstalling || all.some(sendsToIt);
}

function canWrite(machine: SimulatedMachine): boolean {
  return !machine.hasBadDisk && !isBlocked(machine) && machine.components!.engine.pressure !== "stop";
}

function isBlocked({ process }: SimulatedMachine): boolean {
  return process !== undefined && process.aheadMs > BLOCKED_MS;
}

/** A node's running time, by which it judges its disk, leaves out all but one tick of each step. */
function isStalled({ process }: SimulatedMachine): boolean {
  return process !== undefined && process.aheadMs > RUN_TIMINGS.tickMs;
}

function describe({ machine, replica }: Held): string {
  const { role, term, lastIndex, commitIndex } = replica.status();
  return `${machine.name}: ${role} in term ${term} under ${replica.leader}, ${commitIndex} of ${lastIndex} entries committed, voters ${replica.members.voters}`;
}

function namesOf(machines: readonly SimulatedMachine[]): string {
  return machines.map(({ name }) => name).join();
}
