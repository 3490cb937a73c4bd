/**
 * Finds the shards that differ between replicas, with one question a node for hundreds of shards. Most shards
 * do not change, and the roots of their hash trees show that all replicas have the same. Only the others have
 * to be compared one by one (`comparison.ts`).
 *
 * A shard that is the same everywhere counts as repaired. That is right because all nodes compare with what
 * this one had at a single moment, and set their clocks ahead of the start before they do: a change from
 * before the start is in all of these trees.
 */

import type { LogIndex, NodeId, ShardId } from "../../protocol/ids.ts";
import type { Job } from "../time/background-work.ts";
import { NO_TIMESTAMP, timestampAt } from "./core/version.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { ignoreNoAnswer, type Questions } from "./questions.ts";
import type { ReplicaMessage, ShardRoot } from "./replica-messages.ts";
import type { ShardSurvey } from "./shard-survey.ts";

/** A question of a few kilobytes. */
const SHARDS_PER_QUESTION = 512;
const TREE_US = 10;

export class Roots {
  readonly #context: LeaderlessContext;
  readonly #survey: ShardSurvey;
  readonly #questions: Questions;

  constructor(context: LeaderlessContext, survey: ShardSurvey, questions: Questions) {
    this.#context = context;
    this.#survey = survey;
    this.#questions = questions;
  }

  /**
   * Compares `shards` with all their other members, and returns those that have to be compared one by one.
   * What can't be reached is left out.
   */
  async differing(shards: readonly ShardId[]): Promise<ShardId[]> {
    const differing: ShardId[] = [];
    const silent = new Set<NodeId>();
    for (let at = 0; at < shards.length; at += SHARDS_PER_QUESTION) {
      differing.push(...(await this.#compare(shards.slice(at, at + SHARDS_PER_QUESTION), silent)));
    }
    return differing;
  }

  async answer(
    from: NodeId,
    { id, began, roots }: Extract<ReplicaMessage, { readonly kind: "roots" }>,
    isBeingDeleted: (shard: ShardId) => boolean,
  ): Promise<void> {
    const { background, isComplete, observe, send, setsOf, store } = this.#context;
    const isAhead = observe(began);
    await background.resultOf(this.#buildTrees(roots.map(({ shard }) => shard)));
    const isSame = ({ root, shard, version }: ShardRoot): boolean =>
      !isBeingDeleted(shard) &&
      isComplete(shard) &&
      setsOf(shard)?.version === version &&
      store.rootOf(shard) === root;
    const shards = roots.filter((theirs) => !isSame(theirs)).map(({ shard }) => shard);
    // What is not on the disk yet, and may never get there, must not count as there.
    if (await store.settled()) send(from, { kind: "differing", id, isAhead, shards });
  }

  /** `silent`: nodes that have not answered. They are not waited for again. */
  async #compare(shards: readonly ShardId[], silent: Set<NodeId>): Promise<Iterable<ShardId>> {
    const { background, clock, isComplete, nextTimestamp, observe, self, send, setsOf, store } =
      this.#context;
    await background.resultOf(this.#buildTrees(shards));
    const began = timestampAt(clock.wallMs());
    if (nextTimestamp(NO_TIMESTAMP) === "noTime") return [];
    observe(began);
    const differing = new Set<ShardId>();
    const versions = new Map<ShardId, LogIndex>();
    const questions = new Map<NodeId, ShardRoot[]>();
    for (const shard of shards) {
      const sets = setsOf(shard);
      const root = store.rootOf(shard);
      if (sets === undefined || !isComplete(shard)) continue;
      if (root === undefined) {
        differing.add(shard);
        continue;
      }
      const { learners, nodes, version } = sets;
      versions.set(shard, version);
      for (const node of [...nodes, ...learners]) {
        if (node === self) continue;
        if (!questions.has(node)) questions.set(node, []);
        questions.get(node)!.push({ shard, version, root });
      }
    }
    const isSettled = store.settled();
    const ask = async (node: NodeId, roots: readonly ShardRoot[]): Promise<void> => {
      const question = { kind: "roots", began, roots } as const;
      const answer = silent.has(node)
        ? undefined
        : await this.#questions.ask(node, question, "differing").catch(ignoreNoAnswer);
      if (answer === undefined) silent.add(node);
      for (const shard of answer?.shards ?? []) differing.add(shard);
      if (answer?.isAhead !== true) for (const { shard } of roots) versions.delete(shard);
    };
    await Promise.all([...questions].map(([node, roots]) => ask(node, roots)));
    if (!(await isSettled)) return differing;
    const isRepaired = (shard: ShardId): boolean =>
      !differing.has(shard) && versions.has(shard) && versions.get(shard) === setsOf(shard)?.version;
    for (const shard of shards) if (isRepaired(shard)) this.#survey.repaired(shard, began);
    for (const [node, roots] of questions) {
      const repaired = roots.map(({ shard }) => shard).filter(isRepaired);
      if (repaired.length > 0) send(node, { kind: "repaired", id: 0, shards: repaired, through: began });
    }
    return differing;
  }

  /** The trees of small shards are complete afterwards. */
  *#buildTrees(shards: readonly ShardId[]): Job {
    const { store } = this.#context;
    for (const shard of shards) {
      if (store.rootOf(shard) !== undefined) continue;
      store.treeOf(shard);
      yield TREE_US;
    }
  }
}
