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
 * The coordinator stores a commit record for each batch until all participants have applied the batch. No
 * batch starts while these records exceed this size, because they must fit into the 64 MiB header of a
 * snapshot. A single unavailable group never causes that: at most two records wait for it, and two records
 * stay below this size.
 */
const RECORD_BYTES_MAX = 32 * 1024 * 1024;
const KEPT_PAGES_BYTES = 4 * 1024 * 1024;
/**
 * A batch normally requests its locks while the previous batch still holds its own, so a popular key may
 * never be unlocked. After a batch that took longer than this, the next batch waits until the locks are
 * released. That gives waiting commands such as BLPOP a chance to run.
 */
const OVERLAPPED_MS_MAX = 50;
const READ_FAILED = errorResponse(
  "UNAVAILABLE",
  "the coordinator lost its leadership before a majority confirmed this read",
);

const scratch = new ByteWriter();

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
    // Send an abort with the new generation's number to all shards. It releases the locks of batches that
    // were never committed, and makes the shards refuse earlier coordinators.
    this.finisher.add(abortOf({ generation, number: 0 }, shardsIn(shardRange(0, this.#deps.shards()))));
    // `mayOverlap` lets the next batch start before the participants have acknowledged the previous batch. A
    // participant can then log the old commit and the new locks in one entry. Only requests that are already
    // queued start early. Later requests wait for the acknowledgements, and so form a larger batch.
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
    // Remember which clients this batch has blocked, as in BLPOP. Skip that if this generation has ended:
    // `add` also discards the clients of all uncommitted batches, and the next generation may be committing
    // one.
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
    // Hand the batch's commit record to the finisher, which sends it to the participants. The record is
    // missing only if this replica has meanwhile installed a snapshot from a new leader, which then finishes
    // the batch.
    const record = this.#machine.commits.records.findLast((stored) => compareBatchIds(stored.id, id) === 0);
    if (record !== undefined) this.finisher.add(this.#waits.outcomeOf(record), fetcher.silent);
    for (const { pending, response, trial } of runs.list) {
      for (const report of trial.reports) report();
      pending.sink.reply(pending.requestId, response);
    }
    return true;
  }

  /**
   * Writes commands to the log of the coordinator's group, and waits until they are applied. After an error,
   * the commands may or may not be committed. So this generation ends, and the next one finds out from the
   * log.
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
