import { errorResponse } from "../../../protocol/errors.ts";
import type { LogIndex, Term } from "../../../protocol/ids.ts";
import { INDEX_ZERO, TERM_ZERO } from "../../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse } from "../../../protocol/messages.ts";
import type { ReplySink } from "../../../protocol/request-handler.ts";
import type { RequestStats } from "../request-stats.ts";
import type { AnswerReceiver } from "../state/state-machine.ts";

/** The client requests in one entry that this node proposed, in the order of the entry's commands. */
export class Proposal implements AnswerReceiver {
  index: LogIndex = INDEX_ZERO;
  term: Term = TERM_ZERO;
  /** When the first request arrived. */
  readonly startedMs: number;
  readonly #stats: RequestStats;
  readonly #sinks: ReplySink[] = [];
  readonly #ids: number[] = [];
  #answered = 0;
  #latencyMs = 0;

  constructor(stats: RequestStats, nowMs: number) {
    this.#stats = stats;
    this.startedMs = nowMs;
  }

  get count(): number {
    return this.#sinks.length;
  }

  add(sink: ReplySink, requestId: number): void {
    this.#sinks.push(sink);
    this.#ids.push(requestId);
  }

  /** The entry is being applied, and the replies follow. */
  beginAnswers(nowMs: number): void {
    this.#latencyMs = nowMs - this.startedMs;
  }

  answer(response: ClientResponse): void {
    const at = this.#answered++;
    if (response.kind === "error") this.#stats.errors++;
    this.#stats.write(this.#latencyMs);
    this.#sinks[at]!.reply(this.#ids[at]!, response);
  }

  /** Answers all requests with one error. */
  fail(response: ErrorResponse): void {
    this.#stats.errors += this.#sinks.length;
    for (const [at, sink] of this.#sinks.entries()) sink.reply(this.#ids[at]!, response);
  }
}

/** The proposals that are in the log and not applied, by index. */
export class ProposalQueue {
  #queue: Proposal[] = [];
  #head = 0;

  /** The number of waiting requests. */
  waiting = 0;

  push(proposal: Proposal): void {
    this.#queue.push(proposal);
    this.waiting += proposal.count;
  }

  /**
   * The proposal behind an entry that is being applied; `undefined`: this node did not propose it.
   *
   * Terms never decrease along a log. So an entry of a later term shows that all remaining proposals of earlier terms
   * were overwritten and will never be applied. There may be several, and behind them proposals of this node's next
   * leadership with the same indexes.
   */
  applied(index: LogIndex, entryTerm: Term): Proposal | undefined {
    for (;;) {
      const first = this.#queue[this.#head];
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

  /** Answers the proposals from before `startedBeforeMs` with `response`. They may still be applied. */
  expire(startedBeforeMs: number, response: ErrorResponse): void {
    for (;;) {
      const first = this.#queue[this.#head];
      if (first === undefined || first.startedMs >= startedBeforeMs) return;
      this.#shift();
      first.fail(response);
    }
  }

  #shift(): void {
    this.waiting -= this.#queue[this.#head]!.count;
    this.#head++;
    if (this.#head > 64 && this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }
}
