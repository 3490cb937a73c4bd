import type { KeyWait, Need } from "../../protocol/client/participant-requests.ts";
import type { BatchId } from "../../protocol/log/batch-commands.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { KeptPages } from "../data/tree/kept-pages.ts";
import type { Replica } from "../shard/replica.ts";
import type { KeyValueMachine } from "../shard/state/key-value-machine.ts";
import type { CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { FETCHED_BYTES_MAX, FetchedKeys } from "./fetched-keys.ts";
import { Fetcher } from "./fetcher.ts";
import type { Finisher } from "./finisher.ts";
import { pause } from "./participants.ts";
import type { PendingRequest } from "./request-queue.ts";
import { Runs } from "./runs.ts";

export interface BatchContext {
  readonly deps: CoordinatorDependencies;
  readonly replica: Pick<Replica, "currentTime">;
  readonly machine: Pick<KeyValueMachine, "data" | "gate">;
  readonly finisher: Pick<Finisher, "behindSinceMs">;
  readonly keptPages: KeptPages;
  readonly stats: CoordinatorStats;
  /** Whether this node has ceased to be the coordinator. */
  readonly isOver: () => boolean;
}

/** After this many rounds, a batch commits what it has, so that one request cannot delay the others for long. */
const SHARED_ROUNDS_MAX = 8;
/** How many unfetched keys a run of the first round may read. It doubles with each round. */
const GUESSES_MAX = 1000;
/** The runs pause after this time, so that other clients get their turn. */
const SLICE_MS = 5;
/** A round starts no further run after this share of the time for which other requests wait for the locks of the batch. */
const ROUND_SHARE = 1 / 10;

/**
 * Brings a batch to the point where it can be committed: its requests have run in order, and all that they have used is locked.
 *
 * Scripts compute keys, and commands find the pages of a collection only as they descend. So the batch works in rounds. It runs the
 * requests on what it has, fetches what they have missed, and runs them again from the first one that the new data affects. A guess that
 * a key is missing is often right, as for a key that a script creates, and then the run stands.
 */
export class Batch {
  readonly runs: Runs;
  readonly fetcher: Fetcher;
  /** The requests that are left for a later batch. */
  readonly postponed: PendingRequest[] = [];
  readonly #context: BatchContext;
  readonly #keys: FetchedKeys;
  /** The first ones have a run. */
  #requests: PendingRequest[];

  constructor(context: BatchContext, id: BatchId, requests: PendingRequest[]) {
    const { deps, machine, keptPages } = context;
    // A group that is only slow gets more time with each attempt.
    const silentMs = deps.timings.silentMs * 2 ** Math.max(...requests.map(({ delays }) => delays));
    this.#context = context;
    this.#requests = requests;
    this.#keys = new FetchedKeys(shardRange(0, deps.shards()), keptPages);
    this.runs = new Runs(deps, machine, this.#keys);
    this.fetcher = new Fetcher(deps, id, this.#keys, silentMs);
  }

  /** The least log time of the commit. */
  get timeMs(): number {
    return Math.max(this.runs.nowMs, this.fetcher.timeMs);
  }

  get waits(): readonly KeyWait[] {
    const shards = this.#context.deps.shards();
    return this.runs.list.flatMap(({ trial }) =>
      trial.waits.map((wait) => ({ ...wait, shard: shardOfSlot(slotOf(wait.key), shards) })),
    );
  }

  /** Afterwards each request has a valid run or is postponed. */
  async prepare(): Promise<void> {
    const { deps, isOver } = this.#context;
    const { runs } = this;
    const endMs = deps.env.clock.nowMs() + deps.timings.waitMs;
    await this.#fetch(this.#requests.map(({ declared }) => declared));
    this.#setTime();
    for (let round = 1; !isOver(); round++) {
      await this.#runRemaining(GUESSES_MAX * 2 ** (round - 1));
      await this.#fetch(runs.list.map(({ misses }) => [...misses.guesses.values(), ...misses.others]));
      // A reader may have seen such a key expired, and the batch may have seen what that reader has written since.
      if (this.fetcher.timeMs > runs.nowMs && this.#keys.expiresUntil(this.fetcher.timeMs)) this.#setTime();
      const unconfirmed = runs.list.findIndex(({ misses }) => !this.#keys.confirms(misses));
      if (unconfirmed >= 0) runs.truncate(unconfirmed);
      if (runs.list.length === this.#requests.length) return;
      if (this.#requests[0]!.isAlone) this.#limitStep(endMs);
      else if (round >= SHARED_ROUNDS_MAX || this.#keys.bytes > FETCHED_BYTES_MAX) {
        if (runs.list.length === 0) this.#requests[0]!.isAlone = true;
        break;
      }
    }
    this.#postponeRemaining();
  }

  /** The time stays fixed while it can, because a script may derive the names of keys from it. */
  #setTime(): void {
    const { clockMs, wallMs } = this.#context.replica.currentTime();
    this.runs.setTime(Math.max(clockMs, this.fetcher.timeMs), wallMs);
  }

  async #runRemaining(guessesMax: number): Promise<void> {
    const { deps, stats } = this.#context;
    const { clock } = deps.env;
    const { runs } = this;
    const endMs = clock.nowMs() + deps.timings.waitMs * ROUND_SHARE;
    for (let pausedMs = clock.nowMs(); runs.list.length < this.#requests.length && !runs.isFull; ) {
      if (clock.nowMs() - pausedMs >= SLICE_MS) {
        await pause(deps, 0);
        pausedMs = clock.nowMs();
      }
      stats.runs++;
      const index = runs.list.length;
      if (!runs.add(this.#requests[index]!, guessesMax))
        this.postponed.push(...this.#requests.splice(index, 1));
      if (clock.nowMs() >= endMs) break;
    }
    this.#postponeRemaining();
  }

  /** Fetches the needs of each of the first requests, and postpones the requests that need an unavailable group. */
  async #fetch(needsByRequest: readonly (readonly Need[])[]): Promise<void> {
    const { finisher, stats } = this.#context;
    const keys = this.#keys;
    const isBehind = ({ shard }: Need): boolean => finisher.behindSinceMs(shard) !== undefined;
    const missing = needsByRequest.map((needs) => needs.filter((need) => !keys.has(need)));
    const behind = missing.map((needs) => needs.find(isBehind));
    const wanted = missing.filter((_, index) => behind[index] === undefined).flat();
    if (wanted.length > 0) {
      stats.rounds++;
      await this.fetcher.fetch([...wanted, ...keys.readAhead(wanted)]);
    }
    for (let index = missing.length - 1; index >= 0; index--) {
      const silent = missing[index]!.find((need) => this.fetcher.silent.has(need.shard) && !keys.has(need));
      const awaited = (behind[index] ?? silent)?.shard;
      if (awaited === undefined) continue;
      const pending = this.#requests.splice(index, 1)[0]!;
      pending.awaited = awaited;
      if (silent !== undefined) pending.delays++;
      this.postponed.push(pending);
      this.runs.truncate(index);
    }
  }

  /** Makes the next run of a step fail if it needs more although it has reached a limit. */
  #limitStep(endMs: number): void {
    const { env, timings } = this.#context.deps;
    const advice = "nothing was changed. Divide the work, or give its keys the same {hash tag}";
    if (this.#keys.bytes > FETCHED_BYTES_MAX)
      this.#keys.exhausted = `a step across Raft groups may read at most ${FETCHED_BYTES_MAX} bytes; ${advice}`;
    else if (env.clock.nowMs() >= endMs)
      this.#keys.exhausted = `a step across Raft groups must find its keys within ${timings.waitMs} ms; ${advice}`;
  }

  #postponeRemaining(): void {
    this.postponed.push(...this.#requests.splice(this.runs.list.length));
  }
}
