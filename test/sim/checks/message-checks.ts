/**
 * Compares the messages of a node with its disk and with earlier messages. A vote must be durable before it
 * is sent, and a node has one vote per term (Raft §5.2, and figure 2: "updated on stable storage before
 * responding"). An acknowledged entry must be durable, and equal to the leader's entry at that index (§5.3).
 * A node reports the members of a group only after they are committed, because a node that is no longer a
 * member may delete its data.
 */
import { type GroupId, groupOfShard, shardId } from "../../../protocol/ids.ts";
import type {
  AppendReply,
  AppendRequest,
  ConfigurationReport,
  GroupMessage,
  Heartbeat,
  VoteReply,
  VoteRequest,
} from "../../../protocol/peer/peer-messages.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { GroupHistory } from "./group-history.ts";

export interface MessageChecksOptions {
  readonly machines: readonly SimulatedMachine[];
  readonly history: (group: GroupId) => GroupHistory;
  /** Called when `machine` reveals a commit index that is higher than the known one. */
  readonly committed: (machine: SimulatedMachine, group: GroupId) => void;
  readonly fail: (problem: string) => void;
}

export class MessageChecks {
  readonly #options: MessageChecksOptions;

  constructor(options: MessageChecksOptions) {
    this.#options = options;
  }

  /** Called for each Raft message before it is sent. */
  sent(group: GroupId, message: GroupMessage): void {
    const machine = this.#options.machines.find(({ name }) => name === message.from);
    if (machine === undefined) return;
    switch (message.kind) {
      case "vote":
        if (!message.preVote) this.#vote(machine, group, message, message.from);
        break;
      case "voteReply":
        if (!message.preVote && message.granted) this.#vote(machine, group, message, message.to);
        break;
      case "appendReply":
        if (message.accepted) this.#acknowledgement(machine, group, message);
        break;
      case "append":
        this.#append(machine, group, message);
        this.#commit(machine, group, message);
        break;
      case "heartbeat":
        this.#commit(machine, group, message);
        break;
      default:
        break;
    }
  }

  /** Called when the node `from` reports the members of a group. */
  reported(from: string, { shard, term, index }: ConfigurationReport): void {
    const { machines, history, committed, fail } = this.#options;
    const group = groupOfShard(shardId(shard));
    const known = history(group);
    const machine = machines.find(({ name }) => name === from);
    if (index > known.commit && machine !== undefined) committed(machine, group);
    if (index > known.commit)
      fail(
        `${from} reports the members of ${known.name} of entry ${index} in term ${term}, but the commit index is ${known.commit}`,
      );
  }

  #vote(
    machine: SimulatedMachine,
    group: GroupId,
    { from, term }: VoteRequest | VoteReply,
    candidate: string,
  ): void {
    const { history, fail } = this.#options;
    const { votes, name } = history(group);
    const key = `${term} ${from}`;
    const known = votes.get(key) ?? candidate;
    votes.set(key, known);
    if (known !== candidate)
      fail(`${from} votes for ${candidate} in term ${term} of ${name}; it voted for ${known}`);
    // A damaged or lost disk does not have what was written to it.
    if (machine.hasBadDisk) return;
    const disk = machine.durableLog.group(group);
    if (disk.term > term || (disk.term === term && disk.votedFor === candidate)) return;
    fail(
      `${from} votes for ${candidate} in term ${term} of ${name}, but its disk has a vote for ${disk.votedFor} in term ${disk.term}`,
    );
  }

  #acknowledgement(machine: SimulatedMachine, group: GroupId, { from, term, index }: AppendReply): void {
    if (machine.hasBadDisk) return;
    const { history, fail } = this.#options;
    const known = history(group);
    const disk = machine.durableLog.group(group);
    const what = `${from} acknowledges entry ${index} of ${known.name} in term ${term}`;
    if (disk.term < term) fail(`${what}, but its disk is in term ${disk.term}`);
    // A later leader has overwritten the entry since, so it was not committed.
    if (disk.term > term) return;
    if (disk.lastIndex < index) fail(`${what}, but the log on its disk ends at ${disk.lastIndex}`);
    // The reply to an empty probe at the start of the log acknowledges no entry.
    if (index === 0) return;
    const own = disk.termOf(index);
    const leaders =
      known.sentTerm(term, index) ?? (index <= known.commit ? known.committedTerm(index) : undefined);
    if (own === undefined || own === leaders) return;
    fail(
      `${what}, but its entry is of term ${own} and the leader's is of ${leaders === undefined ? "none" : `term ${leaders}`}`,
    );
  }

  #append(machine: SimulatedMachine, group: GroupId, message: AppendRequest): void {
    const { history, fail } = this.#options;
    const known = history(group);
    const { term, prevIndex, prevTerm, entries } = message;
    if (prevIndex > 0) known.noteSent(term, prevIndex, prevTerm);
    let before = prevTerm as number;
    for (const entry of entries) {
      known.noteSent(term, entry.index, entry.term);
      const fault = known.entryProblem(
        entry.index,
        entry.term,
        `${entry.kind}, ${entry.data.length} bytes`,
        before,
      );
      if (fault !== undefined) fail(`${machine.name} sends: ${known.name}: ${fault}`);
      before = entry.term;
    }
  }

  /** The leader may be gone before the next check of its state. */
  #commit(machine: SimulatedMachine, group: GroupId, { commit }: AppendRequest | Heartbeat): void {
    if (commit > this.#options.history(group).commit) this.#options.committed(machine, group);
  }
}
