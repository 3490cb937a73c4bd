/**
 * Checks elections by the messages that nodes send. A candidate has the pre-votes of a majority (thesis
 * §9.6), or the leader told it to campaign (§3.10). A leader has the votes of a majority, of both voter sets
 * in a joint configuration (§4.3). A leader changes the members only after it has committed an entry of its
 * own term (§4.1, with its correction). With leases, a follower that has confirmed a read round helps no
 * other node to be elected while a lease may depend on that (§6.4.1), even if it restarts.
 *
 * A violation of these rules does harm only in rare histories, so the rules themselves are checked.
 */
import type { GroupId } from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import type {
  AppendRequest,
  GroupMessage,
  HeartbeatReply,
  VoteRequest,
} from "../../../protocol/peer/peer-messages.ts";
import { majority } from "../../../src/raft/quorum.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface ElectionChecksOptions {
  readonly clock: Pick<VirtualClock, "nowMs">;
  readonly machines: readonly Pick<SimulatedMachine, "name" | "hasBadDisk" | "describeGroup">[];
  /** The term in which a split created the group. Its leader was elected in the parent. */
  readonly inheritedTerm: (group: GroupId) => number | undefined;
  readonly hasLeases: boolean;
  readonly fail: (problem: string) => void;
}

/**
 * How long a promise to the leader holds: 441 ms with the default timings by the follower's clock, less if
 * that clock is as fast as allowed.
 */
const PROMISE_MS = 400;

export class ElectionChecks {
  readonly #options: ElectionChecksOptions;
  /** By group, term and candidate: the nodes that granted a pre-vote, and those that granted a vote. */
  readonly #preVotes = new Map<string, Set<string>>();
  readonly #votes = new Map<string, Set<string>>();
  /** Candidates that the leader told to campaign. */
  readonly #campaignsOrdered = new Set<string>();
  /** By group and term: the index of the leader's first entry. */
  readonly #firstEntries = new Map<string, number>();
  /** By group, term and number: when a read round was sent. */
  readonly #rounds = new Map<string, number>();
  /** By group and node: until when the node must not help to elect a leader of a later term. */
  readonly #promises = new Map<string, { readonly term: number; readonly untilMs: number }>();

  constructor(options: ElectionChecksOptions) {
    this.#options = options;
  }

  /** Called for each Raft message before it is sent. */
  sent(group: GroupId, message: GroupMessage): void {
    const { clock, hasLeases } = this.#options;
    switch (message.kind) {
      case "vote":
        if (!message.preVote) this.#checkCandidate(group, message);
        break;
      case "voteReply":
        if (!message.granted) break;
        noteIn(
          message.preVote ? this.#preVotes : this.#votes,
          `${group} ${message.term} ${message.to}`,
          message.from,
        );
        if (!message.preVote) this.#checkPromise(group, message.from, message.to, message.term);
        break;
      case "append":
        if (message.entries.length > 0) this.#checkLeader(group, message);
        break;
      case "heartbeat": {
        const round = `${group} ${message.term} ${message.readRound}`;
        if (hasLeases && message.readRound > 0 && !this.#rounds.has(round))
          this.#rounds.set(round, clock.nowMs());
        break;
      }
      case "heartbeatReply":
        if (hasLeases && message.readRound > 0) this.#notePromise(group, message);
        break;
      default:
        break;
    }
  }

  #checkCandidate(group: GroupId, { from, term, transfer }: VoteRequest): void {
    const name = `${group} ${term} ${from}`;
    if (transfer) this.#campaignsOrdered.add(name);
    else {
      const log = this.#describe(from, group);
      if (log?.role === "candidate" && log.term === term)
        this.#checkMajority(
          log,
          this.#preVotes.get(name),
          `campaigns in term ${term} without the pre-votes of`,
        );
    }
    this.#checkPromise(group, from, from, term);
  }

  #checkLeader(group: GroupId, { from, term, commit, entries }: AppendRequest): void {
    const name = `${group} ${term}`;
    const first = entries.find((entry) => entry.kind === "noop" && entry.term === term);
    if (first !== undefined && !this.#firstEntries.has(name)) {
      this.#firstEntries.set(name, first.index);
      const log = this.#describe(from, group);
      const isElected = term !== this.#options.inheritedTerm(group);
      if (isElected && log?.role === "leader" && log.term === term && log.membersIndex < first.index)
        this.#checkMajority(
          log,
          this.#votes.get(`${group} ${term} ${from}`),
          `leads in term ${term} without the votes of`,
        );
    }
    const begin = this.#firstEntries.get(name);
    if (begin === undefined || commit >= begin) return;
    const change = entries.find((entry) => entry.kind === "config" && entry.term === term);
    if (change !== undefined)
      this.#options.fail(
        `${from} changes the members of group ${group} in term ${term} with entry ${change.index} before it has committed an entry of that term; its commit index is ${commit}`,
      );
  }

  /** Checks that a majority of each voter set, the node itself included, has granted its vote or pre-vote. */
  #checkMajority(log: GroupLogStatus, voices: ReadonlySet<string> | undefined, what: string): void {
    const hasSaid = (node: string) => node === log.node || voices?.has(node) === true;
    for (const set of [log.voters, log.outgoing]) {
      if (set.length === 0 || set.filter(hasSaid).length >= majority(set.length)) continue;
      this.#options.fail(
        `${log.node} ${what} a majority of ${set}: it has only those of ${[...(voices ?? [])]} and itself`,
      );
    }
  }

  #notePromise(group: GroupId, { from, term, readRound }: HeartbeatReply): void {
    const closedAt = this.#rounds.get(`${group} ${term} ${readRound}`);
    if (closedAt === undefined) return;
    const name = `${group} ${from}`;
    const untilMs = closedAt + PROMISE_MS;
    if ((this.#promises.get(name)?.untilMs ?? 0) < untilMs) this.#promises.set(name, { term, untilMs });
  }

  /** Checks that `voter` may help to elect `candidate`, which may be itself, in `term`. */
  #checkPromise(group: GroupId, voter: string, candidate: string, term: number): void {
    const promise = this.#promises.get(`${group} ${voter}`);
    const nowMs = this.#options.clock.nowMs();
    if (promise === undefined || promise.term >= term || nowMs >= promise.untilMs) return;
    if (this.#campaignsOrdered.has(`${group} ${term} ${candidate}`)) return;
    // The promise was on the lost disk.
    if (this.#machine(voter)?.hasBadDisk !== false) return;
    this.#options.fail(
      `${voter} votes for ${candidate} in term ${term} of group ${group}, ${Math.ceil(promise.untilMs - nowMs)} ms before its promise to the leader of term ${promise.term} ends`,
    );
  }

  #describe(node: string, group: GroupId): GroupLogStatus | undefined {
    return this.#machine(node)?.describeGroup(group, 0);
  }

  #machine(node: string): ElectionChecksOptions["machines"][number] | undefined {
    return this.#options.machines.find(({ name }) => name === node);
  }
}

function noteIn(voices: Map<string, Set<string>>, name: string, voice: string): void {
  const known = voices.get(name);
  if (known === undefined) voices.set(name, new Set([voice]));
  else known.add(voice);
}
