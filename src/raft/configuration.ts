/**
 * The members of a group, and how they change: by joint consensus (thesis §4.3). The first entry of a change
 * adds the new set of voters beside the old one. Once it is committed, a second entry drops the old set. So
 * any number of voters can change at once, and any two majorities share a member at all times. A change that
 * keeps the voters needs no joint entry.
 *
 * A configuration applies as soon as its entry is appended, committed or not, and is undone when the entry is
 * truncated (§4.1). `ConfigurationHistory` keeps track of that.
 */

import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import { CONFIGURATION_NODES_MAX, decodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type { Configuration, Entry } from "../../protocol/peer/peer-messages.ts";
import { assert } from "../lib/assert.ts";
import { majority } from "./quorum.ts";

/** A configuration and the index of its log entry. The index is 0 for the group's initial configuration. */
export interface Membership {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/** The target of a membership change. */
export type Members = Pick<Configuration, "voters" | "learners">;

/** No members: the configuration of a replica that has not joined its group yet. */
export const NO_MEMBERS: Configuration = { voters: [], outgoing: [], learners: [] };

export function initialConfiguration(voters: readonly NodeId[]): Configuration {
  return { voters: [...voters].sort(), outgoing: [], learners: [] };
}

/** Whether both an old and a new set of voters have to agree. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

export function isVoter(configuration: Configuration, node: NodeId): boolean {
  return configuration.voters.includes(node) || configuration.outgoing.includes(node);
}

export function isMember(configuration: Configuration, node: NodeId): boolean {
  return isVoter(configuration, node) || configuration.learners.includes(node);
}

/** Whether `node` is the only voter, and the group has no learners. */
export function isOnlyMember({ voters, outgoing, learners }: Configuration, node: NodeId): boolean {
  return voters.length === 1 && voters[0] === node && outgoing.length === 0 && learners.length === 0;
}

/** Whether the current or the outgoing voters have no majority without the nodes in `lost`. */
export function hasLostMajority({ voters, outgoing }: Configuration, lost: ReadonlySet<NodeId>): boolean {
  return [voters, outgoing].some((set) => {
    const left = set.filter((node) => !lost.has(node)).length;
    return set.length > 0 && left < majority(set.length);
  });
}

/** All members, sorted, each once. */
export function membersOf({ voters, outgoing, learners }: Configuration): readonly NodeId[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort();
}

/** The current and the outgoing voters, sorted, each once. */
export function votersOf({ voters, outgoing }: Configuration): readonly NodeId[] {
  return outgoing.length === 0 ? voters : [...new Set([...voters, ...outgoing])].sort();
}

/**
 * Returns the configuration that starts a change from `now` to `members`. It is a joint one if the voters
 * change. `now` must not be joint.
 */
export function nextConfiguration(now: Configuration, members: Members): Configuration {
  assert(!isJoint(now), "raft: a membership change started before the last one ended");
  const voters = [...members.voters].sort();
  const learners = [...members.learners].sort();
  return { voters, outgoing: sameNodes(voters, now.voters) ? [] : now.voters, learners };
}

/**
 * Returns the next membership change that leads from `now` towards `desired`, or `undefined` if no change is
 * needed or possible now.
 *
 * For example, replacing the voter A with B takes two changes. The first adds B as a learner. Once B has
 * caught up (`mayVote`), the second promotes B and removes A. Until then A stays, so that the group has
 * enough voters. If only some of the old voters must stay, those that are up are preferred.
 */
export function membersTowards(
  now: Configuration,
  desired: Members,
  mayVote: (node: NodeId) => boolean,
): Members | undefined {
  const all = [...desired.voters, ...desired.learners];
  const joining = all.filter((node) => !isMember(now, node));
  if (joining.length > 0) {
    const stay = now.learners.filter((node) => all.includes(node));
    return { voters: now.voters, learners: [...stay, ...joining].sort() };
  }
  const isBehind = (node: NodeId) => !now.voters.includes(node) && !mayVote(node);
  const behind = desired.voters.filter(isBehind);
  const leaving = now.voters.filter((node) => !desired.voters.includes(node));
  const isAlive = (node: NodeId) => (mayVote(node) ? 0 : 1);
  const keptVoters = leaving.sort((a, b) => isAlive(a) - isAlive(b)).slice(0, behind.length);
  const voters = [...desired.voters.filter((node) => !isBehind(node)), ...keptVoters].sort();
  const learners = [...desired.learners.filter((node) => !keptVoters.includes(node)), ...behind].sort();
  const isSame = sameNodes(voters, now.voters) && sameNodes(learners, now.learners);
  return isSame || voters.length === 0 ? undefined : { voters, learners };
}

/** The configuration that ends a joint one: the new voters alone. */
export function withoutOutgoing({ voters, learners }: Configuration): Configuration {
  return { voters, outgoing: [], learners };
}

/** Returns the reason why `members` is invalid, or `undefined` if it is valid. */
export function faultOf({ voters, learners }: Members): string | undefined {
  if (voters.length === 0) return "there would be no voter left";
  if (Math.max(voters.length, learners.length) > CONFIGURATION_NODES_MAX) {
    return `there would be more than ${CONFIGURATION_NODES_MAX} of one kind`;
  }
  const all = [...voters, ...learners];
  const twice = all.find((node, at) => all.indexOf(node) !== at);
  return twice === undefined ? undefined : `${twice} is named twice`;
}

export function sameNodes(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((node, at) => node === b[at]);
}

/**
 * The last committed configuration of a log, followed by the uncommitted ones, which can still be rolled
 * back. The last of them is in effect.
 */
export class ConfigurationHistory {
  #memberships: Membership[];
  /**
   * For each member, the index of a discarded configuration since which the node has been a member without
   * interruption. The node may have joined before this history began.
   */
  readonly #joined = new Map<NodeId, LogIndex>();

  /**
   * `base` is the first configuration. Config entries in `entries` with a higher index are added after it.
   */
  constructor(base: Membership, entries: readonly Entry[]) {
    this.#memberships = [base];
    for (const entry of entries) if (entry.index > base.index) this.appended(entry);
  }

  get current(): Membership {
    return this.#memberships[this.#memberships.length - 1]!;
  }

  /** Whether `node` is a voter in the last committed configuration, or in any later one. */
  isVoterOfAny(node: NodeId): boolean {
    for (const { configuration } of this.#memberships) if (isVoter(configuration, node)) return true;
    return false;
  }

  /**
   * Returns the log index at which `node`, a current member, last joined the group. If the join is older than
   * this history, returns the index at which the history begins.
   */
  memberSince(node: NodeId): LogIndex {
    const absent = this.#memberships.findLastIndex(({ configuration }) => !isMember(configuration, node));
    const { index } = this.#memberships[absent + 1] ?? this.current;
    return absent < 0 ? (this.#joined.get(node) ?? index) : index;
  }

  /** A config entry was appended: it applies from now on. */
  appended({ index, data }: Entry): void {
    assert(
      index > this.current.index,
      `raft: appended the configuration at ${index} after the one at ${this.current.index}`,
    );
    this.#memberships.push({ index, configuration: decodeConfiguration(data) });
  }

  /**
   * The log was truncated: entries from `index` on are gone, and the configuration before them applies again.
   */
  cut(index: LogIndex): void {
    while (this.current.index >= index) {
      assert(
        this.#memberships.length > 1,
        `raft: truncated the committed configuration at ${this.current.index}`,
      );
      this.#memberships.pop();
    }
  }

  /** Discards the configurations before the last committed one, because no truncation can restore them. */
  committed(commit: LogIndex): void {
    while (this.#memberships.length > 1 && this.#memberships[1]!.index <= commit) {
      const { configuration, index } = this.#memberships.shift()!;
      for (const node of membersOf(configuration)) {
        if (!isMember(this.#memberships[0]!.configuration, node)) this.#joined.delete(node);
        else if (!this.#joined.has(node)) this.#joined.set(node, index);
      }
    }
  }

  /** A snapshot replaced the log. */
  reset(base: Membership): void {
    this.#memberships = [base];
    this.#joined.clear();
  }
}

/** The committed members of a group, as reported by its leader in `term`. */
export interface CommittedMembers extends Configuration {
  readonly term: number;
  /** The index of the entry, or 0 for the group's initial members. */
  readonly index: number;
}
