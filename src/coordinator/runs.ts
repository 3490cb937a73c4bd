import { ByteWriter } from "../../protocol/cbor.ts";
import { COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { NO_ROOM_YET } from "../../protocol/client/participant-requests.ts";
import { decodeTransactionResult, encodeTransactionResult } from "../../protocol/client/transaction-codec.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { BATCH_REVISIONS } from "../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { encodeMutations, type Mutation } from "../../protocol/log/mutations.ts";
import { widthOf } from "../../protocol/shard-range.ts";
import { LOWEST_LIMITS, type StepLimits } from "../../protocol/step-limits.ts";
import type { Trial } from "../data/command-runner.ts";
import { transactionTooLarge } from "../data/errors.ts";
import { executeWrite, mayAddData } from "../data/requests.ts";
import { copiedValue } from "../data/responses.ts";
import { seededRandom } from "../lib/prng.ts";
import { failureResponse } from "../net/request-failure.ts";
import type { KeyLayout } from "../replica/group-scope.ts";
import { HEAD_BYTES_MAX, SESSIONS_BYTES_MAX } from "../replica/snapshot/snapshot-head.ts";
import { holdsReceipts } from "../replica/state/hidden-keyspaces.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import { loggedBytesOf } from "../replica/write/compact-mutations.ts";
import { needsRoom } from "../replica/write/group-write.ts";
import { Overlay } from "../replica/write/overlay.ts";
import { FULL_EDITED_BYTES, FULL_LOGGED_BYTES } from "../replica/write/write-sizes.ts";
import { WriteTransaction } from "../replica/write/write-transaction.ts";
import { type CoordinatorDependencies, fetchedBytesMax } from "./dependencies.ts";
import type { FetchedKeys } from "./fetched-keys.ts";
import { Misses } from "./misses.ts";
import { ReplayedClock } from "./replayed-clock.ts";
import { hasSeveralSteps, type PendingRequest } from "./request-queue.ts";

/**
 * Requests whose keyspace must evict keys first are retried at multiples of this time. So they share a batch,
 * in which the first in line gets the room.
 */
const ROOM_RETRY_MS = 10;

/** One execution of a request. It sees the writes of the requests before it in the batch. */
export interface Run {
  readonly pending: PendingRequest;
  readonly response: WriteResponse;
  readonly trial: Trial;
  readonly misses: Misses;
  /** The index of the run's first mutation in `Runs.mutations`. */
  readonly start: number;
  /**
   * The index in `Runs.list` of the first run to repeat if this run is discarded. Normally it is this run's
   * own index.
   *
   * It is lower if an earlier run called a Lua function on incomplete data. The function's variables can be
   * reset only to their values before that call, so all runs since the call must be repeated.
   */
  readonly repeatsFrom: number;
  /** How much of the batch's capacity this run uses. The batch is full when the shares add up to 1. */
  readonly share: number;
  /** About how much the run adds to the commit. */
  readonly bytes: number;
  readonly steps: number;
  /**
   * The latest time that the command TIME has returned in this batch so far. The next run starts from it, so
   * that TIME never goes back.
   */
  readonly latestWallMs: number;
}

/** An upper bound on the bytes that encoding adds to a mutation's key and value. */
const MUTATION_BYTES = 80;
/**
 * A client that blocks, as in BLPOP, adds to the size of the commit. The estimate is `WAIT_BYTES`, plus its
 * key and its `queue`, plus `CHARACTER_BYTES` per character of the user name and the node name.
 */
const WAIT_BYTES = 128;
const CHARACTER_BYTES = 3;
/**
 * The maximum size of one request's writes and response, unless it is a single step. The whole batch then
 * fits into a frame of ordinary size.
 */
const RUN_BYTES_MAX = 14 * 1024 * 1024;
/**
 * The same for a pop with a receipt, which must be able to take the largest element from the longest key.
 * Half of these bytes are the response, which is not sent to the participants.
 */
const POP_BYTES_MAX = 2 * VALUE_BYTES_MAX + 7 * KEY_BYTES_MAX + 4096;
/**
 * The same for a single step. It must fit into the head of a snapshot, beside the records of earlier batches.
 */
const STEP_BYTES_MAX = HEAD_BYTES_MAX - SESSIONS_BYTES_MAX - 48 * 1024 * 1024;

const scratch = new ByteWriter();

/**
 * Executes the requests of a batch, in order, on the keys fetched so far. If a request needs a key that is
 * not fetched yet, `batch.ts` discards the run, fetches the key, and runs the request again.
 *
 * A write gets its real revision only later, from the group that stores the key. Until then, the key has a
 * temporary revision above `BATCH_REVISIONS`, which differs from every real one. So a later "write if the
 * revision is still 7" in the same batch correctly sees that the key has changed.
 */
export class Runs {
  readonly list: Run[] = [];
  readonly #deps: CoordinatorDependencies;
  readonly #machine: Pick<KeyValueMachine, "data" | "gate">;
  readonly #keys: FetchedKeys;
  readonly #overlay: Overlay;
  readonly #transaction: WriteTransaction;
  readonly #layout: KeyLayout;
  readonly #clocks = new Map<PendingRequest, ReplayedClock>();
  #revision: number;
  /**
   * The first run that called a Lua function before all keys of the run were locked and fetched. The function
   * may have stored wrong data in its library's variables. `undo` restores the variables.
   */
  #firstInDoubt:
    | { readonly undo: () => boolean; readonly index: number; readonly misses: Misses }
    | undefined;
  /** Whether the keys were fetched without locks. If so, no run is final until `confirm` is called. */
  isProvisional = false;
  /** Whether the batch has several requests. */
  isShared = false;
  /** Whether the batch has tried to fetch all pages for a long run. */
  hasFetchedWhole = false;
  #hasUndoneChanges = false;

  constructor(
    deps: CoordinatorDependencies,
    machine: Pick<KeyValueMachine, "data" | "gate">,
    keys: FetchedKeys,
  ) {
    this.#deps = deps;
    this.#machine = machine;
    this.#keys = keys;
    this.#overlay = new Overlay(keys, deps.host.time.charge);
    this.#transaction = new WriteTransaction(keys, this.#overlay, deps.host.work);
    this.#layout = { shards: widthOf(keys.shards), slotOfKeyspace: () => undefined };
    this.#revision = BATCH_REVISIONS + machine.data.revision;
  }

  get mutations(): readonly Mutation[] {
    return this.#overlay.mutations;
  }

  get nowMs(): number {
    return this.#transaction.nowMs;
  }

  /**
   * The revision that the coordinator's group must have after the commit. The ids of new collections are
   * counted up from the group's revision, so the next batch would reuse ids if the revision stayed the same.
   */
  get revision(): number {
    return this.#revision - BATCH_REVISIONS;
  }

  get isFull(): boolean {
    return this.list.reduce((sum, { share }) => sum + share, 0) >= 1;
  }

  /** Sets the time of the batch. This discards all runs, because their results may depend on the time. */
  setTime(nowMs: number, wallMs: number): void {
    this.truncate(0);
    this.#transaction.setTime(nowMs, wallMs);
    this.#keys.setTime(nowMs);
  }

  /**
   * Discards the run at `index` and all later ones. Earlier runs go too if their changes to Lua variables may
   * have to be undone.
   */
  truncate(index: number): void {
    const length = this.list[index]?.repeatsFrom;
    if (length === undefined) return;
    // Even a draft without writes may hold a value that is fetched again.
    this.#overlay.drafts.clear();
    this.#overlay.truncate(this.list[length]!.start);
    this.list.length = length;
  }

  /**
   * Executes a request after the earlier runs, and appends its run to `list`.
   *
   * A key that is not fetched yet reads as missing, up to `guessesMax` times. The run can thus continue and
   * reveal which other keys it needs.
   *
   * Returns `false` if the request must wait for a later batch: either its keyspace must evict keys first, or
   * the request needs the revision of a write in this batch. That revision is not assigned yet.
   */
  add(pending: PendingRequest, guessesMax: number): boolean {
    const { request, remembered, refusal, seed } = pending;
    const roomBytes = this.#keys.roomIn(request.keyspace);
    const mayRun = remembered === undefined && refusal === undefined;
    if (
      roomBytes === NO_ROOM_YET &&
      mayRun &&
      request.kind !== "query" &&
      needsRoom(request, this.#deps.runner)
    ) {
      pending.notBeforeMs = (Math.floor(this.#deps.env.clock.nowMs() / ROOM_RETRY_MS) + 1) * ROOM_RETRY_MS;
      return false;
    }
    const transaction = this.#transaction;
    const start = this.mutations.length;
    const index = this.list.length;
    const repeatsFrom = this.#firstInDoubt?.index ?? index;
    const misses = new Misses(guessesMax, roomBytes);
    let steps = 0;
    const clock = this.#clockOf(pending);
    const trial = {
      random: seededRandom(seed),
      wallMs: () => clock.read(),
      reports: [] as (() => void)[],
      waits: [],
      failedReads: () => misses.errors,
      isInDoubt: () =>
        this.isProvisional ||
        !this.#keys.confirms(misses) ||
        this.list.some((run) => !this.#keys.confirms(run.misses)),
      undoLater: (undo: () => boolean) => {
        this.#firstInDoubt ??= { undo, index, misses };
      },
      stepEnded: (): void => void steps++,
      longRuns: {
        admits: () => this.#admitsLongRun(pending, misses),
        begun: (): void => {
          pending.search.hasRunLong = true;
        },
      },
    };
    this.#keys.misses = misses;
    const fullShards = this.#keys.fullShardsIn(request.keyspace);
    const policy = {
      limits: this.#limitsOf(pending),
      roomBytes,
      onRefusal: fullShards && (() => void trial.reports.push(() => this.#deps.refused(request.keyspace))),
      fullShards,
      isReadOnlyCopy: () => this.#machine.data.importKind === "readOnly",
      hasLevel10: this.#deps.hasLevel10,
    };
    let response: WriteResponse | undefined;
    let bytes = 0;
    try {
      transaction.begin(COORDINATOR_SHARD, request.keyspace, this.#revision + 1, this.#layout, policy);
      response =
        remembered ??
        refusal ??
        this.#machine.gate.validate(request.keyspace) ??
        this.#execute(pending, trial);
      bytes = this.#measure(response, trial, this.#isLarge(pending));
    } catch (error) {
      response = failureResponse(error, this.#deps.env.log);
      trial.waits.length = 0;
    }
    this.#revision = transaction.writes.finalRevision;
    if (response === undefined || response.kind === "error") transaction.writes.abort();
    if (response === undefined) return false;
    for (const { kind, shard, keyspace } of transaction.writes.mutations())
      if (kind === "clear") misses.others.push({ kind: "shard", shard, keyspace });
    const share = Math.max(
      bytes / FULL_LOGGED_BYTES,
      transaction.writes.sizes.editedBytes / FULL_EDITED_BYTES,
      roomBytes > NO_ROOM_YET ? transaction.writes.sizes.addedBytes / roomBytes : 0,
    );
    this.list.push({
      pending,
      response,
      trial,
      misses,
      start,
      repeatsFrom,
      share,
      bytes,
      steps,
      latestWallMs: clock.latestMs,
    });
    return true;
  }

  /**
   * Undoes what a Lua function has stored in its library's variables during a run whose keys were not all
   * locked and fetched. The run must then be repeated. Call this method before any request outside the batch
   * can run and see the wrong values.
   */
  undoVariables(): void {
    if (this.#firstInDoubt?.undo()) {
      if (this.isProvisional) this.#hasUndoneChanges = true;
      else this.#firstInDoubt.misses.reject();
    }
    this.#firstInDoubt = undefined;
  }

  /**
   * Returns the final run of a read whose keys were fetched without locks.
   *
   * If the read changed Lua variables and `undoVariables` has reverted them, the read runs again to redo the
   * changes. Returns `undefined` if the second run needs keys that are not fetched.
   */
  confirm(): Run | undefined {
    const [provisional] = this.list;
    this.isProvisional = false;
    if (provisional === undefined || !this.#hasUndoneChanges) return provisional;
    this.truncate(0);
    this.add(provisional.pending, 0);
    this.undoVariables();
    return this.list.find(({ misses }) => this.#keys.confirms(misses));
  }

  /** The steps of a pipeline keep the lowest limits. Its sender repeats a step that exceeds them alone. */
  #isLarge(pending: PendingRequest): boolean {
    return "commands" in pending.request && !hasSeveralSteps(pending) && this.#deps.hasLevel10();
  }

  #limitsOf(pending: PendingRequest): StepLimits {
    const limits = this.#deps.stepLimits();
    // A larger value must undo its whole step, and not fail as one command of a transaction.
    return this.#isLarge(pending) ? limits : { ...LOWEST_LIMITS, bulkBytesMax: limits.bulkBytesMax };
  }

  /**
   * A long run should be the last one. So a step first gets its collections whole, the keys that it has
   * guessed at, and a batch of its own.
   */
  #admitsLongRun(pending: PendingRequest, misses: Misses): "first" | "again" | undefined {
    if (hasSeveralSteps(pending) || misses.errors > 0) return undefined;
    const lacksPages =
      !this.hasFetchedWhole && this.#keys.remainingPages(fetchedBytesMax(this.#deps)).length > 0;
    const lacksKeys = !pending.search.isLong && misses.guesses.size > 0;
    if (!this.isShared && !lacksPages && !lacksKeys) return pending.search.hasRunLong ? "again" : "first";
    pending.search.isLong = true;
    pending.isAlone ||= this.isShared;
    misses.reject();
    return undefined;
  }

  #clockOf(pending: PendingRequest): ReplayedClock {
    const clock = this.#clocks.get(pending) ?? new ReplayedClock(this.#deps.env.clock);
    this.#clocks.set(pending, clock);
    clock.rewind(this.list.at(-1)?.latestWallMs ?? 0);
    return clock;
  }

  #execute({ request }: PendingRequest, trial: Trial): WriteResponse | undefined {
    const { host, runner } = this.#deps;
    const transaction = this.#transaction;
    if (request.kind === "call" || request.kind === "query") {
      const reply = runner.run(request, transaction, host.work, trial);
      return reply instanceof Uint8Array ? copiedValue(reply) : reply;
    }
    if (mayAddData(request)) transaction.expectRoom();
    const response = host.work.measure(() => executeWrite(transaction, request));
    transaction.reserve(0);
    trial.stepEnded();
    return response.kind === "value" ? withoutBatchRevisions(response.value, transaction.revision) : response;
  }

  /**
   * Estimates how many bytes the current request adds to the commit. Throws `TransactionAborted` if they
   * exceed the limit.
   */
  #measure(response: WriteResponse | undefined, { waits }: Trial, isLarge: boolean): number {
    const mutations = this.#transaction.writes.mutations();
    const replyBytes = response?.kind === "value" ? (response.value?.length ?? 0) : 0;
    const waitBytes = waits.reduce((sum, wait) => sum + bytesOfWait(wait), 0);
    const otherBytes = waitBytes + replyBytes;
    const estimate = mutations.reduce(
      (sum, mutation) => sum + MUTATION_BYTES + loggedBytesOf(mutation),
      otherBytes,
    );
    if (estimate <= RUN_BYTES_MAX) return estimate;
    if (isLarge && waitBytes <= RUN_BYTES_MAX) {
      if (estimate <= STEP_BYTES_MAX) return estimate;
      throw transactionTooLarge({ ...LOWEST_LIMITS, stepBytesMax: STEP_BYTES_MAX });
    }
    const { length } = encodeMutations(scratch, mutations);
    const bytesMax = mutations.some(({ keyspace }) => holdsReceipts(keyspace))
      ? POP_BYTES_MAX
      : RUN_BYTES_MAX;
    if (length > RUN_BYTES_MAX || otherBytes + length > bytesMax) throw transactionTooLarge(LOWEST_LIMITS);
    return estimate;
  }
}

function bytesOfWait({ key, user = "", ticket, wait }: Trial["waits"][number]): number {
  const nameBytes = CHARACTER_BYTES * (user.length + ticket.node.length);
  return WAIT_BYTES + key.length + (wait?.queue?.length ?? 0) + nameBytes;
}

/**
 * Hides the batch's temporary revisions in the result of a `transaction` request, because a client must not
 * see them. The revision of the request's own writes, `own`, is replaced with 0.
 *
 * Returns `undefined` if the result has another temporary revision, which comes from an earlier request of
 * the batch. The request must then wait for a later batch.
 */
function withoutBatchRevisions(encoded: Uint8Array | undefined, own: number): WriteResponse | undefined {
  const { succeeded, results: found } = decodeTransactionResult(encoded);
  const results = found.map((result) =>
    result.kind === "get" && result.revision === own ? { ...result, revision: 0 } : result,
  );
  if (results.some((result) => result.kind === "get" && result.revision > BATCH_REVISIONS)) return undefined;
  encodeTransactionResult(scratch, { succeeded, revision: 0, results });
  const value = scratch.copy();
  scratch.reset();
  return { kind: "value", value, ageMs: 0 };
}
