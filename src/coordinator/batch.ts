import { ByteWriter } from "../../protocol/cbor.ts";
import {
  isKeyNeed,
  type KeyNeed,
  type KeyWait,
  type Need,
} from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { BatchId } from "../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { encodeMutations } from "../../protocol/log/mutations.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { DraftCache } from "../data/draft-cache.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import { WORK } from "../time/kinds.ts";
import { type CoordinatorDependencies, type CoordinatorStats, fetchedBytesMax } from "./dependencies.ts";
import { FetchedKeys } from "./fetched-keys.ts";
import { Fetcher, PROGRESS_BYTES } from "./fetcher.ts";
import type { Finisher } from "./finisher.ts";
import type { KeyMap } from "./key-map.ts";
import { guessesAfter } from "./key-search.ts";
import { shardsOf } from "./participants.ts";
import {
  exceededLimit,
  hasSeveralSteps,
  PATIENCE,
  type PendingRequest,
  type RequestQueue,
} from "./request-queue.ts";
import { Runs } from "./runs.ts";
import type { UnlockedView } from "./unlocked-view.ts";

export interface BatchContext {
  readonly deps: CoordinatorDependencies;
  readonly replica: Pick<Replica, "currentTime">;
  readonly machine: Pick<KeyValueMachine, "data" | "gate">;
  readonly finisher: Pick<Finisher, "behindSinceMs">;
  readonly draftCache: DraftCache;
  readonly stats: CoordinatorStats;
  readonly queue: Pick<RequestQueue, "length" | "stalePops">;
  /** Whether this node has ceased to be the coordinator. */
  readonly isOver: () => boolean;
}

/** What a batch that is ready has to log, and to tell its participants and clients. */
export interface Decision {
  /** If there are none, the batch is aborted. */
  readonly answers: readonly Answer[];
  /** The requests that are left for a later batch. */
  readonly postponed: readonly PendingRequest[];
  /** The shards that may hold locks: those that take part in the commit, and those that get an abort. */
  readonly shards: readonly ShardId[];
  readonly unused: readonly ShardId[];
  /** Those of them that have timed out. */
  readonly silent: ReadonlySet<ShardId>;
  readonly mutations: Uint8Array;
  /** The same mutations by group, if they are at hand. See `Finisher.add`. */
  readonly parts: Map<string, Uint8Array> | undefined;
  readonly waits: readonly KeyWait[];
  /** The least log time of the commit, and the least revision of the coordinator's group after it. */
  readonly timeMs: number;
  readonly revision: number;
}

export interface Answer {
  readonly pending: PendingRequest;
  readonly response: WriteResponse;
  readonly steps: number;
  /** See `Trial.reports`. */
  readonly reports: readonly (() => void)[];
  /** Some keys that were locked for the request, for `doctor`. */
  readonly keys: (() => readonly Uint8Array[]) | undefined;
}

const scratch = new ByteWriter();

/**
 * After this many rounds, a batch commits what it has, so that one request cannot delay the others for long.
 */
const SHARED_ROUNDS_MAX = 8;
/**
 * A round starts no further run after this share of the time for which other requests wait for the locks of
 * the batch.
 */
const ROUND_SHARE = 1 / 10;
/**
 * A batch starts no round that would end after this share of that time, if requests wait for the next batch.
 */
const BATCH_SHARE = 2 / 5;
/** The same if none do. Others may still wait for its locks. */
const UNCONTESTED_BATCH_SHARE = 4 / 5;
/** A step that is still receiving much data after this share of that time makes the node pause. */
const UNPAUSED_SHARE = 1 / 5;
/** A round has made progress if it has increased the fetched data by this share. */
const PROGRESS_SHARE = 1 / 8;
/** A step gets whole collections of up to this many times the size that it has read. */
const WHOLE_FACTOR = 64;

/**
 * Brings a batch to the point where it can be committed: its requests have run in order, and all that they
 * have used is locked.
 *
 * Scripts compute keys, and commands find the pages of a collection only as they descend. So the batch works
 * in rounds. It runs the requests on what it has, fetches what they have missed, and runs them again from the
 * first one that the new data affects. A guess that a key is missing is often right, as for a key that a
 * script creates, and then the run stands.
 *
 * A step that needs many rounds continues in batches of its own, which take turns with those of the other
 * requests.
 */
export class CoordinatorBatch {
  readonly runs: Runs;
  readonly #fetcher: Fetcher;
  readonly #postponed: PendingRequest[] = [];
  readonly #context: BatchContext;
  readonly #id: BatchId | UnlockedView;
  readonly #keys: FetchedKeys;
  /** The first ones have a run. */
  #requests: PendingRequest[];
  /** The undeclared keys that the runs of each round have used. */
  readonly #guesses: (readonly [PendingRequest, KeyMap<KeyNeed>])[] = [];

  constructor(context: BatchContext, id: BatchId | UnlockedView, requests: PendingRequest[]) {
    const { deps, machine, draftCache } = context;
    // A group that is only slow gets more time with each attempt.
    const silentMs = deps.timings.silentMs * 2 ** Math.max(...requests.map(({ delays }) => delays));
    this.#context = context;
    this.#id = id;
    this.#requests = requests;
    this.#keys = new FetchedKeys(
      shardRange(0, deps.shards()),
      draftCache,
      requests.some(({ request }) => request.isNoTouch === true),
    );
    this.runs = new Runs(deps, machine, this.#keys);
    this.#fetcher = new Fetcher(deps, id, this.#keys, silentMs);
  }

  async decide(): Promise<Decision> {
    await this.prepare();
    const { runs } = this;
    const { host, shards } = this.#context.deps;
    host.work.keepAlive();
    host.work.expect(runs.list.reduce((sum, { bytes }) => sum + bytes, 0));
    return {
      answers: runs.list.map(({ pending, response, steps, trial }) => {
        const keys = (): Uint8Array[] => this.#keysOf(pending);
        return { pending, response, steps, reports: trial.reports, keys };
      }),
      postponed: this.#postponed,
      shards: [...this.#fetcher.shards],
      unused: [],
      silent: this.#fetcher.silent,
      mutations: encodeMutations(scratch, runs.mutations),
      parts: undefined,
      waits: runs.list.flatMap(({ trial }) =>
        trial.waits.map((wait) => ({ ...wait, shard: shardOfSlot(slotOf(wait.key), shards()) })),
      ),
      timeMs: Math.max(runs.nowMs, this.#fetcher.timeMs),
      revision: runs.revision,
    };
  }

  /** The keys that were locked for a request, declared or not. The receipt of a pop is left out. */
  #keysOf(pending: PendingRequest): Uint8Array[] {
    const guessed = this.#guesses.flatMap(([owner, keys]) => (owner === pending ? [...keys.values()] : []));
    return [...pending.declared, ...new Set([...pending.search.found, ...guessed])].flatMap((need) =>
      isKeyNeed(need) && need.keyspace === pending.request.keyspace ? [need.key] : [],
    );
  }

  /** Afterwards each request has a valid run or is postponed. */
  async prepare(): Promise<void> {
    await this.#runRounds();
    const touched = this.#keys.touched?.filter((need) => this.#keys.has(need));
    if (!touched?.length || this.#context.isOver()) return;
    // Fetch these keys once more without NO-TOUCH, so that their groups count them as used.
    const { deps, draftCache } = this.#context;
    const ignored = new FetchedKeys(this.#keys.shards, draftCache);
    await new Fetcher(deps, this.#id, ignored, deps.timings.silentMs).fetch(touched);
  }

  async #runRounds(): Promise<void> {
    const { deps, isOver } = this.#context;
    const { host } = deps;
    const { runs } = this;
    const startedMs = host.runningMs;
    const isShared = this.#requests.length > 1 || hasSeveralSteps(this.#requests[0]!);
    runs.isShared = isShared;
    // The requests that wait for a large step must not time out, just as in one group.
    this.#fetcher.onProgress = () => {
      const isSlow = host.runningMs >= startedMs + deps.timings.waitMs * UNPAUSED_SHARE;
      if (isSlow && !isShared) host.work.expect(Number.POSITIVE_INFINITY);
    };
    await this.#fetch(this.#requests.map(({ declared, search }) => declared.concat(search.found)));
    this.#setTime();
    for (let round = 1; !isOver(); round++) {
      const roundStartedMs = host.runningMs;
      const { bytes, usedBytes } = this.#keys;
      await this.#runRemaining(guessesAfter(isShared ? round - 1 : (this.#requests[0]?.search.rounds ?? 0)));
      const firstRun = runs.list[0];
      await this.#fetchMisses();
      if (runs.list.length === this.#requests.length) return;
      const first = this.#requests[0]!;
      if (!isShared) await this.#fetchWhole(first.search.isLong, this.#keys.usedBytes - usedBytes);
      const nowMs = host.runningMs;
      const roundMs = nowMs - roundStartedMs;
      const hasProgressed = this.#keys.bytes - bytes >= Math.max(PROGRESS_BYTES, bytes * PROGRESS_SHARE);
      const found = firstRun?.pending === first ? [...firstRun.misses.guesses.values()] : [];
      if (runs.list.length === 0) first.search.addRound(hasProgressed ? 0 : roundMs, found);
      const isTimeUp = nowMs + roundMs - startedMs >= this.#durationMsMax(isShared);
      if (!isShared) this.#limitStep(first, hasProgressed ? 0 : roundMs);
      // A step keeps only its keys for the next batch. So it does not give way while it is fetching pages or
      // scans.
      const ends = isShared
        ? isTimeUp ||
          this.#requests[runs.list.length]?.search.isLong ||
          round >= SHARED_ROUNDS_MAX ||
          this.#keys.bytes > this.#context.deps.backlog.queuedBytesMax
        : isTimeUp && found.length > 0 && this.#keys.exhausted === undefined;
      if (!ends) continue;
      first.isAlone ||= runs.list.length === 0;
      break;
    }
    this.#postponeRemaining();
  }

  /**
   * A step that has read much probably reads its collections to their ends. Fetching those without a run in
   * between takes one round trip for each level of their trees.
   */
  async #fetchWhole(isLong: boolean, usedBytes: number): Promise<void> {
    const { deps, isOver } = this.#context;
    const keys = this.#keys;
    if (!isLong && usedBytes < PROGRESS_BYTES) return;
    this.runs.hasFetchedWhole ||= isLong;
    const limit = fetchedBytesMax(deps);
    const bytesMax = isLong ? limit : Math.min(limit, WHOLE_FACTOR * usedBytes);
    for (let before = -1; keys.bytes > before && !isOver(); ) {
      before = keys.bytes;
      await this.#fetcher.fetch(keys.remainingPages(bytesMax));
    }
  }

  #durationMsMax(isShared: boolean): number {
    const { deps, queue } = this.#context;
    return deps.timings.waitMs * (isShared || queue.length > 0 ? BATCH_SHARE : UNCONTESTED_BATCH_SHARE);
  }

  /**
   * Fetches what the runs have missed, and discards the runs from the first one that the new data affects.
   */
  async #fetchMisses(): Promise<void> {
    const { runs } = this;
    for (const { pending, misses } of runs.list)
      if (misses.guesses.size > 0) this.#guesses.push([pending, misses.guesses]);
    await this.#fetch(runs.list.map(({ misses }) => [...misses.guesses.values(), ...misses.others]));
    // A reader may have seen such a key expired, and the batch may have seen what that reader has written
    // since.
    if (this.#fetcher.timeMs > runs.nowMs && this.#keys.expiresUntil(this.#fetcher.timeMs)) this.#setTime();
    const unconfirmed = runs.list.findIndex(({ misses }) => !this.#keys.confirms(misses));
    if (unconfirmed >= 0) runs.truncate(unconfirmed);
  }

  /** The time stays fixed while it can, because a script may derive the names of keys from it. */
  #setTime(): void {
    const { clockMs, wallMs } = this.#context.replica.currentTime();
    this.runs.setTime(Math.max(clockMs, this.#fetcher.timeMs), wallMs);
  }

  async #runRemaining(guessesMax: number): Promise<void> {
    const { deps, queue, stats } = this.#context;
    const { clock } = deps.env;
    const { runs } = this;
    const endMs = clock.nowMs() + deps.timings.waitMs * ROUND_SHARE;
    const { time } = deps.host;
    while (runs.list.length < this.#requests.length && !runs.isFull) {
      if (!time.hasTime(WORK.writes)) {
        runs.undoVariables();
        await new Promise((resolve) => time.defer(WORK.writes, resolve));
      }
      stats.runs++;
      const index = runs.list.length;
      const pending = this.#requests[index]!;
      if (pending.request.kind === "call")
        pending.request = queue.stalePops.review(pending.request, pending.startedMs, clock.nowMs());
      if (!time.run(WORK.writes, () => runs.add(pending, guessesMax)))
        this.#postponed.push(...this.#requests.splice(index, 1));
      if (clock.nowMs() >= endMs) break;
    }
    runs.undoVariables();
    this.#postponeRemaining();
  }

  /**
   * Fetches the needs of each of the first requests, and postpones the requests that need an unavailable
   * group.
   */
  async #fetch(needsByRequest: readonly (readonly Need[])[]): Promise<void> {
    const { finisher, stats } = this.#context;
    const keys = this.#keys;
    const isBehind = (shard: ShardId): boolean => finisher.behindSinceMs(shard) !== undefined;
    const missing =
      keys.bytes === 0
        ? needsByRequest
        : needsByRequest.map((needs) => needs.filter((need) => !keys.has(need)));
    const behind = missing.map((needs) => shardsOf(needs).find(isBehind));
    const wanted = missing.filter((_, index) => behind[index] === undefined).flat();
    if (wanted.length > 0) {
      stats.rounds++;
      await this.#fetcher.fetch(wanted.concat(keys.readAhead(wanted)));
    }
    for (let index = missing.length - 1; index >= 0; index--) {
      const silent = missing[index]!.find((need) => this.#fetcher.silent.has(need.shard) && !keys.has(need));
      const awaited = behind[index] ?? silent?.shard;
      if (awaited === undefined) continue;
      const pending = this.#requests.splice(index, 1)[0]!;
      pending.awaited = awaited;
      if (silent !== undefined) pending.delays++;
      this.#postponed.push(pending);
      this.runs.truncate(index);
    }
  }

  /** Makes the next run of a step fail if it needs more although it has reached a limit. */
  #limitStep({ search, startedMs }: PendingRequest, roundMs: number): void {
    const { host, timings } = this.#context.deps;
    const bytesMax = fetchedBytesMax(this.#context.deps);
    // A further round would need a run after it, and the request may have waited for other batches.
    const isLate = startedMs <= host.time.pauses.startedBefore(PATIENCE * timings.waitMs) + 2 * roundMs;
    if (this.#keys.bytes > bytesMax)
      this.#keys.exhausted = exceededLimit(`may read at most ${bytesMax} bytes`);
    else if (search.spentMs >= timings.waitMs || isLate)
      this.#keys.exhausted = exceededLimit(
        `must find its keys within ${timings.waitMs} ms, so a script should get them in KEYS`,
      );
  }

  #postponeRemaining(): void {
    this.#postponed.push(...this.#requests.splice(this.runs.list.length));
  }
}
