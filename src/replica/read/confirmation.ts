/**
 * Decides whether a leader may answer a read without a round of heartbeats.
 * `docs/internals/decisions/reads.md#read-confirmations` has the safety argument.
 */
import { markedBy } from "../../../protocol/client/read-mark.ts";
import type { ProbeListener } from "../../../protocol/client/request-context.ts";
import { type GroupId, type LogIndex, type NodeId, TERM_ZERO, type Term } from "../../../protocol/ids.ts";
import type { Consistency, ReadRequest } from "../../../protocol/messages.ts";
import { isJoint } from "../../raft/configuration.ts";
import { majority } from "../../raft/quorum.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import type { Splitter } from "../split/splitter.ts";
import type { DataAge } from "./data-age.ts";

type Dependencies = Pick<ReplicaDependencies, "self" | "group" | "clock" | "probes">;

export interface LeaderParts {
  readonly core: Pick<
    RaftCore,
    "role" | "term" | "commitIndex" | "membership" | "isSuspended" | "quiescent" | "hasFreshLease"
  >;
  readonly state: Pick<AppliedState, "index" | "hasData">;
  readonly splits: Pick<Splitter, "mustRepeat">;
  readonly age: Pick<DataAge, "noticeSuspension">;
  readonly termOf: (index: LogIndex) => Term | undefined;
}

const NO_NODES: readonly NodeId[] = [];
/**
 * After a probe has failed, reads take rounds of heartbeats for this long, so that they do not wait twice.
 */
const ROUNDS_MS = 1000;

export class Confirmation {
  readonly #deps: Dependencies;
  readonly #parts: LeaderParts;
  readonly #core: LeaderParts["core"];
  /** The latest term in which this replica is known to have committed an entry. */
  #committedTerm = TERM_ZERO;
  /** Those that wait for the next probe, which has not left yet. */
  #listeners: ProbeListener[] | undefined;
  /** The term of the latest probe, while this replica is believed to lead in that term. */
  #probedTerm: Term | undefined;
  #roundsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Dependencies, parts: LeaderParts) {
    this.#deps = deps;
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Whether this replica leads, and its applied state has every write that it knows to be committed. */
  get isCurrent(): boolean {
    const { state, splits } = this.#parts;
    const core = this.#core;
    if (core.role !== "leader" || core.isSuspended || !state.hasData || splits.mustRepeat) return false;
    return state.index === core.commitIndex;
  }

  /**
   * Whether the read's series or mark proves that the commit index covers all writes from before the read.
   */
  covers(request: ReadRequest): boolean {
    const { group } = this.#deps;
    const { role, term } = this.#core;
    if (role !== "leader") return false;
    const series = request.series;
    if (series !== undefined && series.group === group && series.term === term) return true;
    const sender = markedBy(request, group, term);
    return sender !== undefined && this.#isMajorityWith([sender]);
  }

  /** Like `covers`, but also accepts the proofs that hold only for this moment: a sole voter, and a lease. */
  coversNow(request: ReadRequest & { readonly consistency: Consistency }): boolean {
    if (this.#core.role !== "leader") return false;
    if (this.#isMajorityWith(NO_NODES) || this.covers(request)) return true;
    if (request.consistency !== "lease") return false;
    // Read the clock only after `noticeSuspension`. With an earlier time, an expired lease could seem valid.
    this.#parts.age.noticeSuspension();
    return this.#core.hasFreshLease(this.#deps.clock.nowMs());
  }

  /** A quiescent group takes a round of heartbeats instead, which wakes it. */
  get mayProbe(): boolean {
    const { probes, clock } = this.#deps;
    const core = this.#core;
    if (core.role !== "leader" || core.isSuspended || core.quiescent || !this.#isSettled) return false;
    if (core.membership.configuration.voters.length === 1 || probes === undefined) return false;
    return this.#listeners !== undefined || clock.nowMs() >= this.#roundsUntilMs;
  }

  /** Tells `listener` the result of a probe that leaves after this call. Check `mayProbe` first. */
  probe(listener: ProbeListener): void {
    this.#listeners ??= this.#ask();
    this.#listeners.push(listener);
  }

  /** Call it in each turn. A deposed leader ends its probes, so that their reads go to the next leader. */
  checkLeadership(): void {
    const term = this.#probedTerm;
    if (term === undefined || this.#leadsIn(term)) return;
    this.#probedTerm = undefined;
    this.#deps.probes!.abandon(this.#deps.group);
  }

  #leadsIn(term: Term): boolean {
    return this.#core.role === "leader" && this.#core.term === term;
  }

  #ask(): ProbeListener[] {
    const { group, probes, clock } = this.#deps;
    const core = this.#core;
    const { term } = core;
    const listeners: ProbeListener[] = [];
    const inTerm: NodeId[] = [];
    let isConfirmed = false;
    this.#probedTerm = term;
    probes!.ask({
      group,
      voters: core.membership.configuration.voters,
      leaving: () => {
        this.#listeners = undefined;
      },
      answered: (from, theirTerm) => {
        // After a later term, only a round of heartbeats helps: it makes this leader step down.
        if (!this.#leadsIn(term) || theirTerm > term) return true;
        if (theirTerm === term) inTerm.push(from);
        isConfirmed = this.#isMajorityWith(inTerm);
        return isConfirmed;
      },
      ended: () => {
        if (!isConfirmed) this.#roundsUntilMs = clock.nowMs() + ROUNDS_MS;
        for (const listener of listeners) listener.probed(isConfirmed ? group : undefined, term);
      },
    });
    return listeners;
  }

  /** Whether this leader and `others`, which were in its term after a read had begun, confirm that read. */
  #isMajorityWith(others: readonly NodeId[]): boolean {
    const { self } = this.#deps;
    const { voters } = this.#core.membership.configuration;
    let confirming = 0;
    for (const voter of voters) if (voter === self || others.includes(voter)) confirming++;
    return confirming >= majority(voters.length) && this.#isSettled;
  }

  /** Whether the leader knows what is committed, and which voters would have to elect its successor. */
  get #isSettled(): boolean {
    const { term, commitIndex, membership } = this.#core;
    // A new leader does not know what is committed until it has committed an entry of its own term (Raft §8).
    if (this.#committedTerm !== term && this.#parts.termOf(commitIndex) !== term) return false;
    this.#committedTerm = term;
    const { index, configuration } = membership;
    return !(index > commitIndex || isJoint(configuration));
  }
}

/** Records in the series of a read, if it has one, that the read is confirmed and its index is applied. */
export function confirmSeries(request: ReadRequest, group: GroupId, term: Term): void {
  const series = request.series;
  if (series === undefined) return;
  series.group = group;
  series.term = term;
}
