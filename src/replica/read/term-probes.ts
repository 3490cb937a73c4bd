/**
 * Asks other nodes for their terms, so that the leaders on this node can confirm reads without a round of
 * heartbeats (`docs/internals/decisions/reads.md#read-confirmations`). One probe carries the questions of all
 * groups in a turn. This file decides which nodes to ask, and when to give up; `confirmation.ts` decides what
 * the answers prove.
 *
 * For example, n1 leads a group with the voters n1, n2 and n3, and n3 is frozen:
 *
 * 1. A read arrives. At the end of the turn, n1 sends a probe to n3, which is nearer than n2.
 * 2. After 10 ms, n1 repeats the probe to n2. The answer of n2 confirms the read.
 * 3. For the next second, each probe goes to both nodes at once.
 */
import type { GroupId, NodeId, Term } from "../../../protocol/ids.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import type { Clock } from "../../env/env.ts";
import { majority } from "../../raft/quorum.ts";

/** What one group wants to know from a probe. */
export interface Question {
  readonly group: GroupId;
  readonly voters: readonly NodeId[];
  /** Called just before the probe leaves. Reads that arrive later need another question. */
  leaving(): void;
  /** Takes a node's term in the group. Returns `true` if the question needs no further answer. */
  answered(from: NodeId, term: Term): boolean;
  /** Called once, when the question needs no further answer, or will get none. */
  ended(): void;
}

export interface ProbeDependencies {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs" | "endOfTurn" | "timer">;
  readonly network: Pick<PeerNetwork, "probe" | "roundTripMs">;
  /**
   * Whether the end of this turn may apply entries. A read that is resumed before that would have to wait.
   */
  readonly hasTurn: () => boolean;
}

interface Probe {
  readonly id: number;
  readonly groups: readonly GroupId[];
  /** In the order of `groups`. A question is removed when it has ended. */
  readonly questions: (Question | undefined)[];
  readonly asked: NodeId[];
  /** The nodes whose answers are outstanding. */
  readonly awaited: NodeId[];
  /** When the probe is repeated to the other voters. After that, when it is given up. */
  dueMs: number;
  hasAskedAll: boolean;
}

/** A probe is late after two round trips and this time. */
const LATE_MS = 10;
/**
 * A probe that all voters have got is given up after two round trips and this time. It is long, because a
 * round of heartbeats would be no faster on a congested link.
 */
const GIVE_UP_MS = 500;
/** After a late probe, all voters are asked at once for this long. */
const ASK_ALL_MS = 1000;

export class TermProbes {
  readonly #deps: ProbeDependencies;
  #gathered: Question[] = [];
  readonly #inFlight = new Map<number, Probe>();
  #lastId = 0;
  #askAllUntilMs = Number.NEGATIVE_INFINITY;
  /** When the earliest timer fires. Timers are not cancelled, so that many probes share one. */
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(deps: ProbeDependencies) {
    this.#deps = deps;
  }

  /** Adds a question to the next probe, which leaves at the end of this turn at the latest. */
  ask(question: Question): void {
    if (this.#gathered.push(question) === 1) this.#deps.clock.endOfTurn(this.#sendAtEnd);
  }

  /** If the replicas' turn is still to come, it sends the probe in one write with their messages. */
  readonly #sendAtEnd = (): void => {
    if (this.#deps.hasTurn() && this.#gathered.length > 0) this.#deps.clock.endOfTurn(this.send);
    else this.send();
  };

  readonly send = (): void => {
    const questions = this.#gathered;
    if (questions.length === 0) return;
    this.#gathered = [];
    for (const question of questions) question.leaving();
    this.#lastId = (this.#lastId + 1) % 2 ** 32;
    const groups = questions.map(({ group }) => group);
    const probe: Probe = {
      id: this.#lastId,
      groups,
      questions,
      asked: [],
      awaited: [],
      dueMs: 0,
      hasAskedAll: false,
    };
    this.#inFlight.set(probe.id, probe);
    const nowMs = this.#deps.clock.nowMs();
    this.#askVoters(probe, nowMs < this.#askAllUntilMs, nowMs);
  };

  /** Takes the answer of `from`, which has one term for each group of the probe. */
  answered(from: NodeId, id: number, terms: readonly Term[]): void {
    const probe = this.#inFlight.get(id);
    const at = probe?.awaited.indexOf(from) ?? -1;
    if (probe === undefined || at < 0 || terms.length !== probe.groups.length) return;
    probe.awaited.splice(at, 1);
    const { questions } = probe;
    let isOpen = false;
    for (let i = 0; i < questions.length; i++) {
      const question = questions[i];
      if (question === undefined) continue;
      if (question.answered(from, terms[i]!)) {
        questions[i] = undefined;
        if (this.#deps.hasTurn()) this.#endLater(question);
        else question.ended();
      } else isOpen = true;
    }
    if (!isOpen) this.#inFlight.delete(id);
    else if (probe.awaited.length === 0) this.#escalate(probe, this.#deps.clock.nowMs());
  }

  /** The answers of `node` are lost with its connection. */
  disconnected(node: NodeId): void {
    for (const probe of this.#inFlight.values()) {
      if (!probe.awaited.includes(node)) continue;
      probe.awaited.splice(probe.awaited.indexOf(node), 1);
      if (!probe.hasAskedAll || probe.awaited.length === 0) this.#escalate(probe, this.#deps.clock.nowMs());
    }
  }

  /** Ends the questions of a group that wait for answers. */
  abandon(group: GroupId): void {
    for (const { groups, questions } of this.#inFlight.values()) {
      const at = groups.indexOf(group);
      const question = questions[at];
      if (question === undefined) continue;
      questions[at] = undefined;
      this.#endLater(question);
    }
  }

  /** Asks the nearest voters that complete a majority with this node, or all voters. */
  #askVoters(probe: Probe, asksAll: boolean, nowMs: number): void {
    const { network, self } = this.#deps;
    const { asked, awaited } = probe;
    for (const question of probe.questions) {
      if (question === undefined) continue;
      const { voters } = question;
      let missing = asksAll ? voters.length : majority(voters.length);
      const others: NodeId[] = [];
      for (const voter of voters)
        if (voter === self || awaited.includes(voter)) missing--;
        else if (!asked.includes(voter)) others.push(voter);
      for (const voter of others.sort(this.#byDistance)) {
        if (missing <= 0) break;
        asked.push(voter);
        if (!network.probe(voter, probe.id, probe.groups)) continue;
        awaited.push(voter);
        missing--;
      }
    }
    probe.hasAskedAll = asksAll;
    if (awaited.length === 0) {
      this.#giveUp(probe);
      return;
    }
    let roundTripMs = 0;
    for (const node of awaited) roundTripMs = Math.max(roundTripMs, network.roundTripMs(node) ?? 0);
    probe.dueMs = nowMs + 2 * roundTripMs + (asksAll ? GIVE_UP_MS : LATE_MS);
    this.#watch(probe.dueMs, nowMs);
  }

  readonly #byDistance = (a: NodeId, b: NodeId): number => {
    const { network } = this.#deps;
    return (network.roundTripMs(a) ?? Number.MAX_VALUE) - (network.roundTripMs(b) ?? Number.MAX_VALUE);
  };

  /** The answers are late, or do not suffice. */
  #escalate(probe: Probe, nowMs: number): void {
    this.#askAllUntilMs = nowMs + ASK_ALL_MS;
    if (probe.hasAskedAll) this.#giveUp(probe);
    else this.#askVoters(probe, true, nowMs);
  }

  #giveUp({ id, questions }: Probe): void {
    this.#inFlight.delete(id);
    for (const question of questions) if (question !== undefined) this.#endLater(question);
  }

  #endLater(question: Question): void {
    this.#deps.clock.endOfTurn(() => question.ended());
  }

  #watch(dueMs: number, nowMs: number): void {
    if (dueMs >= this.#timerMs) return;
    this.#timerMs = dueMs;
    this.#deps.clock.timer(Math.ceil(dueMs - nowMs), () => {
      if (this.#timerMs !== dueMs) return;
      this.#timerMs = Number.POSITIVE_INFINITY;
      this.#checkDeadlines();
    });
  }

  #checkDeadlines(): void {
    const nowMs = this.#deps.clock.nowMs();
    for (const probe of this.#inFlight.values()) {
      if (probe.dueMs <= nowMs) this.#escalate(probe, nowMs);
      else this.#watch(probe.dueMs, nowMs);
    }
  }
}
