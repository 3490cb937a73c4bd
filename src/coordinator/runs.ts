import { ByteWriter } from "../../protocol/cbor.ts";
import { COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { NO_ROOM_YET } from "../../protocol/client/participant-requests.ts";
import { decodeTransactionResult, encodeTransactionResult } from "../../protocol/client/transaction-codec.ts";
import { CALL_BYTES_MAX } from "../../protocol/limits.ts";
import { BATCH_REVISIONS } from "../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { encodeMutations, type Mutation } from "../../protocol/log/mutations.ts";
import { widthOf } from "../../protocol/shard-range.ts";
import type { Trial } from "../data/command-runner.ts";
import { transactionTooLarge } from "../data/errors.ts";
import { executeWrite, mayAddData } from "../data/requests.ts";
import { copiedValue } from "../data/responses.ts";
import { seededRandom } from "../lib/prng.ts";
import { failureResponse } from "../net/request-failure.ts";
import type { KeyLayout } from "../replica/group-scope.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import { loggedBytesOf } from "../replica/write/compact-mutations.ts";
import { needsRoom } from "../replica/write/group-write.ts";
import { Overlay } from "../replica/write/overlay.ts";
import { WriteTransaction } from "../replica/write/write-transaction.ts";
import type { CoordinatorDependencies } from "./dependencies.ts";
import type { FetchedKeys } from "./fetched-keys.ts";
import { Misses } from "./misses.ts";
import { ReplayedClock } from "./replayed-clock.ts";
import type { PendingRequest } from "./request-queue.ts";

/** A request whose keyspace is at its size limit is retried after this time. */
const ROOM_RETRY_MS = 10;

/** One execution of a request, after those of the requests before it in the batch. */
export interface Run {
  readonly pending: PendingRequest;
  readonly response: WriteResponse;
  readonly trial: Trial;
  readonly misses: Misses;
  /** The index of the run's first mutation in `Runs.mutations`. */
  readonly start: number;
  /**
   * The index of the first run that must be discarded if this run is. It is an earlier run if that one called
   * a Lua function on unfetched data, because changes to the variables of function libraries can be undone
   * only for all such runs together.
   */
  readonly repeatsFrom: number;
  /** The fraction of a full log record that this run takes. The batch is full when the shares add up to 1. */
  readonly share: number;
  readonly steps: Readonly<Steps>;
  /** The latest result of TIME in this run or an earlier one. */
  readonly latestWallMs: number;
}

interface Steps {
  count: number;
  /** Whether a step that cannot be divided has written to several shards. See the log command `commit`. */
  isStrict: boolean;
  /** The index in `Runs.mutations` after the last mutation of these steps. */
  end: number;
}

/** A batch is full at this size of its commit record, or at this total size of the values that it edits. */
const FULL_LOGGED_BYTES = 512 * 1024;
const FULL_EDITED_BYTES = 16 * 1024 * 1024;
/** An upper bound on the encoded size of a mutation, in addition to `loggedBytesOf`. */
const MUTATION_BYTES = 80;
/**
 * Upper bounds on the encoded size of a blocked client's wait without its key, queue and names, and on the
 * size of one character of a name.
 */
const WAIT_BYTES = 128;
const CHARACTER_BYTES = 3;
/**
 * The maximum size of one run's mutations, waits and response. Together with the earlier runs of the batch,
 * they must fit into one frame.
 */
const RUN_BYTES_MAX = 14 * 1024 * 1024;

const scratch = new ByteWriter();

/**
 * The runs of a batch. They execute on the same `WriteTransaction` class as the requests of a single group,
 * with the fetched keys in place of the engine, so commands cannot tell the difference. A run is tentative:
 * if it has missed data, the batch discards it and runs the request again (`batch.ts`).
 *
 * Writes get temporary revisions above `BATCH_REVISIONS`. These are never stored as the revisions of keys:
 * each participant gives its part a revision of its own. No client can know a temporary revision, so a key
 * that the batch has written never matches the revision that a later request expects, which is correct
 * because the key has changed.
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
  /** The first run since the last `undoVariables` that has called a Lua function on unfetched data. */
  #firstInDoubt:
    | { readonly undo: () => boolean; readonly index: number; readonly misses: Misses }
    | undefined;
  /** Whether the keys were fetched without locks. If so, no run is final until `confirm` is called. */
  isProvisional = false;
  #hasUndoneChanges = false;

  constructor(
    deps: CoordinatorDependencies,
    machine: Pick<KeyValueMachine, "data" | "gate">,
    keys: FetchedKeys,
  ) {
    this.#deps = deps;
    this.#machine = machine;
    this.#keys = keys;
    this.#overlay = new Overlay(keys);
    this.#transaction = new WriteTransaction(keys, this.#overlay, deps.host.budget.work);
    this.#layout = {
      shards: widthOf(keys.shards),
      slotOfKeyspace: () => undefined,
      hasCoordinator: () => true,
    };
    this.#revision = BATCH_REVISIONS + machine.data.revision;
  }

  get mutations(): readonly Mutation[] {
    return this.#overlay.mutations;
  }

  get nowMs(): number {
    return this.#transaction.nowMs;
  }

  /**
   * The revision to which the commit must raise the coordinator's group. The ids of new collections derive
   * from revisions, so a later batch could otherwise reuse an id.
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

  /** Discards the run at this index, all later ones, and the earlier ones that depend on it. */
  truncate(index: number): void {
    const length = this.list[index]?.repeatsFrom;
    if (length === undefined) return;
    this.#transaction.forgetCollections();
    this.#overlay.truncate(this.list[length]!.start);
    this.list.length = length;
  }

  /**
   * Runs a request after the earlier ones, and adds the run to `list`. The run may read unfetched keys up to
   * `guessesMax` times, and assumes that they do not exist. Returns `false`, and adds nothing, if the
   * response would have to hold the revision of an earlier run's write. Only a participant can assign that
   * revision, so the request must wait for a later batch. The same holds for a request that needs an eviction
   * first.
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
      pending.notBeforeMs = this.#deps.env.clock.nowMs() + ROOM_RETRY_MS;
      return false;
    }
    const transaction = this.#transaction;
    const start = this.mutations.length;
    const index = this.list.length;
    const repeatsFrom = this.#firstInDoubt?.index ?? index;
    const misses = new Misses(guessesMax, roomBytes);
    const steps = { count: 0, isStrict: false, end: start };
    const stepEnded = (isDivisible: boolean): void => this.#addStep(steps, isDivisible);
    const clock = this.#clockOf(pending);
    const trial = {
      random: seededRandom(seed),
      wallMs: () => clock.read(),
      reports: [] as (() => void)[],
      waits: [],
      isInDoubt: () =>
        this.isProvisional ||
        !this.#keys.confirms(misses) ||
        this.list.some((run) => !this.#keys.confirms(run.misses)),
      undoLater: (undo: () => boolean) => {
        this.#firstInDoubt ??= { undo, index, misses };
      },
      stepEnded,
    };
    this.#keys.misses = misses;
    transaction.begin(COORDINATOR_SHARD, request.keyspace, this.#revision + 1, this.#layout, CALL_BYTES_MAX);
    if (roomBytes > 0) transaction.roomBytes = roomBytes;
    else transaction.onRefusal = () => void trial.reports.push(() => this.#deps.refused(request.keyspace));
    let response: WriteResponse | undefined;
    let bytes = 0;
    try {
      transaction.isReadOnlyCopy = this.#machine.data.importKind === "readOnly";
      response =
        remembered ??
        refusal ??
        this.#machine.gate.validate(request.keyspace) ??
        this.#execute(pending, trial);
      bytes = this.#measure(response, trial);
    } catch (error) {
      response = failureResponse(error, this.#deps.env.log);
      trial.waits.length = 0;
    }
    this.#revision = transaction.finalRevision;
    if (response === undefined || response.kind === "error") transaction.abort();
    if (response === undefined) return false;
    for (const { kind, shard, keyspace } of transaction.mutations())
      if (kind === "clear") misses.others.push({ kind: "shard", shard, keyspace });
    const share = Math.max(
      bytes / FULL_LOGGED_BYTES,
      transaction.editedBytes / FULL_EDITED_BYTES,
      roomBytes > NO_ROOM_YET ? transaction.addedBytes / roomBytes : 0,
    );
    this.list.push({
      pending,
      response,
      trial,
      misses,
      start,
      repeatsFrom,
      share,
      steps,
      latestWallMs: clock.latestMs,
    });
    return true;
  }

  /**
   * Undoes the changes that runs on unfetched data have made to the variables of function libraries. If there
   * were any, those runs must be repeated. To be called before requests outside the batch can run. Until this
   * call, later runs of the batch see the changed variables, and so reveal the keys that they will really
   * use.
   */
  undoVariables(): void {
    if (this.#firstInDoubt?.undo()) {
      if (this.isProvisional) this.#hasUndoneChanges = true;
      else this.#firstInDoubt.misses.reject();
    }
    this.#firstInDoubt = undefined;
  }

  /**
   * Makes the batch's single provisional run final. If its changes to library variables were undone, the
   * request runs again. Returns `undefined` if the repeated run needs keys that were not fetched.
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

  #clockOf(pending: PendingRequest): ReplayedClock {
    const clock = this.#clocks.get(pending) ?? new ReplayedClock(this.#deps.env.clock);
    this.#clocks.set(pending, clock);
    clock.rewind(this.list.at(-1)?.latestWallMs ?? 0);
    return clock;
  }

  #addStep(steps: Steps, isDivisible: boolean): void {
    const own = this.mutations.slice(steps.end);
    steps.count++;
    steps.isStrict ||= !isDivisible && own.some(({ shard }) => shard !== own[0]!.shard);
    steps.end += own.length;
  }

  #execute({ request }: PendingRequest, trial: Trial): WriteResponse | undefined {
    const { host, runner } = this.#deps;
    const transaction = this.#transaction;
    if (request.kind === "call" || request.kind === "query") {
      const reply = host.budget.run(runner, request, transaction, trial);
      return reply instanceof Uint8Array ? copiedValue(reply) : reply;
    }
    if (mayAddData(request)) transaction.expectRoom();
    const response = host.budget.work.measure(() => executeWrite(transaction, request));
    transaction.reserve(0);
    trial.stepEnded(false);
    return response.kind === "value" ? withoutBatchRevisions(response.value, transaction.revision) : response;
  }

  /**
   * Returns the estimated size of the current run in the log and in the `finishBatch` requests. Throws
   * `TransactionAborted` if the run is too large.
   */
  #measure(response: WriteResponse | undefined, { waits }: Trial): number {
    const mutations = this.#transaction.mutations();
    const replyBytes = response?.kind === "value" ? (response.value?.length ?? 0) : 0;
    const otherBytes = waits.reduce((sum, wait) => sum + bytesOfWait(wait), replyBytes);
    const estimate = mutations.reduce(
      (sum, mutation) => sum + MUTATION_BYTES + loggedBytesOf(mutation),
      otherBytes,
    );
    if (estimate > RUN_BYTES_MAX && otherBytes + encodeMutations(scratch, mutations).length > RUN_BYTES_MAX)
      throw transactionTooLarge(CALL_BYTES_MAX);
    return estimate;
  }
}

function bytesOfWait({ key, user = "", ticket, wait }: Trial["waits"][number]): number {
  const nameBytes = CHARACTER_BYTES * (user.length + ticket.node.length);
  return WAIT_BYTES + key.length + (wait?.queue?.length ?? 0) + nameBytes;
}

/**
 * Replaces the transaction's own revision in its result with 0. Returns `undefined` if the result holds the
 * temporary revision of an earlier run.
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
