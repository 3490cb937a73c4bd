import { ByteWriter, CborReader } from "../../protocol/cbor.ts";
import type { KeyWait } from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { type BatchId, SHARD_LIST } from "../../protocol/log/batch-commands.ts";
import { decodeMutations, encodeMutations, type Mutation } from "../../protocol/log/mutations.ts";
import { hasShard } from "../../protocol/shard-range.ts";
import type { CommitRecord } from "../replica/locks/commit-records.ts";
import { LARGE_RETRY_MS } from "../time/pauses.ts";
import type { CoordinatorDependencies } from "./dependencies.ts";
import { byGroup, exchange, pause, RETRY_MS } from "./participants.ts";

/**
 * The commit or abort of a batch. `waits` lists the keys on which blocking commands, such as BLPOP, begin or
 * stop waiting.
 */
export interface Outcome extends CommitRecord {
  readonly waits: readonly KeyWait[];
}

/** An outcome that some participants have not acknowledged yet. */
interface Finish {
  readonly record: Outcome;
  /** Decoded once `parts` lacks a group. */
  mutations: readonly Mutation[] | undefined;
  /** The encoded mutations for each group, cached for retries. The key lists the group's shards: "4,5,6". */
  readonly parts: Map<string, Uint8Array>;
  /** The shards that have not acknowledged the outcome. */
  readonly due: Set<ShardId>;
  readonly inFlight: Set<ShardId>;
  /**
   * The shards that did not answer this batch's lock request in time. The next batch starts without waiting
   * for their acknowledgement.
   */
  readonly silent: ReadonlySet<ShardId>;
  /** On the clock `ReplicaHost.runningMs`, like all times of the finisher. */
  readonly sinceMs: number;
}

const NO_SHARDS: ReadonlySet<ShardId> = new Set();
const NO_BYTES = new Uint8Array(0);
const scratch = new ByteWriter();

/**
 * Returns the outcome that tells participants to release a batch's locks without writing. An abort is not
 * logged, because a new coordinator aborts every batch that has no commit record (presumed abort).
 */
export function abortOf(id: BatchId, shards: readonly ShardId[]): Outcome {
  return { id, shards, mutations: NO_BYTES, timeMs: 0, waits: [] };
}

/**
 * The second phase of two-phase commit: sends each batch's outcome (commit or abort) to the participants, and
 * retries until all have acknowledged it.
 *
 * A shard that has heard of batch 8 ignores batch 7. So each shard gets its outcomes one at a time and in
 * order.
 */
export class Finisher {
  readonly #deps: CoordinatorDependencies;
  readonly #onProgress: () => void;
  #finishes: Finish[] = [];
  #finished: BatchId[] = [];
  #isStopped = false;

  constructor(deps: CoordinatorDependencies, onProgress: () => void) {
    this.#deps = deps;
    this.#onProgress = onProgress;
  }

  /** The size of the commit records that cannot be deleted yet. */
  get bytes(): number {
    return this.#finishes.reduce((sum, { record }) => sum + record.mutations.length, 0);
  }

  /**
   * Whether the next batch should wait, because a shard has not acknowledged the latest batch's outcome. A
   * shard that is overdue does not count.
   */
  get isBusy(): boolean {
    const last = this.#finishes.at(-1);
    return last !== undefined && [...last.due].some((shard) => !this.#isOverdue(last, shard));
  }

  /** For each shard that owes an acknowledgement, the time since which the coordinator has waited for it. */
  get awaited(): ReadonlyMap<ShardId, number> {
    const awaited = new Map<ShardId, number>();
    for (const { due, sinceMs } of this.#finishes.toReversed())
      for (const shard of due) awaited.set(shard, sinceMs);
    return awaited;
  }

  /**
   * If the shard's group is overdue with acknowledging a batch's outcome, returns the time at which the wait
   * began. An overdue group is probably unavailable, so new batches do not ask it for locks.
   */
  behindSinceMs(shard: ShardId): number | undefined {
    for (const finish of this.#finishes) {
      if (finish.silent.size === 0 && !this.#isOld(finish)) continue;
      const group = this.#deps.groupOf(shard);
      for (const other of finish.due)
        if (hasShard(group, other) && this.#isOverdue(finish, other)) return finish.sinceMs;
    }
    return undefined;
  }

  /** `parts` may hold the record's mutations for some groups already: see `Finish.parts`. */
  add(record: Outcome, silent = NO_SHARDS, parts = new Map<string, Uint8Array>()): void {
    const sinceMs = this.#deps.host.runningMs;
    this.#finishes.push({
      record,
      mutations: undefined,
      parts,
      due: new Set(record.shards),
      inFlight: new Set(),
      silent,
      sinceMs,
    });
    this.#send();
  }

  /** Returns and forgets the committed batches that all participants have applied. */
  takeFinished(): readonly BatchId[] {
    const finished = this.#finished;
    this.#finished = [];
    return finished;
  }

  stop(): void {
    this.#isStopped = true;
  }

  #isOld({ sinceMs }: Finish): boolean {
    return this.#deps.host.runningMs >= sinceMs + this.#deps.timings.silentMs;
  }

  #isOverdue(finish: Finish, shard: ShardId): boolean {
    return finish.silent.has(shard) || this.#isOld(finish);
  }

  #send(): void {
    if (this.#isStopped) return;
    for (const { record, due } of this.#finishes)
      if (due.size === 0 && record.timeMs > 0) this.#finished.push(record.id);
    this.#finishes = this.#finishes.filter(({ due }) => due.size > 0);
    const earlier = new Set<ShardId>();
    for (const finish of this.#finishes) {
      const ready = [...finish.due].filter((shard) => !earlier.has(shard) && !finish.inFlight.has(shard));
      for (const shard of finish.due) earlier.add(shard);
      for (const shards of byGroup(this.#deps, ready, (shard) => shard))
        this.#sendTo(shards, finish).catch(this.#deps.fail);
    }
  }

  async #sendTo(shards: readonly ShardId[], finish: Finish): Promise<void> {
    const { record, parts, due, inFlight } = finish;
    const listed = new Set(shards);
    const name = shards.join();
    if (!parts.has(name)) {
      this.#deps.host.work.keepAlive();
      finish.mutations ??= decodeMutations(record.mutations);
      const own = finish.mutations.filter(({ shard }) => listed.has(shard));
      parts.set(name, encodeMutations(scratch, own));
    }
    for (const shard of shards) inFlight.add(shard);
    const response = await exchange(this.#deps, {
      kind: "finishBatch",
      shard: shards[0]!,
      id: record.id,
      shards,
      commitMs: record.timeMs,
      isStrict: true,
      mutations: parts.get(name)!,
      waits: record.waits.filter(({ shard }) => listed.has(shard)),
    });
    // If the group has split, it acknowledges only the shards that it still serves. The rest stay in `due`,
    // and `#send` sends the outcome to their new group.
    const acknowledged = response === undefined ? [] : SHARD_LIST.decode(new CborReader(response));
    // Each attempt with a large part makes both nodes pause.
    const isLarge = parts.get(name)!.length > this.#deps.host.time.pauses.largeBytes;
    if (acknowledged.length === 0) await pause(this.#deps, isLarge ? LARGE_RETRY_MS : RETRY_MS);
    for (const shard of acknowledged) due.delete(shard);
    for (const shard of shards) inFlight.delete(shard);
    this.#send();
    if (acknowledged.length > 0) this.#onProgress();
  }
}
