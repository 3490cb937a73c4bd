import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { LogIndex, Term } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import type { ClientResponse, ErrorResponse } from "../../../protocol/messages.ts";
import type { RequestStats } from "../request-stats.ts";
import type { ResponseReceiver } from "../state/state-machine.ts";

export interface WaitingWrite {
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly startedMs: number;
  /**
   * Set if the write is exempt from the queue's length limit: it comes from the coordinator, or has waited
   * for a lock.
   */
  readonly isExempt?: boolean;
  /**
   * The response to send once the entry is applied. It is `undefined` while the state machine has yet to
   * compute it.
   */
  response: ClientResponse | undefined;
}

export function countLimited(writes: readonly WaitingWrite[]): number {
  return writes.reduce((count, { isExempt }) => (isExempt ? count : count + 1), 0);
}

/**
 * The requests of one entry that this node proposed, in the order of their execution. An entry that deletes
 * expired keys has no requests.
 */
export class Proposal implements ResponseReceiver {
  readonly index: LogIndex;
  readonly term: Term;
  /** When the first request arrived. */
  readonly startedMs: number;
  /** The entry's log commands, kept so that the leader need not decode its own entry. */
  readonly commands: readonly LogCommand[];
  readonly #stats: RequestStats;
  readonly #writes: readonly WaitingWrite[];
  /** All writes, except those that `failImpatient` has answered. */
  #unanswered: readonly WaitingWrite[];
  #resolved = 0;

  constructor(
    stats: RequestStats,
    index: LogIndex,
    term: Term,
    startedMs: number,
    writes: readonly WaitingWrite[],
    commands: readonly LogCommand[],
  ) {
    this.commands = commands;
    this.#stats = stats;
    this.index = index;
    this.term = term;
    this.startedMs = startedMs;
    this.#writes = writes;
    this.#unanswered = writes;
  }

  get count(): number {
    return this.#writes.length;
  }

  get limitedCount(): number {
    return countLimited(this.#writes);
  }

  /**
   * Gives `response` to the first request of the entry that has no response yet. The state machine calls this
   * with the id of a new session, which the leader cannot compute in advance.
   */
  resolve(response: ClientResponse): void {
    while (this.#writes[this.#resolved]!.response !== undefined) this.#resolved++;
    this.#writes[this.#resolved]!.response = response;
  }

  /**
   * Sends the responses. Call it only after the entry is applied, because another leader may still replace an
   * uncommitted entry.
   */
  respond(nowMs: number): void {
    for (const { sink, requestId, startedMs, response } of this.#unanswered) {
      if (response!.kind === "error") this.#stats.errors++;
      this.#stats.write(nowMs - startedMs);
      sink.reply(requestId, response!);
    }
  }

  fail(response: ErrorResponse): void {
    this.#fail(this.#unanswered, response);
  }

  /** Whether the client of a write prefers waiting to an unknown outcome; see `ReplySink.isPatient`. */
  get hasPatientWrite(): boolean {
    return this.#unanswered.some(isPatient);
  }

  failImpatient(response: ErrorResponse): void {
    const failed = new Set(this.#unanswered.filter((write) => !isPatient(write)));
    this.#unanswered = this.#unanswered.filter((write) => !failed.has(write));
    this.#fail([...failed], response);
  }

  #fail(writes: readonly WaitingWrite[], response: ErrorResponse): void {
    this.#stats.errors += writes.length;
    for (const { sink, requestId } of writes) sink.reply(requestId, response);
  }
}

function isPatient({ sink, requestId }: WaitingWrite): boolean {
  return sink.isPatient?.(requestId) === true;
}

/** The proposals that are in the log but not applied yet, oldest first. */
export class ProposalQueue {
  readonly #queue: Proposal[] = [];

  waiting = 0;

  /** The number of requests in these proposals that count toward the write queue's length limit. */
  get limitedCount(): number {
    return this.#queue.reduce((sum, { limitedCount }) => sum + limitedCount, 0);
  }

  get first(): Proposal | undefined {
    return this.#queue[0];
  }

  push(proposal: Proposal): void {
    this.#queue.push(proposal);
    this.waiting += proposal.count;
  }

  /**
   * Removes and returns the proposal of the entry that is being applied. Returns `undefined` if this node did
   * not propose the entry.
   *
   * Also fails all proposals from terms before `entryTerm`. Terms never decrease along a log, so their
   * entries must have been overwritten. A proposal must match in both term and index, because this node may
   * have proposed the same index in two terms.
   */
  applied(index: LogIndex, entryTerm: Term): Proposal | undefined {
    for (;;) {
      const first = this.#queue[0];
      if (first === undefined || first.term > entryTerm) return undefined;
      if (first.term === entryTerm) {
        if (first.index !== index) return undefined;
        this.#shift();
        return first;
      }
      this.#shift();
      first.fail(
        errorResponse(
          "NOT_LEADER",
          "another leader took over before this write was replicated; it did not happen",
        ),
      );
    }
  }

  /**
   * Fails the proposals that started before `startedBeforeMs`. Their entries may still be applied. Patient
   * writes keep waiting: in a group with one member, no forwarding queue can resend them to learn their
   * outcome.
   */
  expire(startedBeforeMs: number, response: ErrorResponse): void {
    for (let index = 0; index < this.#queue.length; ) {
      const proposal = this.#queue[index]!;
      if (proposal.startedMs >= startedBeforeMs) return;
      if (proposal.hasPatientWrite) {
        proposal.failImpatient(response);
        index++;
      } else {
        this.#queue.splice(index, 1);
        this.waiting -= proposal.count;
        proposal.fail(response);
      }
    }
  }

  failAll(response: ErrorResponse): void {
    for (let first = this.first; first !== undefined; first = this.first) {
      this.#shift();
      first.fail(response);
    }
  }

  #shift(): void {
    this.waiting -= this.#queue.shift()!.count;
  }
}
