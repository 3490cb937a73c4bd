/**
 * Checks of the replicas that must hold at any time, independent of clients:
 *
 * - A term has one leader (Raft §5.2), which has all entries committed in earlier terms (leader completeness,
 *   §5.4).
 *
 * - If two logs have an entry of the same term at the same index, they are equal up to there (log matching,
 *   §5.3).
 * Terms never decrease along a log.
 *
 * - A committed entry never changes, and all replicas commit the same entry at an index (state machine
 *   safety, §5.4.3).
 * No replica commits more than a leader has, applies more than is committed, or takes back either.
 *
 * - The members are those of the last configuration entry (thesis §4.1). A leader is among them once they are
 *   committed
 * (§4.2.2).
 *
 * The checks run whenever something has happened to a node, and see what `cli log` shows.
 *
 * When a leader commits an entry, the disks of all voters are checked too: no voter without the entry may be
 * able to win an election. That is the purpose of a commit, and it takes more than a majority of disks with
 * the entry (figure 8 of the paper). The entry that starts a joint configuration must be on a majority of the
 * disks of both voter sets, since voters without it count votes by the old set alone (thesis §4.3).
 */
import { type GroupId, groupOfShard, type ShardId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import type { ConfigurationReport, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { majority } from "../../../src/raft/quorum.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { DurableGroup } from "./durable-log.ts";
import { GroupHistory } from "./group-history.ts";
import { MessageChecks } from "./message-checks.ts";
import { SplitChecks } from "./split-checks.ts";
import { checkStoredKeys } from "./stored-keys.ts";

/** The last seen state of a replica. */
interface SeenReplica {
  status: GroupLogStatus;
  /** The entries up to this index are known to be the committed ones. */
  checked: number;
}

/** The last seen state of a node. */
interface SeenNode {
  process: SimulatedProcess | undefined;
  turns: number;
  readonly replicas: Map<Replica, SeenReplica>;
}

/** How much slower than real time a clock may run. */
const DRIFT_MAX = 0.11;
/** A node does not notice that its machine was suspended for less. */
const PAUSE_MS_MAX = 100;

export class StateChecks {
  readonly splits: SplitChecks;
  readonly #machines: readonly SimulatedMachine[];
  readonly #nowMs: () => number;
  readonly #histories: readonly GroupHistory[];
  readonly #nodes: readonly SeenNode[];
  readonly #trace: (event: string) => void;
  readonly #messages: MessageChecks;
  /** By shard and applied index: the digest of a replica's data with exactly these entries applied. */
  readonly #contents = new Map<string, { readonly machine: string; readonly digest: string }>();
  /** The shards and ids of all opened sessions. */
  readonly #sessions = new Set<string>();
  /** The violations found. */
  readonly problems: string[] = [];

  /** `trace` is called for each new leader. */
  constructor(
    machines: readonly SimulatedMachine[],
    shards: number,
    trace: (event: string) => void,
    nowMs: () => number,
  ) {
    this.#machines = machines;
    this.#nowMs = nowMs;
    this.#histories = Array.from(
      { length: shards + 1 },
      (_, group) => new GroupHistory(group === 0 ? "the system group" : `shard ${group - 1}`),
    );
    this.#nodes = machines.map(() => ({ process: undefined, turns: 0, replicas: new Map() }));
    this.#trace = trace;
    this.splits = new SplitChecks({
      machines,
      shards,
      history: (group) => this.#histories[group]!,
      checkContent: (machine, shard) => this.checkContent(machine, shard),
      fail: (problem) => this.problems.push(problem),
    });
    this.#messages = new MessageChecks({
      machines,
      history: (group) => this.#histories[group]!,
      committed: (machine, group) => this.#checkReplica(this.#machines.indexOf(machine), group, false),
      fail: (problem) => this.problems.push(problem),
    });
  }

  /** Called for each Raft message before it is sent. */
  sent(group: GroupId, message: GroupMessage): void {
    this.#messages.sent(group, message);
  }

  /** Called when the node `from` reports the members of a shard to the system group. */
  reported(from: string, report: ConfigurationReport): void {
    this.#messages.reported(from, report);
  }

  /** Checks the nodes to which something has happened. Must run between the nodes' turns. */
  checkAll(): void {
    for (const [number, machine] of this.#machines.entries()) {
      const node = this.#seenOf(number);
      const { process } = machine;
      if (process === undefined || process.isPaused || process.isInTurn) continue;
      if (node.turns === process.turns) continue;
      node.turns = process.turns;
      for (const { group } of machine.components?.host.replicas ?? [])
        this.#checkReplica(number, group, true);
    }
  }

  /** Called while `machine` applies the split at `index` of `group`. Its replica has shrunk already. */
  appliesSplit(machine: SimulatedMachine, group: GroupId, index: number): void {
    this.#checkReplica(this.#machines.indexOf(machine), group, false);
    this.splits.applies(machine, group, index);
  }

  /**
   * The history of the latest group that serves a shard. It includes the entries of that group's ancestors.
   */
  #historyOf(shard: ShardId): GroupHistory {
    let group: number = groupOfShard(shard);
    while (group > 1 && this.#histories[group]!.commit === 0 && this.splits.isInnerShard(group - 1)) group--;
    return this.#histories[group]!;
  }

  /** The known commit index of a shard. */
  commitOf(shard: ShardId): number {
    return this.#historyOf(shard).commit;
  }

  /**
   * Called when `machine` has answered a linearizable read without other nodes. `commit` is the shard's
   * commit index when the read was sent: the machine must have applied that much (thesis §6.4).
   */
  answeredRead(machine: SimulatedMachine, shard: ShardId, commit: number): void {
    const applied = machine.describe(shard, 0)?.appliedIndex;
    if (applied === undefined || applied >= commit) return;
    this.problems.push(
      `${machine.name} answered a read of shard ${shard} with ${applied} entries applied, but ${commit} were committed before the read`,
    );
  }

  /**
   * Called when `machine` has just answered a stale read of `shard`, and reported `ageMs` for its data. It
   * must not lack an entry that was committed longer ago. Clocks may drift, and a machine does not notice
   * short suspensions.
   */
  answeredStaleRead(machine: SimulatedMachine, shard: ShardId, ageMs: number): void {
    const applied = machine.describe(shard, 0)?.appliedIndex;
    if (applied === undefined) return;
    const missedAtMs = this.#historyOf(shard).committedAtMs(applied + 1);
    if (missedAtMs === undefined) return;
    const realMs = this.#nowMs() - missedAtMs;
    const unnoticedMs = machine.wasSuspended ? PAUSE_MS_MAX : 0;
    if (ageMs >= realMs * (1 - DRIFT_MAX) - unnoticedMs - 1) return;
    this.problems.push(
      `${machine.name} reports an age of ${ageMs} ms for shard ${shard}, but lacks entry ${applied + 1}, which was committed ${realMs} ms ago`,
    );
  }

  /** Called when a session was opened. Its id must be unique in its shard. */
  openedSession(shard: number, number: number): void {
    const name = `${shard} ${number}`;
    if (this.#sessions.has(name)) this.problems.push(`two sessions of shard ${shard} have the id ${number}`);
    this.#sessions.add(name);
  }

  /**
   * Compares a node's data of a shard with that of other replicas at the same index. Returns its digest, if
   * it can be read now.
   */
  checkContent(machine: SimulatedMachine, shard: ShardId): string | undefined {
    const found = machine.digest(shard);
    if (found !== undefined && found.appliedIndex > 0)
      this.#sawContent(machine.name, shard, found.appliedIndex, found.digest);
    return found?.digest;
  }

  /**
   * Checks the pages and the expiry index of a node's replica. Returns whether it has keys that the leader
   * has yet to delete.
   */
  checkKeys(machine: SimulatedMachine, shard: ShardId): boolean {
    if (!machine.hasIntactData || machine.describe(shard, 0) === undefined) return false;
    const stored = checkStoredKeys(machine.components!, shard);
    if (stored?.problem !== undefined)
      this.problems.push(`${machine.name}: shard ${shard}, ${stored.problem}`);
    return stored?.hasOverdueKeys === true;
  }

  #sawContent(machine: string, shard: number, appliedIndex: number, digest: string): void {
    const key = `${shard} ${appliedIndex}`;
    const known = this.#contents.get(key);
    if (known === undefined) this.#contents.set(key, { machine, digest });
    else if (known.digest !== digest) {
      this.problems.push(
        `the data of shard ${shard} differ between ${machine} and ${known.machine} after ${appliedIndex} applied entries:\n${digest}\n${known.digest}`,
      );
    }
  }

  /** The last seen state of a node since its process started. */
  #seenOf(number: number): SeenNode {
    const node = this.#nodes[number]!;
    const { process } = this.#machines[number]!;
    if (node.process !== process) {
      node.process = process;
      node.turns = 0;
      node.replicas.clear();
    }
    return node;
  }

  #checkReplica(number: number, group: GroupId, isSettled: boolean): void {
    const machine = this.#machines[number]!;
    const replica = machine.components?.host.group(group);
    if (replica === undefined) return;
    const { replicas } = this.#seenOf(number);
    const before = replicas.get(replica);
    let log = machine.describeGroup(group, 0)!;
    if (isSettled && group !== SYSTEM_GROUP) this.splits.check(machine, replica, log);
    if (before !== undefined && isSame(before.status, log)) return;
    // A single voter leads before its vote for itself is durable. A crash would undo what it does until then.
    const { voters, outgoing, role, term } = log;
    const isAlone = role === "leader" && voters.length === 1 && outgoing.length === 0;
    if (isAlone && machine.durableLog.group(group).term < term) return;
    const history = this.#histories[group]!;
    // The log of a new group with several shards begins after entry 1 of term 1.
    if (history.commit === 0 && group !== SYSTEM_GROUP && widthOf(replica.shards) > 1)
      history.commits(1, 1, this.#nowMs());
    const seen = { status: log, checked: before?.checked ?? log.firstIndex - 1 };
    const known = Math.min(seen.checked, history.commit);
    const entries = log.lastIndex - Math.max(known, log.firstIndex) + 1;
    if (entries > 0) log = machine.describeGroup(group, entries)!;
    replicas.set(replica, seen);
    const fail = (problem: string) => this.problems.push(`${machine.name}: ${history.name}: ${problem}`);
    // A node's promises also bind the replica that follows a deleted one.
    const promised = before === undefined && !machine.hasBadDisk ? machine.durableLog.group(group).term : 0;
    if (log.term < promised) fail(`starts in term ${log.term}, but its disk has term ${promised}`);
    this.#checkStatus(before?.status, log, fail);
    // A stopping node no longer writes what its core decides.
    if (!machine.isStopping) this.#checkEntries(history, log, isSettled, fail);
    if (log.role === "leader") this.#checkLeader(machine, history, log, fail);
    // The leader may have committed it since its last check.
    if (isSettled && log.commitIndex > history.commit && log.role !== "leader") {
      for (let other = 0; other < this.#machines.length; other++)
        if (other !== number) this.#checkReplica(other, group, true);
    }
    if (log.commitIndex > history.commit) this.#commits(machine, history, before?.status, log, fail);
    for (const { index, term } of log.entries) {
      if (index > log.commitIndex) break;
      seen.checked = Math.max(seen.checked, index);
      const committed = history.committedTerm(index);
      if (committed !== term)
        fail(`entry ${index} is of term ${term}, but the committed one is of term ${committed}`);
    }
  }

  /** Checks a replica's status on its own, and against its earlier status. */
  #checkStatus(
    before: GroupLogStatus | undefined,
    log: GroupLogStatus,
    fail: (problem: string) => void,
  ): void {
    const { term, commitIndex, appliedIndex, lastIndex } = log;
    if (appliedIndex > commitIndex)
      fail(`the applied index ${appliedIndex} is beyond the commit index ${commitIndex}`);
    if (commitIndex > lastIndex)
      fail(`the commit index ${commitIndex} is beyond the end of the log at ${lastIndex}`);
    if (before === undefined) return;
    if (term < before.term) fail(`the term goes back from ${before.term} to ${term}`);
    if (commitIndex < before.commitIndex)
      fail(`the commit index goes back from ${before.commitIndex} to ${commitIndex}`);
    // A snapshot takes a replica without data back to its index.
    if (appliedIndex < before.appliedIndex && !before.lacksData)
      fail(`the applied index goes back from ${before.appliedIndex} to ${appliedIndex}`);
  }

  #checkEntries(
    history: GroupHistory,
    log: GroupLogStatus,
    isSettled: boolean,
    fail: (problem: string) => void,
  ): void {
    const { entries, lastIndex, membersIndex, voters, outgoing, learners } = log;
    let before: number | undefined;
    for (const { index, term, kind, bytes } of entries) {
      if (before !== undefined && term < before)
        fail(`entry ${index} of term ${term} follows an entry of term ${before}`);
      const fault = history.entryProblem(index, term, `${kind}, ${bytes} bytes`, before);
      if (fault !== undefined) fail(fault);
      before = term;
      if (kind === "config" && index > membersIndex)
        fail(`entry ${index} changes the members, but the configuration is that of entry ${membersIndex}`);
      if (index !== membersIndex) continue;
      if (kind !== "config")
        fail(`the configuration is that of entry ${index}, but the entry's kind is ${kind}`);
      const members = `${voters.join()} ${outgoing.join()} ${learners.join()}`;
      const other = history.membersProblem(index, term, members);
      if (other !== undefined) fail(other);
      if (outgoing.length > 0) history.joint.set(`${index} ${term}`, [voters, outgoing]);
    }
    if (membersIndex > lastIndex)
      fail(`the configuration is that of entry ${membersIndex}, but the log ends at ${lastIndex}`);
    const end = entries.at(-1)?.index;
    // During a turn the core may be ahead of the log.
    if (isSettled && end !== undefined && end !== lastIndex)
      fail(`the log ends at ${end}, but the Raft core has last index ${lastIndex}`);
  }

  #checkLeader(
    machine: SimulatedMachine,
    history: GroupHistory,
    log: GroupLogStatus,
    fail: (problem: string) => void,
  ): void {
    const { term, membersIndex, commitIndex, voters, outgoing, lastIndex, entries } = log;
    const isVoter = [...voters, ...outgoing].some((node) => node === machine.name);
    if (!isVoter && membersIndex <= commitIndex)
      fail(`leads in term ${term}, but is no voter in the committed configuration`);
    const known = history.leaders.get(term);
    if (known === machine.name) return;
    if (known !== undefined) fail(`leads in term ${term}, but ${known} was the leader of that term`);
    history.leaders.set(term, machine.name);
    this.#trace(`${machine.name} leads ${history.name} in term ${term}`);
    const needed = history.commitBefore(term);
    if (lastIndex < needed)
      fail(`leads in term ${term} with ${lastIndex} entries, but ${needed} were committed before`);
    for (const { index, term: entryTerm } of entries) {
      if (index > needed) break;
      const committed = history.committedTerm(index);
      if (committed !== entryTerm)
        fail(
          `leads in term ${term} with an entry ${index} of term ${entryTerm}, but the committed one is of term ${committed}`,
        );
    }
  }

  /** Called when a replica has a higher commit index than was known. */
  #commits(
    machine: SimulatedMachine,
    history: GroupHistory,
    before: GroupLogStatus | undefined,
    log: GroupLogStatus,
    fail: (problem: string) => void,
  ): void {
    const { commitIndex, term } = log;
    const leads =
      log.role === "leader" || before?.role === "leader" || history.leaders.get(term) === machine.name;
    if (!leads) fail(`has commit index ${commitIndex}, but no leader has more than ${history.commit}`);
    for (const entry of log.entries) {
      if (entry.index !== history.commit + 1 || entry.index > commitIndex) continue;
      history.commits(entry.term, term, this.#nowMs());
      const sets = history.joint.get(`${entry.index} ${entry.term}`) ?? [];
      for (const set of sets) {
        const lacking = this.#lacking(set, log.shard + 1, entry.index, entry.term);
        if (set.length - lacking.length < majority(set.length))
          fail(
            `commits the joint configuration ${entry.index} of term ${entry.term}, but of the voters ${set} the disks of ${lacking} lack it`,
          );
      }
    }
    const committedTerm = history.committedTerm(commitIndex);
    if (committedTerm === undefined || !leads) return;
    // A change of members may have started since the commit. Then the earlier configuration counted.
    const usurpers = [log, ...(before === undefined ? [] : [before])].map((members) =>
      this.#usurper(members, log.shard + 1, commitIndex, committedTerm),
    );
    if (usurpers.every((usurper) => usurper !== undefined))
      fail(
        `commits entry ${commitIndex} of term ${committedTerm} in term ${term}, but ${usurpers[0]} could be elected without it`,
      );
  }

  /** The nodes of `set` with intact disks that lack an entry. */
  #lacking(set: readonly string[], group: number, index: number, term: number): readonly string[] {
    return this.#machines
      .filter(({ hasBadDisk, name }) => !hasBadDisk && set.includes(name))
      .filter((machine) => {
        const log = machine.durableLog.group(group);
        return log.compacted < index && log.termOf(index) !== term;
      })
      .map(({ name }) => name);
  }

  /** A voter that lacks an entry on its disk and could still win an election, by the logs on all disks. */
  #usurper(
    { voters, outgoing }: GroupLogStatus,
    group: number,
    index: number,
    term: number,
  ): string | undefined {
    const sets: readonly (readonly string[])[] = outgoing.length > 0 ? [voters, outgoing] : [voters];
    const logs = this.#machines
      .filter(({ hasBadDisk }) => !hasBadDisk)
      .map((machine) => ({ name: machine.name, log: machine.durableLog.group(group) }));
    for (const { name, log } of logs) {
      if (!sets.some((set) => set.includes(name))) continue;
      if (log.compacted >= index || log.termOf(index) === term) continue;
      const own = log.lastTerm ?? 0;
      const reaches = (lastTerm: number, lastIndex: number) =>
        own > lastTerm || (own === lastTerm && log.lastIndex >= lastIndex);
      // The entries that an earlier replica had on this disk still bind the node.
      const isBelow = ({ floor }: DurableGroup) => !reaches(floor.term, floor.index);
      if (isBelow(log)) continue;
      const friends = logs.filter(
        (other) => reaches(other.log.lastTerm ?? 0, other.log.lastIndex) && !isBelow(other.log),
      );
      const wins = (set: readonly string[]) =>
        friends.filter((friend) => set.includes(friend.name)).length >= majority(set.length);
      if (sets.every(wins)) return name;
    }
    return undefined;
  }
}

/** Whether two states of a replica are equal in everything that the checks look at. */
function isSame(one: GroupLogStatus, other: GroupLogStatus): boolean {
  return (
    one.term === other.term &&
    one.role === other.role &&
    one.lastIndex === other.lastIndex &&
    one.commitIndex === other.commitIndex &&
    one.appliedIndex === other.appliedIndex &&
    one.lacksData === other.lacksData &&
    one.membersIndex === other.membersIndex
  );
}
