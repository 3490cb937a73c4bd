import { errorResponse } from "../../../protocol/errors.ts";
import { INDEX_ZERO, type LogIndex, type Term } from "../../../protocol/ids.ts";
import type { KeepKeyspaces, LogCommand } from "../../../protocol/log-command.ts";
import type { ErrorResponse, WriteRequest } from "../../../protocol/messages.ts";
import type { ReplySink } from "../../../protocol/request-handler.ts";
import { AssertionError } from "../../lib/assert.ts";
import type { RaftCore } from "../../raft/types.ts";
import { isFatal } from "../../server/request-failure.ts";
import type { AppliedState } from "../applied-state.ts";
import type { EntryForecast } from "../call-evaluator.ts";
import type { ShardDependencies } from "../shard-dependencies.ts";
import { CommandBatch } from "../state/command-batch.ts";
import { EntryClock, inLogTime } from "./entry-clock.ts";
import { Proposal, ProposalQueue } from "./proposals.ts";

type Dependencies = Pick<ShardDependencies, "clock" | "buffers" | "stats" | "limits" | "calls" | "log">;

/** A write that waits until everything in the log is applied: a call, or one that came after a call. */
interface HeldWrite {
  readonly request: WriteRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly startedMs: number;
}

/**
 * How far the log time of an idle group may lag behind the leader's clock. While keys wait to expire, a stale read
 * may find one for this long after its deadline. Otherwise the only cost is that the engine keeps expired keys of
 * other groups for longer.
 */
const EXPIRY_STAMP_MS = 60_000;
const IDLE_STAMP_MS = 600_000;
const NOT_IN_TIME = errorResponse(
  "TIMEOUT",
  "no majority confirmed this write in time; it may have happened or may still happen",
);
const NOT_TAKEN = errorResponse(
  "UNAVAILABLE",
  "this node's log did not take the write in time; nothing was done",
);
const LEADERSHIP_LOST = errorResponse(
  "TIMEOUT",
  "the leader lost its leadership before a majority confirmed this write; it may have happened or may still happen",
);

/**
 * The writes of a shard that wait for a reply: first gathered for one entry, then in the log until that entry is
 * applied.
 *
 * A call must see everything before it, so it waits until the log is applied (`call-evaluator.ts`), and the writes behind it wait with
 * it. Then all of them go into the next entry together.
 */
export class WriteQueue {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #state: Pick<AppliedState, "index" | "logTimeMs" | "mayExpire">;
  readonly #batch: CommandBatch;
  #gathering: Proposal | undefined;
  #held: HeldWrite[] = [];
  readonly #proposals = new ProposalQueue();
  readonly #clock: EntryClock;
  /** The log time of the next entry, if calls have run by it. */
  #entryMs: number | undefined;
  /** The latest time that this node gave to an entry. */
  #stampedMs = 0;
  /** Every member has the log up to this index. The next entry tells all of them. */
  floor: LogIndex = INDEX_ZERO;

  constructor(
    deps: Dependencies,
    core: RaftCore,
    state: Pick<AppliedState, "index" | "logTimeMs" | "mayExpire">,
  ) {
    this.#deps = deps;
    this.#core = core;
    this.#state = state;
    this.#batch = new CommandBatch(deps.buffers);
    this.#clock = new EntryClock(deps.clock);
  }

  /** The time that a new entry would get, in milliseconds since the epoch. */
  get timeMs(): number {
    return this.#clock.after(Math.max(this.#stampedMs, this.#state.logTimeMs));
  }

  /** What the wall clock said when `timeMs` was last read. */
  get wallMs(): number {
    return this.#clock.wallMs;
  }

  /**
   * To be called about once a second, on followers too. So the next leader knows how far log time has gone since the last
   * entry, if the log is ahead of the wall clock.
   */
  followLogTime(): void {
    this.#clock.after(Math.max(this.#stampedMs, this.#state.logTimeMs));
  }

  /** Whether an idle group needs an empty entry that moves its log time. */
  get isTimeDue(): boolean {
    const behindMs = this.timeMs - this.#state.logTimeMs;
    return behindMs >= (this.#state.mayExpire ? EXPIRY_STAMP_MS : IDLE_STAMP_MS);
  }

  /** Whether there are writes that are not proposed yet. */
  get hasGathered(): boolean {
    return this.#gathering !== undefined || this.#held.length > 0;
  }

  /** Whether held writes can be proposed now, since everything in the log is applied. */
  get canRelease(): boolean {
    return (
      this.#held.length > 0 && this.#gathering === undefined && this.#core.lastIndex === this.#state.index
    );
  }

  /** The number of waiting requests. */
  get waiting(): number {
    return this.#proposals.waiting + (this.#gathering?.count ?? 0) + this.#held.length;
  }

  /** Whether the gathered writes fill an entry. */
  get isFull(): boolean {
    return this.#batch.byteLength >= this.#deps.limits.entryBytesMax;
  }

  add(request: WriteRequest, sink: ReplySink, requestId: number, nowMs: number): void {
    if (request.kind === "call" || this.#held.length > 0) {
      // The caller uses the object of the stamp again.
      const held = request.kind === "openSession" ? request : { ...request, stamp: { ...request.stamp } };
      this.#held.push({ request: held, sink, requestId, startedMs: nowMs });
      return;
    }
    this.#gather(request, sink, requestId, nowMs);
  }

  #gather(
    request: Exclude<LogCommand, KeepKeyspaces>,
    sink: ReplySink,
    requestId: number,
    nowMs: number,
  ): void {
    const hasExpiry = request.kind === "putWith" || request.kind === "expire";
    this.#batch.add(hasExpiry ? inLogTime(request, this.timeMs, this.wallMs) : request);
    if (this.#gathering === undefined) this.#gathering = new Proposal(this.#deps.stats, nowMs);
    this.#gathering.add(sink, requestId);
  }

  /** Proposes the gathered writes in one entry, or else those held writes that can be. Refuses them if this node does not lead. */
  propose(): void {
    try {
      this.#propose();
    } catch (cause) {
      // A request may have triggered this, but the entry holds the writes of others too.
      throw isFatal(cause) ? cause : new AssertionError("cannot propose a log entry", { cause });
    }
  }

  #propose(): void {
    if (this.#gathering === undefined && this.#held.length > 0) {
      if (this.#core.role !== "leader") this.#failHeld(this.#held.splice(0), notLeader());
      else if (this.canRelease) this.#release();
    }
    const proposal = this.#gathering;
    if (proposal === undefined) return;
    this.#gathering = undefined;
    const index = this.#core.propose(this.#takeBatch());
    if (index === undefined) {
      proposal.fail(notLeader());
      return;
    }
    proposal.index = index;
    proposal.term = this.#core.term;
    this.#proposals.push(proposal);
  }

  /** Gathers held writes for one entry. Calls run now, on a draft of what the entry will do. */
  #release(): void {
    const held = this.#held;
    const logMs = this.timeMs;
    let forecast: EntryForecast | undefined;
    let next = 0;
    // The entry must have the time by which the calls judge deadlines.
    this.#entryMs = logMs;
    const calls = held.findLastIndex(({ request }) => request.kind === "call");
    for (; next < held.length && !this.isFull; next++) {
      const { request, sink, requestId, startedMs } = held[next]!;
      if (next <= calls) forecast ??= this.#deps.calls!.begin(logMs, this.wallMs);
      if (request.kind !== "call") {
        if (next < calls) forecast!.add(inLogTime(request, logMs, this.wallMs));
        this.#gather(request, sink, requestId, startedMs);
        continue;
      }
      const outcome = forecast!.run(request, this.#deps.log);
      if (outcome.kind === "effects") this.#gather(outcome, sink, requestId, startedMs);
      else sink.reply(requestId, outcome);
    }
    this.#held = held.slice(next);
    if (this.#gathering === undefined) this.#entryMs = undefined;
  }

  #failHeld(held: readonly HeldWrite[], response: ErrorResponse): void {
    this.#deps.stats.errors += held.length;
    for (const { sink, requestId } of held) sink.reply(requestId, response);
  }

  /**
   * Proposes an entry with one command, or with none if only its header matters. No writes may be gathered. Returns
   * the entry's index; `undefined`: this node does not lead.
   */
  proposeAlone(command: Uint8Array | undefined): LogIndex | undefined {
    if (command !== undefined) this.#batch.addRaw(command);
    return this.#core.propose(this.#takeBatch());
  }

  /** The requests behind an entry that is being applied, if this node proposed it. */
  applied(index: LogIndex, term: Term): Proposal | undefined {
    return this.#proposals.applied(index, term);
  }

  /** Answers the proposals from before `startedBeforeMs` with a timeout. They may still be applied. */
  expireProposed(startedBeforeMs: number): void {
    this.#proposals.expire(startedBeforeMs, NOT_IN_TIME);
  }

  /** Answers all proposals: this node does not learn soon what becomes of them. They may still be applied. */
  leadershipLost(): void {
    this.#proposals.expire(Number.POSITIVE_INFINITY, LEADERSHIP_LOST);
  }

  /** Refuses gathered writes that have waited too long for the log: the disk is full or hangs. */
  expireGathered(startedBeforeMs: number): void {
    const late = this.#held.findIndex(({ startedMs }) => startedMs >= startedBeforeMs);
    const expired = late === 0 ? [] : this.#held.splice(0, late < 0 ? this.#held.length : late);
    if (expired.length > 0) this.#failHeld(expired, NOT_TAKEN);
    const proposal = this.#gathering;
    if (proposal === undefined || proposal.startedMs >= startedBeforeMs) return;
    this.#gathering = undefined;
    this.#batch.clear();
    proposal.fail(NOT_TAKEN);
  }

  #takeBatch(): Uint8Array {
    this.#stampedMs = this.#entryMs ?? this.timeMs;
    this.#entryMs = undefined;
    return this.#batch.take(this.#stampedMs, this.floor);
  }
}

export function notLeader(): ErrorResponse {
  return errorResponse("NOT_LEADER", "this node does not lead the shard any more; nothing was done");
}
