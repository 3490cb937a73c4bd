import { type AtomicRequest, COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { Term } from "../../protocol/ids.ts";
import { type BatchCommand, type BatchId, compareBatchIds } from "../../protocol/log/batch-commands.ts";
import type { ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import { shardRange, shardsIn } from "../../protocol/shard-range.ts";
import { DraftCache } from "../data/draft-cache.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import type { CoordinatorWrite } from "../replica/write/group-write.ts";
import { notLeader } from "../replica/write/write-queue.ts";
import { type Answer, type BatchContext, CoordinatorBatch } from "./batch.ts";
import { BundleBatch } from "./bundle-batch.ts";
import type { CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { abortOf, Finisher } from "./finisher.ts";
import type { KeptWaits } from "./kept-waits.ts";
import { type PendingRequest, piecesOf, RequestQueue } from "./request-queue.ts";

/**
 * A batch's commit record is stored until all participants have applied the batch. While the records exceed
 * this size, no new batch starts, because they must fit into the head of a snapshot.
 *
 * At most two records wait for an unavailable group, so only that of a large step can stop the coordinator.
 */
const RECORD_BYTES_MAX = 32 * 1024 * 1024;
const DRAFT_CACHE_BYTES = 4 * 1024 * 1024;
/**
 * Batches normally overlap: the next batch requests its locks before the previous batch has released any. A
 * popular key could thus stay locked forever, and starve commands such as BLPOP. So after a batch that took
 * longer than this, the next batch waits until the locks are released.
 */
const OVERLAPPED_MS_MAX = 50;
const READ_FAILED = errorResponse(
  "UNAVAILABLE",
  "the coordinator lost its leadership before a majority confirmed this read",
);

/**
 * One term of office of the coordinator. It begins by logging the command `start`, which gives it a number
 * above all earlier ones. Participants refuse a generation once they have heard from a later one, as Raft
 * refuses old terms.
 *
 * It ends when the node loses its leadership, a write to its log fails, or a restore or recovery raises the
 * epoch. The next generation reads the unfinished commits from the log.
 */
export class Generation {
  readonly replica: Replica;
  readonly term: Term;
  readonly epoch: number;
  readonly finisher: Finisher;
  readonly #deps: CoordinatorDependencies;
  readonly #machine: KeyValueMachine;
  readonly #context: BatchContext;
  readonly #queue: RequestQueue;
  readonly #waits: KeptWaits;
  #isOver = false;
  #isPaused = false;
  /** Resumes `#serve` while it waits for work. */
  #wake: (() => void) | undefined;
  /** The number of requests in the current batch. */
  #running = 0;

  constructor(
    deps: CoordinatorDependencies,
    replica: Replica,
    machine: KeyValueMachine,
    stats: CoordinatorStats,
    waits: KeptWaits,
  ) {
    const finisher = new Finisher(deps, () => this.#wake?.());
    const draftCache = new DraftCache(DRAFT_CACHE_BYTES);
    this.replica = replica;
    this.term = replica.term;
    this.epoch = deps.epoch();
    this.finisher = finisher;
    this.#deps = deps;
    this.#machine = machine;
    this.#waits = waits;
    const queue = new RequestQueue(deps, finisher, replica);
    this.#context = {
      deps,
      replica,
      machine,
      finisher,
      draftCache,
      stats,
      queue,
      isOver: () => this.#isOver,
    };
    this.#queue = queue;
    this.#serve().catch(deps.fail);
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** The number of requests without a response. */
  get waiting(): number {
    return this.#queue.length + this.#running;
  }

  /** Whether no batch runs, and all groups have acknowledged the outcomes of the earlier ones. */
  get isIdle(): boolean {
    return this.#running === 0 && this.finisher.awaited.size === 0;
  }

  /** While the generation is paused, it begins no batch. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#wake?.();
  }

  add(request: AtomicRequest, sink: ReplySink, requestId: number): void {
    this.#queue.add(request, sink, requestId);
    // Start the batch at the end of the turn, so that the other requests of this turn can join it.
    if (this.#wake !== undefined && !this.finisher.isBusy) this.#deps.env.clock.endOfTurn(this.#wake);
  }

  tick(): void {
    this.#queue.expire();
    if (this.#wake === undefined) return;
    // The records of finished batches are normally deleted along with the next batch's commit. With an empty
    // queue no commit is coming, so log the deletion on its own.
    const forget = this.#queue.length === 0 ? this.#forget() : [];
    if (forget.length > 0) this.#log(forget).catch(this.#deps.fail);
    this.#wake?.();
  }

  end(): void {
    this.#isOver = true;
    this.finisher.stop();
    this.#queue.failAll(notLeader());
    this.#wake?.();
  }

  /**
   * The main loop: logs the start, completes the work of earlier generations, and then runs one batch after
   * the other.
   */
  async #serve(): Promise<void> {
    await this.#log([{ kind: "start" }]);
    // Stop if this node lost its leadership during the `await`: `commits.generation` below could then be the
    // number of the new leader's generation.
    if (!this.replica.isLeader || this.replica.term !== this.term) this.end();
    if (this.#isOver) return;
    const { generation } = this.#machine.commits;
    const records = this.#machine.commits.records.map((record) => this.#waits.outcomeOf(record));
    for (const record of records) this.finisher.add(record);
    // Send every shard an abort that carries the new generation's number. The shard then releases the locks
    // of uncommitted batches, and refuses earlier generations.
    this.finisher.add(abortOf({ generation, number: 0 }, shardsIn(shardRange(0, this.#deps.shards()))));
    // With `mayOverlap`, requests that are already queued start as the next batch before the participants
    // have acknowledged the previous batch. That saves each participant a log entry, because one entry can
    // hold both the old commit and the new locks.
    let mayOverlap = false;
    const { clock } = this.#deps.env;
    for (let number = 1; !this.#isOver; ) {
      const requests = this.#takeRequests(mayOverlap);
      this.#running = requests.length;
      const startedMs = clock.nowMs();
      mayOverlap = false;
      if (requests.length === 0) await this.#work();
      else if (await this.#runBatch({ generation, number: number++ }, requests))
        mayOverlap = clock.nowMs() - startedMs < OVERLAPPED_MS_MAX;
    }
  }

  #takeRequests(mayOverlap: boolean): PendingRequest[] {
    const isReady = (mayOverlap || !this.finisher.isBusy) && this.finisher.bytes <= RECORD_BYTES_MAX;
    return isReady && !this.#isPaused ? this.#queue.take(this.#machine.sessions) : [];
  }

  /**
   * Locks and runs a batch, logs the decision, and replies to the clients. Resolves to whether the batch was
   * committed. The replies need not wait for the participants, because the keys stay locked until the
   * participants have applied the new values.
   */
  async #runBatch(id: BatchId, requests: PendingRequest[]): Promise<boolean> {
    const { stats } = this.#context;
    const Batch = piecesOf(requests[0]!) === undefined ? CoordinatorBatch : BundleBatch;
    const takenMs = this.#deps.env.clock.nowMs();
    const decision = await new Batch(this.#context, id, requests).decide();
    const { answers, shards, silent, mutations, timeMs, revision } = decision;
    this.#queue.putBack(decision.postponed);
    this.#queue.returnLate(takenMs);
    if (this.#isOver) this.#queue.failAll(notLeader());
    for (const { pending } of answers) this.#queue.executed(pending);
    if (decision.unused.length > 0) this.finisher.add(abortOf(id, decision.unused), silent);
    if (answers.length === 0) {
      stats.aborts++;
      this.finisher.add(abortOf(id, shards), silent);
      return false;
    }
    const completions = answers
      .filter(({ pending }) => pending.stamp.session !== 0 && pending.remembered === undefined)
      .map(({ pending, response }) => ({ shard: COORDINATOR_SHARD, stamp: pending.stamp, response }));
    const commit = { kind: "commit", id, shards, mutations, isStrict: true } as const;
    // Remember the clients that block in this batch, for example in BLPOP. A generation that has ended must
    // not call `add`, which could discard the blocked clients of a batch that the next generation is
    // committing.
    if (!this.#isOver) this.#waits.add(id, decision.waits, this.#machine.commits.records);
    const error = await this.#log([...this.#forget(), commit], { timeMs, revision, completions }, () =>
      answers.some(({ pending }) => pending.sink.isPatient?.(pending.requestId)),
    );
    if (error !== undefined) {
      stats.aborts++;
      for (const { request, sink, requestId } of answers.map(({ pending }) => pending))
        sink.reply(requestId, request.kind === "query" && error.error === "TIMEOUT" ? READ_FAILED : error);
      return false;
    }
    this.#count(answers);
    // Hand the batch's commit record to the finisher, which sends the record to the participants. If the
    // record is missing, a snapshot from a new leader has replaced this replica's state, and that leader
    // finishes the batch.
    const record = this.#machine.commits.records.findLast((stored) => compareBatchIds(stored.id, id) === 0);
    if (record !== undefined) this.finisher.add(this.#waits.outcomeOf(record), silent, decision.parts);
    for (const { pending, response, reports } of answers) {
      for (const report of reports) report();
      pending.sink.reply(pending.requestId, response);
    }
    return true;
  }

  /** Adds a committed batch to the statistics and the samples. */
  #count(answers: readonly Answer[]): void {
    const { env, sampler } = this.#deps;
    const { stats } = this.#context;
    let count = 0;
    for (const { pending, steps, keys } of answers) {
      count += steps;
      if (keys !== undefined && sampler.isDue()) sampler.record(pending.request.keyspace, keys());
    }
    stats.batches++;
    stats.steps += count;
    stats.backlog.batchCommitted(count + this.#queue.steps, answers[0]!.pending.startedMs, env.clock.nowMs());
  }

  /**
   * Writes commands to the log of the coordinator's group, and waits until they are applied. An error leaves
   * it unknown whether the commands were committed, so an error ends this generation. The next generation
   * reads the outcome from the log.
   */
  async #log(
    commands: readonly BatchCommand[],
    commit?: CoordinatorWrite["commit"],
    isPatient = (): boolean => false,
  ): Promise<ErrorResponse | undefined> {
    if (this.#isOver) return notLeader();
    const write = { kind: "coordinatorWrite", term: this.term, commands, ...(commit && { commit }) } as const;
    const response = await new Promise<ClientResponse>((resolve) =>
      this.replica.locks.write(
        write,
        { reply: (_id, result) => resolve(result), isPatient },
        0,
        this.#deps.env.clock.nowMs(),
      ),
    );
    if (response.kind !== "error") return undefined;
    this.end();
    return response;
  }

  #forget(): readonly BatchCommand[] {
    const ids = this.finisher.takeFinished();
    return ids.length === 0 ? [] : [{ kind: "forget", ids }];
  }

  async #work(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    this.#wake = undefined;
  }
}
