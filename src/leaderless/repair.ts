/**
 * Anti-entropy: finds and mends what the replicas of a shard have different, without help from clients
 * (Dynamo §4.7).
 *
 * The node that leads the shard's Raft group repairs it. It first compares all its shards at once
 * (`roots.ts`): most are the same everywhere. For each of the others it compares its hash tree with that of
 * each other replica, level by level. For the leaves that differ it asks for the keys with the hashes of
 * their records, and exchanges the records that differ. What it learned late, the earlier replicas get in a
 * second round. Learners come last, when this node has what the voters have: then they may vote.
 *
 * First all of them set their clocks ahead of the start of the repair, so that no later change has a
 * timestamp from before it. When the repair has then reached every replica and every learner, each change
 * from before its start is everywhere. Only then may a deletion from before be forgotten, and only once it is
 * older than `graceMs`: otherwise a replica that had missed it would bring the deleted value back. Replicas
 * forget up to the same timestamp before they compare, since what only one has forgotten would be a
 * difference.
 */
import type { LogIndex, NodeId, ShardId } from "../../protocol/ids.ts";
import { Comparison, type RepairRun } from "./comparison.ts";
import { NO_TIMESTAMP, type Timestamp, timestampAt } from "./core/version.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { ignoreNoAnswer, type Questions } from "./questions.ts";
import type { Roots } from "./roots.ts";
import type { ShardSurvey } from "./shard-survey.ts";

export interface RepairSettings {
  /** How often the replicas are compared. */
  readonly intervalMs: number;
  /** Deletions are kept for at least this long. */
  readonly graceMs: number;
  /** How long an answer may take. */
  readonly timeoutMs: number;
}

export const DEFAULT_REPAIR: RepairSettings = { intervalMs: 30_000, graceMs: 600_000, timeoutMs: 10_000 };

/** How many shards are repaired at a time. A replica that does not answer then delays only some. */
const SHARDS_AT_A_TIME = 4;
/**
 * How often this node looks for shards to repair. While members change, a repair that has not reached enough
 * of them is repeated after this long.
 */
const RETRY_MS = 300;
/**
 * A node that gets shards to lead compares them soon, and all its others with them: but no more often than
 * this many times in an interval.
 */
const COMPARISONS_PER_INTERVAL = 10;

export class Repair {
  readonly #context: LeaderlessContext;
  readonly #survey: ShardSurvey;
  readonly #settings: RepairSettings;
  readonly #comparison: Comparison;
  readonly #roots: Roots;
  readonly #running = new Set<ShardId>();
  /** When each shard's last repair began that has missed a replica. */
  readonly #incomplete = new Map<ShardId, Timestamp>();
  /** When each shard's last repair began, by the monotonic clock, and the members of that time. */
  readonly #begun = new Map<ShardId, { readonly ms: number; readonly version: LogIndex }>();
  /** By shard: the members whose majority has merged its data, and the learners that have all of it. */
  readonly #merged = new Map<
    ShardId,
    { readonly version: LogIndex; readonly learners: ReadonlySet<NodeId> }
  >();
  /** When this node last looked at its shards, when it compared them, and each of them. */
  #lookedMs = Number.NEGATIVE_INFINITY;
  #comparedMs = Number.NEGATIVE_INFINITY;
  readonly #comparedMsOf = new Map<ShardId, number>();
  #isComparing = false;
  /** The shards that have to be repaired one by one, and those whose members wait for that. */
  readonly #waiting = new Set<ShardId>();
  readonly #urgent = new Set<ShardId>();

  constructor(
    context: LeaderlessContext,
    survey: ShardSurvey,
    settings: RepairSettings,
    questions: Questions,
    roots: Roots,
  ) {
    this.#context = context;
    this.#survey = survey;
    this.#settings = settings;
    this.#comparison = new Comparison(context, survey, questions);
    this.#roots = roots;
  }

  /**
   * Compares the replicas when that is due, and repairs those that differ. `led`: the shards that this node
   * leads. Call it several times a second.
   */
  tick(led: () => Iterable<ShardId>): void {
    const nowMs = this.#context.clock.nowMs();
    if (nowMs < this.#lookedMs + RETRY_MS) return;
    this.#lookedMs = nowMs;
    const { intervalMs } = this.#settings;
    const shards = [...led()];
    for (const shard of shards) if (this.#isUrgent(shard, nowMs)) this.#urgent.add(shard);
    this.#beginNext();
    if (this.#isComparing || nowMs < this.#comparedMs + intervalMs / COMPARISONS_PER_INTERVAL) return;
    const isDue = (shard: ShardId) => {
      const comparedMs = this.#comparedMsOf.get(shard);
      return comparedMs === undefined || comparedMs + intervalMs <= nowMs;
    };
    if (shards.some(isDue)) void this.#compare(shards);
  }

  #beginNext(): void {
    for (const shards of [this.#urgent, this.#waiting]) {
      for (const shard of shards) {
        if (this.#running.size >= SHARDS_AT_A_TIME) return;
        if (this.#running.has(shard)) continue;
        shards.delete(shard);
        void this.repair(shard);
      }
    }
  }

  /**
   * Whether a majority of the shard's members has merged its data since they are its members. Before that,
   * the old voters must not be dropped: an acknowledged write may be on them alone.
   */
  hasMerged(shard: ShardId): boolean {
    return this.#merged.get(shard)?.version === this.#context.setsOf(shard)?.version;
  }

  /**
   * Whether a learner has everything that the voters have, and so may vote. A repair under earlier members
   * does not count: the learner may have left since.
   */
  isSynced(shard: ShardId, learner: NodeId): boolean {
    return this.hasMerged(shard) && this.#merged.get(shard)?.learners.has(learner) === true;
  }

  /** Compares all replicas of a shard. True: all of them took part. */
  async repair(shard: ShardId): Promise<boolean> {
    const { clock, isComplete, nextTimestamp, observe, self, send, setsOf, store } = this.#context;
    const sets = setsOf(shard);
    const { refusals } = store;
    // What this node has learned may not be on its disk yet, or may never get there.
    const isKept = async () => (await store.settled()) && store.refusals === refusals && isComplete(shard);
    const began = timestampAt(clock.wallMs());
    const isTimeKnown = nextTimestamp(NO_TIMESTAMP) !== "noTime";
    if (sets === undefined || !isTimeKnown || this.#running.has(shard)) return false;
    if (!isComplete(shard)) {
      this.#incomplete.set(shard, began);
      return false;
    }
    observe(began);
    const { version } = sets;
    const run: RepairRun = { shard, version, began };
    this.#running.add(shard);
    this.#begun.set(shard, { ms: clock.nowMs(), version });
    let isEverywhere = false;
    try {
      const others = sets.nodes.filter((node) => node !== self);
      const members = [...others, ...sets.learners];
      const { areAhead, present } = await this.#greet(run, members);
      const among = (nodes: readonly NodeId[]) => nodes.filter((node) => present.has(node));
      await this.#survey.forget(shard, this.#forgettable(shard));
      const voters = await this.#round(run, among(others));
      const answered = voters.reached.reduce((bits, node) => bits | sets.bitOf(node), sets.bitOf(self));
      if (!sets.isEnough("quorum", answered) || !(await isKept())) return false;
      const learners = await this.#round(run, among(sets.learners));
      if (!isComplete(shard)) return false;
      this.#merged.set(shard, { version, learners: new Set(learners.reached) });
      // The voters lack what only a learner had.
      if (learners.learned > 0) await this.#round(run, voters.reached);
      const hasReachedAll = voters.reached.length + learners.reached.length === members.length;
      isEverywhere = hasReachedAll && areAhead && learners.learned === 0 && (await isKept());
      if (isEverywhere) {
        this.#survey.repaired(shard, began);
        for (const node of members) send(node, { kind: "repaired", id: 0, shards: [shard], through: began });
      }
      return hasReachedAll;
    } catch (error) {
      this.#failed(error as Error, shard);
      return false;
    } finally {
      if (!isEverywhere) this.#incomplete.set(shard, began);
      this.#running.delete(shard);
      this.#beginNext();
    }
  }

  /**
   * How the last complete repair of a shard stands to the time `sinceMs`: `done` if it began then or later.
   * Otherwise one begins, unless one is running. `incomplete`: the last one since then has missed a
   * replica.
   */
  outcomeSince(shard: ShardId, sinceMs: number): "done" | "running" | "incomplete" {
    const since = timestampAt(sinceMs);
    if (this.#survey.marksOf(shard).through >= since) return "done";
    const isRunning = this.#running.has(shard);
    const hasFailed = !isRunning && (this.#incomplete.get(shard) ?? NO_TIMESTAMP) >= since;
    if (!isRunning) void this.repair(shard);
    return hasFailed ? "incomplete" : "running";
  }

  /**
   * Queues each shard of `led` that needs its own repair. A shard needs one if its replicas differ, or if it
   * has records of deleted or expired keys that are old enough to be removed.
   */
  async #compare(led: readonly ShardId[]): Promise<void> {
    const nowMs = this.#context.clock.nowMs();
    this.#isComparing = true;
    this.#comparedMs = nowMs;
    for (const shard of led) this.#comparedMsOf.set(shard, nowMs);
    try {
      const forgetting = await this.#survey.shardsToForget((shard) => this.#forgettable(shard));
      const differing = await this.#roots.differing(led.filter((shard) => !forgetting.has(shard)));
      for (const shard of led) if (forgetting.has(shard)) this.#waiting.add(shard);
      for (const shard of differing) this.#waiting.add(shard);
      this.#beginNext();
    } catch (error) {
      this.#failed(error as Error);
    } finally {
      this.#isComparing = false;
    }
  }

  #failed(error: Error & { readonly code?: string }, shard?: ShardId): void {
    // `CLOSED`: this node is stopping.
    if (error.code !== "CLOSED")
      this.#context.log.warn("a repair has failed", { shard, reason: error.message });
  }

  /**
   * Whether a change of members waits for a repair: of all voters, or of a learner that the last one has
   * missed.
   */
  #isUrgent(shard: ShardId, nowMs: number): boolean {
    const { isReachable, self, setsOf } = this.#context;
    const sets = setsOf(shard);
    if (sets === undefined || (!sets.isJoint && sets.learners.length === 0)) return false;
    const begun = this.#begun.get(shard);
    if (begun?.version === sets.version && begun.ms + RETRY_MS > nowMs) return false;
    const merged = this.#merged.get(shard);
    if (merged?.version !== sets.version) return true;
    return sets.learners.some((node) => node !== self && !merged.learners.has(node) && isReachable(node));
  }

  /** Those of `nodes` that answer, and whether all their clocks are now ahead of the start of the repair. */
  async #greet(
    run: RepairRun,
    nodes: readonly NodeId[],
  ): Promise<{ readonly present: ReadonlySet<NodeId>; readonly areAhead: boolean }> {
    const present = new Set<NodeId>();
    let areAhead = true;
    const greet = async (node: NodeId): Promise<void> => {
      const isAhead = await this.#comparison.greet(run, node);
      present.add(node);
      areAhead &&= isAhead;
    };
    await Promise.all(nodes.map((node) => greet(node).catch(ignoreNoAnswer)));
    return { present, areAhead };
  }

  /**
   * Makes the records of this node and of `nodes` the same. Returns those that took part, and how many
   * records this node has learned.
   */
  async #round(run: RepairRun, nodes: readonly NodeId[]): Promise<Round> {
    const reached: NodeId[] = [];
    let again: NodeId[] = [];
    let learned = 0;
    for (const node of nodes) {
      const found = await this.#comparison.settle(run, node).catch(ignoreNoAnswer);
      if (found === undefined) continue;
      learned += found;
      // Those before do not have yet what this one told.
      if (found > 0) again = [...reached];
      reached.push(node);
    }
    const missed = new Set<NodeId>();
    for (const node of again) {
      if ((await this.#comparison.settle(run, node).catch(ignoreNoAnswer)) === undefined) missed.add(node);
    }
    return { reached: reached.filter((node) => !missed.has(node)), learned };
  }

  /** Up to where deletions are on all replicas, and old enough. */
  #forgettable(shard: ShardId): Timestamp {
    const { through } = this.#survey.marksOf(shard);
    const oldEnough = timestampAt(Math.max(0, this.#context.clock.wallMs() - this.#settings.graceMs));
    return Math.min(through, oldEnough) as Timestamp;
  }
}

interface Round {
  readonly reached: readonly NodeId[];
  readonly learned: number;
}
