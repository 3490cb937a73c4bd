import {
  INDEX_ZERO,
  indexPlus,
  type LogIndex,
  logIndex,
  type NodeId,
  nodeId,
  type Term,
  term,
} from "../../../protocol/ids.ts";
import type { Entry, RaftMessage } from "../../../protocol/peer/peer-messages.ts";
import { type Membership, NO_MEMBERS } from "../../../src/raft/configuration.ts";
import type { Output, RaftCore, RaftStatus, Role } from "../../../src/raft/types.ts";

const NOTHING_TO_DO: Output = {
  install: undefined,
  hardState: undefined,
  entries: [],
  messages: [],
  messagesAfterSync: [],
  committed: [],
  reads: [],
  lostReadsUpTo: 0,
  snapshots: [],
};

/** A Raft core whose Outputs the test prepares. It records its inputs. */
export class ScriptedCore implements RaftCore {
  role: Role = "follower";
  term: Term = term(1);
  leader: NodeId | undefined = nodeId("n2");
  /** What the next tick does. */
  onTick: () => void = () => {};
  commitIndex: LogIndex = INDEX_ZERO;
  lastIndex: LogIndex = INDEX_ZERO;
  readonly outputs: Output[] = [];
  readonly stepped: RaftMessage[] = [];
  readonly proposed: Uint8Array[] = [];
  readonly persistedUpTo: [index: number, term: number][] = [];
  membership: Membership = { index: INDEX_ZERO, configuration: NO_MEMBERS };
  readonly hasFormerLog = true;
  readonly memberSince = INDEX_ZERO;
  isSuspended = false;
  ticks = 0;
  #round = 0;

  /** Adds an Output with the given fields; the others are empty. */
  script(parts: Partial<Output>): void {
    this.outputs.push({ ...NOTHING_TO_DO, ...parts });
  }

  /** Becomes the leader. It accepts proposals and does nothing with them. */
  lead(inTerm: number): void {
    this.role = "leader";
    this.term = term(inTerm);
  }

  mayVote(): boolean {
    return true;
  }
  tick(): void {
    this.ticks++;
    this.onTick();
  }
  step(message: RaftMessage): void {
    this.stepped.push(message);
  }
  get acceptsProposals(): boolean {
    return this.role === "leader";
  }
  keepAlive(): RaftMessage[] {
    return [];
  }
  propose(data: Uint8Array): LogIndex | undefined {
    if (this.role !== "leader") return undefined;
    this.proposed.push(data);
    this.lastIndex = indexPlus(this.lastIndex, 1);
    return this.lastIndex;
  }
  readIndex(): number | undefined {
    return this.role === "leader" ? ++this.#round : undefined;
  }
  persisted(index: LogIndex, entryTerm: Term): void {
    this.persistedUpTo.push([index, entryTerm]);
  }
  inheritLeader(): void {}
  campaign(): void {}
  transferLeadership(): void {}
  continueAlone(): void {}
  unreachable(): void {}
  forgetProgress(): void {}
  changeMembers(): "notLeader" {
    return "notLeader";
  }
  hasFreshLease(): boolean {
    return false;
  }
  endLease(): void {}
  readonly quiescent = false;
  quiesce(): boolean {
    return false;
  }
  wake(): void {}
  asked = 0;
  askForCommit(): void {
    this.asked++;
  }
  snapshotReceived(): void {}
  snapshotDone(): void {}
  snapshotFailed(): void {}
  redeliver(): void {}
  get hasOutput(): boolean {
    return this.outputs.length > 0;
  }
  takeOutput(): Output {
    return this.outputs.shift()!;
  }
  status(): RaftStatus {
    const { role, term, leader, lastIndex, commitIndex } = this;
    return { role, term, leader, lastIndex, commitIndex, membership: this.membership, replicas: [] };
  }
}

/** Entries of one term with the given data, beginning at index `first`. */
export function entriesFrom(first: number, inTerm: number, data: readonly Uint8Array[]): Entry[] {
  return data.map((bytes, at) => ({
    index: logIndex(first + at),
    term: term(inTerm),
    kind: "commands",
    data: bytes,
  }));
}
