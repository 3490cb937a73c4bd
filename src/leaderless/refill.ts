/**
 * Restores the records that a damaged engine has lost. During a rebuild, each shard is _refilling_ until this
 * node has compared it with the other voters. A refilling replica stores writes, but coordinates no request,
 * and counts toward no read and no repair. Progress is kept in memory, so a restart repeats the comparisons.
 */
import type { NodeId, ShardId } from "../../protocol/ids.ts";
import { Comparison } from "./comparison.ts";
import { NO_TIMESTAMP } from "./core/version.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { ignoreNoAnswer, type Questions } from "./questions.ts";
import type { ShardSurvey } from "./shard-survey.ts";

/** `partial`: a voter was left out, or may lack records itself. `failed`: the comparison must be repeated. */
export type RefillOutcome = "complete" | "partial" | "failed";

export interface RefillDependencies {
  readonly context: LeaderlessContext;
  readonly survey: ShardSurvey;
  readonly questions: Questions;
  readonly isRebuilding: () => boolean;
}

export class Refill {
  readonly #deps: RefillDependencies;
  readonly #filled = new Set<ShardId>();

  constructor(deps: RefillDependencies) {
    this.#deps = deps;
  }

  isPending(shard: ShardId): boolean {
    return this.#deps.isRebuilding() && !this.#filled.has(shard);
  }

  /**
   * Exchanges the differing records with all other voters, because any of them may hold the only other copy
   * of a write that this node has acknowledged. `isGone`: the voter will never answer.
   */
  async compare(shard: ShardId, isGone: (node: NodeId) => boolean): Promise<RefillOutcome> {
    const { context, survey, questions } = this.#deps;
    const { self, setsOf, store } = context;
    const sets = setsOf(shard);
    if (sets === undefined) return "failed";
    const { refusals } = store;
    const others = sets.nodes.filter((node) => node !== self);
    const sources = others.filter((node) => !isGone(node));
    let isPartial = sources.length === 0 || sources.length < others.length;
    // Two replicas that accepted only complete answers would wait for each other.
    const onIncomplete = (): void => {
      isPartial = true;
    };
    const comparison = new Comparison(context, survey, {
      ask: (node, question, kind) => questions.ask(node, question, kind, onIncomplete),
    });
    const { version } = sets;
    for (const node of sources) {
      const settled = comparison.settle({ shard, version, began: NO_TIMESTAMP }, node);
      if ((await settled.catch(ignoreNoAnswer)) === undefined) return "failed";
    }
    const isDurable = (await store.settled()) && store.refusals === refusals;
    if (!isDurable || setsOf(shard)?.version !== version) return "failed";
    return isPartial ? "partial" : "complete";
  }

  /** Lets a shard serve again, after `compare` has succeeded. */
  end(shard: ShardId): void {
    this.#filled.add(shard);
  }

  /** Makes all shards refilling again. */
  restart(): void {
    this.#filled.clear();
  }
}
