import { ByteWriter, CborReader } from "../../protocol/cbor.ts";
import {
  BUNDLE_RESULT,
  type BundleResult,
  PIECES_RUN,
  type PieceResult,
  type PiecesRun,
  type SentPiece,
} from "../../protocol/client/bundles.ts";
import type { Piece } from "../../protocol/client/call-codec.ts";
import type { LocalCall } from "../../protocol/client/local-pipeline.ts";
import type { LockAndRun } from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { BatchId } from "../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { type ShardRange, shardRange, shardsIn } from "../../protocol/shard-range.ts";
import { UNMETERED } from "../data/work-meter.ts";
import { concatBytes } from "../lib/bytes.ts";
import type { Answer, BatchContext, Decision } from "./batch.ts";
import { exchange, pause, RETRY_MS } from "./participants.ts";
import { bundledStepsOf, type PendingRequest, piecesOf } from "./request-queue.ts";

interface Bundle {
  readonly pending: PendingRequest;
  readonly pieces: readonly Piece[];
  /** Of the latest round, for each piece. `undefined`: its group has not run it. */
  readonly results: (PieceResult | undefined)[];
}

interface Group {
  readonly shards: ShardRange;
  /** Of the latest round. */
  run: PiecesRun | undefined;
}

/** A batch whose rounds keep finding cuts returns all its bundles. */
const ROUNDS_MAX = 4;
/** The groups share this limit on the mutations and replies of a batch. */
const BYTES_MAX = 8 * 1024 * 1024;
/** If a group's log time is further ahead of the batch's time, new deadlines would come too early there. */
const SKEW_MS_MAX = 20;

const NOTHING = [] as const;
const scratch = new ByteWriter();

/**
 * Brings a batch of bundles to the point where it can be committed. In each round, all groups lock and run
 * their pieces, in the order of the bundles. If a group cannot run a piece, its bundle is returned, and the
 * others run again without it. The coordinator decodes neither commands nor mutations.
 */
export class BundleBatch {
  readonly #context: BatchContext;
  readonly #id: BatchId;
  readonly #requests: readonly PendingRequest[];
  /** By their first shards: the groups that were sent a request, and so may hold locks. */
  readonly #groups = new Map<ShardId, Group>();
  readonly #silent = new Set<ShardId>();
  /** The latest log time of any lock, which the commit must not precede. */
  #timeMs = 0;

  constructor(context: BatchContext, id: BatchId, requests: readonly PendingRequest[]) {
    this.#context = context;
    this.#id = id;
    this.#requests = requests;
  }

  async decide(): Promise<Decision> {
    const { deps, replica, isOver } = this.#context;
    const bundles = this.#requests.map((pending): Bundle => {
      const pieces = pending.remembered === undefined ? piecesOf(pending)! : NOTHING;
      return { pending, pieces, results: pieces.map(() => undefined) };
    });
    let remaining = bundles.filter(({ pieces }) => pieces.length > 0 && pieces.every(this.#isAvailable));
    for (let round = 1; remaining.length > 0 && round <= ROUNDS_MAX && !isOver(); round++) {
      const { clockMs, wallMs } = replica.currentTime();
      const nowMs = Math.max(clockMs, this.#timeMs);
      const startedMs = deps.env.clock.nowMs();
      this.#timeMs = nowMs;
      await this.#runRound(remaining, nowMs, wallMs);
      const whole = remaining.filter(({ results }) => results.every((result) => result?.kind === "executed"));
      // In a later round, all keys were locked before its time, so nobody has seen one expire after it.
      const isOnTime = round > 1 || this.#isOnTime(nowMs + deps.env.clock.nowMs() - startedMs);
      if (whole.length === remaining.length && isOnTime) return this.#decisionOf(bundles, new Set(whole));
      remaining = whole;
    }
    for (const group of this.#groups.values()) group.run = undefined;
    return this.#decisionOf(bundles, new Set());
  }

  /**
   * No two requests of a round may use the same shard, so the sender must know the groups as this node does.
   */
  readonly #isAvailable = ({ first, end }: Piece): boolean => {
    const { deps, finisher } = this.#context;
    if (first >= deps.shards()) return false;
    const group = deps.groupOf(first);
    return group.first === first && group.end === end && finisher.behindSinceMs(first) === undefined;
  };

  /**
   * Whether the results of the first round also hold at the time of its last lock. Otherwise one group may
   * have seen a key expired, and another one a key with the same deadline alive. `endMs`: the batch's time
   * plus the duration of the round.
   */
  #isOnTime(endMs: number): boolean {
    const timeMs = this.#timeMs;
    const isAlive = ({ run }: Group): boolean => run?.expiryMs === undefined || run.expiryMs > timeMs;
    return timeMs <= endMs + SKEW_MS_MAX && this.#groups.values().every(isAlive);
  }

  async #runRound(bundles: readonly Bundle[], nowMs: number, wallMs: number): Promise<void> {
    const { machine, stats } = this.#context;
    const places = new Map<Group, { readonly bundle: Bundle; readonly index: number }[]>();
    for (const bundle of bundles)
      for (const [index, piece] of bundle.pieces.entries())
        places.getOrInsertComputed(this.#groupOf(piece), () => []).push({ bundle, index });
    stats.rounds++;
    stats.runs += bundles.length;
    const common = {
      kind: "lockAndRun",
      id: this.#id,
      nowMs,
      wallMs,
      revision: machine.data.revision,
      seed: bundles[0]!.pending.seed,
      bytesMax: Math.floor(BYTES_MAX / this.#groups.size),
    } as const;
    for (const group of this.#groups.values()) group.run = undefined;
    const runs = Array.from(places, async ([group, own]) => {
      const pieces = own.map(({ bundle, index }) => sentPieceOf(bundle, index));
      const { first: shard, end } = group.shards;
      group.run = await this.#ask({ ...common, shard, end, pieces });
      this.#timeMs = Math.max(this.#timeMs, group.run?.logMs ?? 0);
      for (const [at, { bundle, index }] of own.entries()) bundle.results[index] = group.run?.results[at];
    });
    await Promise.all(runs);
  }

  #groupOf({ first, end }: Piece): Group {
    const create = (): Group => ({ shards: shardRange(first, end), run: undefined });
    return this.#groups.getOrInsertComputed(first, create);
  }

  /** Resolves to `undefined` if the group fails, stays silent, or keeps declining. */
  async #ask(request: LockAndRun): Promise<PiecesRun | undefined> {
    const { deps } = this.#context;
    const { host, timings } = deps;
    const startedMs = host.runningMs;
    for (let attempt = 0; attempt === 0 || host.runningMs - startedMs < timings.silentMs; attempt++) {
      // A group declines while the previous batch holds locks, which are usually gone by the first retry.
      if (attempt > 1) await pause(deps, RETRY_MS);
      let hasError = false;
      const value = await exchange(deps, request, timings.silentMs, () => {
        hasError = true;
      });
      if (hasError) return undefined;
      if (value === undefined) break;
      const reader = new CborReader(value);
      if (!reader.isUint()) return PIECES_RUN.decode(reader);
    }
    for (let shard = request.shard; shard < request.end; shard++) this.#silent.add(shard);
    return undefined;
  }

  #decisionOf(bundles: readonly Bundle[], executed: ReadonlySet<Bundle>): Decision {
    const groups = [...this.#groups.values()];
    const used = groups.flatMap(({ shards, run }) => (run ? [{ shards: shardsIn(shards), run }] : []));
    const parts = new Map(used.map(({ shards, run }) => [shards.join(), run.mutations]));
    return {
      answers: bundles.map((bundle) => this.#answerOf(bundle, executed.has(bundle))),
      postponed: NOTHING,
      shards: used.flatMap(({ shards }) => shards),
      unused: groups.flatMap(({ shards, run }) => (run ? [] : shardsIn(shards))),
      silent: this.#silent,
      mutations: concatBytes([...parts.values()]),
      parts,
      waits: NOTHING,
      timeMs: this.#timeMs,
      revision: Math.max(0, ...used.map(({ run }) => run.revision)),
    };
  }

  /** The session stores a return too. Otherwise a delayed copy of the bundle could run after its members. */
  #answerOf({ pending, pieces, results }: Bundle, isExecuted: boolean): Answer {
    const result: BundleResult = isExecuted
      ? {
          kind: "executed",
          results: results.flatMap((own) => (own?.kind === "executed" ? [own.result] : [])),
        }
      : { kind: "returned", cuts: results.map((own) => (own?.kind === "cut" ? own.step : undefined)) };
    BUNDLE_RESULT.encode(scratch, result);
    const response: WriteResponse = { kind: "value", value: scratch.take(), ageMs: 0 };
    const steps = isExecuted ? bundledStepsOf(pending)! : 0;
    const keys = (): Uint8Array[] => {
      const call = { ...(pending.request as LocalCall), pipeline: undefined, commands: pieces[0]!.commands };
      return this.#context.deps.runner.declaredKeys(call, UNMETERED).map(({ key }) => key);
    };
    return {
      pending,
      response: pending.remembered ?? response,
      steps,
      reports: NOTHING,
      keys: isExecuted ? keys : undefined,
    };
  }
}

function sentPieceOf({ pending, pieces }: Bundle, index: number): SentPiece {
  const { keyspace, caller, protocolVersion, isNoTouch = false } = pending.request as LocalCall;
  const { commands } = pieces[index]!;
  return { keyspace, user: caller?.user, isResp3: protocolVersion === 3, isNoTouch, commands };
}
