import { ByteWriter } from "../../protocol/cbor.ts";
import { type AtomicRequest, COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { Term } from "../../protocol/ids.ts";
import { type BatchCommand, type BatchId, compareBatchIds } from "../../protocol/log/batch-commands.ts";
import { encodeMutations } from "../../protocol/log/mutations.ts";
import type { ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import { shardRange, shardsIn } from "../../protocol/shard-range.ts";
import { KeptPages } from "../data/tree/kept-pages.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import type { CoordinatorWrite } from "../replica/write/group-write.ts";
import { notLeader } from "../replica/write/write-queue.ts";
import { type BatchContext, CoordinatorBatch } from "./batch.ts";
import type { CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { abortOf, Finisher } from "./finisher.ts";
import type { KeptWaits } from "./kept-waits.ts";
import { type PendingRequest, RequestQueue } from "./request-queue.ts";

/**
 * No batch starts while the unfinished commit records exceed this size, because all of them must fit into the
 * head of a snapshot (64 MiB). An unavailable group holds up at most two records. Two records of the maximum
 * size stay within this limit, so batches on the other groups can continue.
 */
const RECORD_BYTES_MAX = 32 * 1024 * 1024;
const KEPT_PAGES_BYTES = 4 * 1024 * 1024;
/**
 * Normally the next batch requests its locks while the previous one is still being finished. After a batch
 * that took longer than this, the next batch waits instead. Blocking commands that have waited this long are
 * sent again (`withoutPop`), and need a moment in which their keys are unlocked.
 */
const OVERLAPPED_MS_MAX = 50;
const READ_FAILED = errorResponse(
  "UNAVAILABLE",
  "the coordinator lost its leadership before a majority confirmed this read",
);

const scratch = new ByteWriter();

/**
 * One term of office of the coordinator. It begins with a `start` in the log of the coordinator's group,
 * which assigns it a number above all earlier ones. It ends when the node loses its leadership, a write to
 * that log fails, or the epoch changes. Participants refuse the batches of a generation once they have heard
 * from a later one, much as Raft refuses old terms.
 *
 * A successor learns the unfinished commits from the log. Even on the same node, it inherits nothing from
 * memory but `KeptWaits`.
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
    const keptPages = new KeptPages(KEPT_PAGES_BYTES);
    this.replica = replica;
    this.term = replica.term;
    this.epoch = deps.epoch();
    this.finisher = finisher;
    this.#deps = deps;
    this.#machine = machine;
    this.#waits = waits;
    const queue = new RequestQueue(deps, finisher, replica);
    this.#context = { deps, replica, machine, finisher, keptPages, stats, queue, isOver: () => this.#isOver };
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

  add(request: AtomicRequest, sink: ReplySink, requestId: number): void {
    this.#queue.add(request, sink, requestId);
    // Start the batch at the end of the turn, so that the other requests of this turn can join it.
    if (this.#wake !== undefined && !this.finisher.isBusy) this.#deps.env.clock.endOfTurn(this.#wake);
  }

  tick(): void {
    this.#queue.expire();
    if (this.#wake === undefined) return;
    // An idle coordinator deletes its finished commit records in an entry of their own. A busy coordinator
    // deletes them in the entry of its next commit.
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
    // The replica may have applied a later leader's `start` together with this one. The stored generation
    // number would then be that leader's, and must not be used here.
    if (!this.replica.isLeader || this.replica.term !== this.term) this.end();
    if (this.#isOver) return;
    const { generation } = this.#machine.commits;
    const records = this.#machine.commits.records.map((record) => this.#waits.outcomeOf(record));
    for (const record of records) this.finisher.add(record);
    // The fence is an abort that is sent to all shards. It releases the locks of batches that were never
    // committed, and makes all shards refuse earlier coordinators.
    this.finisher.add(abortOf({ generation, number: 0 }, shardsIn(shardRange(0, this.#deps.shards()))));
    // If requests are waiting when a batch commits, the next batch starts at once. Its lock requests then
    // follow the previous batch's `finishBatch` requests, and share log entries with them. Otherwise new
    // requests wait until `finishBatch` is acknowledged, and so form a larger batch.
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
    return isReady ? this.#queue.take(this.#machine.sessions) : [];
  }

  /**
   * Locks and runs a batch, logs the decision, and replies to the clients. Resolves to whether the batch was
   * committed. The replies need not wait for the participants, because the keys stay locked until the
   * participants have applied the new values.
   */
  async #runBatch(id: BatchId, requests: PendingRequest[]): Promise<boolean> {
    const { stats } = this.#context;
    const batch = new CoordinatorBatch(this.#context, id, requests);
    await batch.prepare();
    this.#queue.putBack(batch.postponed);
    if (this.#isOver) this.#queue.failAll(notLeader());
    const { runs, fetcher } = batch;
    const shards = [...fetcher.shards];
    if (runs.list.length === 0) {
      stats.aborts++;
      this.finisher.add(abortOf(id, shards), fetcher.silent);
      return false;
    }
    const completions = runs.list
      .filter(({ pending }) => pending.stamp.session !== 0 && pending.remembered === undefined)
      .map(({ pending, response }) => ({ shard: COORDINATOR_SHARD, stamp: pending.stamp, response }));
    this.#deps.host.budget.work.keepAlive();
    const commit = {
      kind: "commit",
      id,
      shards,
      mutations: encodeMutations(scratch, runs.mutations),
      isStrict: runs.list.some(({ steps }) => steps.isStrict),
    } as const;
    // `KeptWaits` is shared between generations, and `add` discards old waits. An ended generation must not
    // call it, because it could discard the waits of a commit that its successor has in flight.
    if (!this.#isOver) this.#waits.add(id, batch.waits, this.#machine.commits.records);
    const error = await this.#log([...this.#forget(), commit], {
      timeMs: batch.timeMs,
      revision: runs.revision,
      completions,
    });
    if (error !== undefined) {
      stats.aborts++;
      for (const { request, sink, requestId } of runs.list.map(({ pending }) => pending))
        sink.reply(requestId, request.kind === "query" && error.error === "TIMEOUT" ? READ_FAILED : error);
      return false;
    }
    stats.batches++;
    for (const { steps } of runs.list) stats.steps += steps.count;
    // The record is missing only if a snapshot has replaced the state since the commit. Another node leads
    // then, and finishes the batch.
    const record = this.#machine.commits.records.findLast((stored) => compareBatchIds(stored.id, id) === 0);
    if (record !== undefined) this.finisher.add(this.#waits.outcomeOf(record), fetcher.silent);
    for (const { pending, response, trial } of runs.list) {
      for (const report of trial.reports) report();
      pending.sink.reply(pending.requestId, response);
    }
    return true;
  }

  /**
   * Writes commands to the log of the coordinator's group. Resolves to `undefined` once they are applied, or
   * to an error. After an error it may be unknown whether they were committed, so this generation ends. The
   * next generation's `start` comes later in the log, so that generation finds the outcome in the commit
   * records.
   */
  async #log(
    commands: readonly BatchCommand[],
    commit?: CoordinatorWrite["commit"],
  ): Promise<ErrorResponse | undefined> {
    if (this.#isOver) return notLeader();
    const write = { kind: "coordinatorWrite", term: this.term, commands, ...(commit && { commit }) } as const;
    const response = await new Promise<ClientResponse>((resolve) =>
      this.replica.locks.write(
        write,
        { reply: (_id, result) => resolve(result) },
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
