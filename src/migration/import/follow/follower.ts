/**
 * Applies the streams of all primaries in rounds. A round begins when all writes of the previous one are
 * applied.
 */
import { QUIET_MS } from "../../cut-over.ts";
import { CLOCK_ERROR_MS } from "../../difference.ts";
import { type Job, JobError, waited } from "../../job.ts";
import { ClusterStore } from "../../mirror/cluster-store.ts";
import { RedisStore } from "../../mirror/redis-store.ts";
import type { Applier } from "./applier.ts";
import type { KeyFinder } from "./command-keys.ts";
import { dueTimeOf } from "./due-time.ts";
import type { WriteFilter } from "./excluded-writes.ts";
import { correctKeys, countAdditions } from "./inexact-keys.ts";
import { INEXACT_TYPES } from "./inexact-types.ts";
import type { Position } from "./marks.ts";
import type { RedisReplica } from "./replica.ts";
import { SLOTS_EVERY_MS, SLOTS_MOVED, type Source } from "./source.ts";
import { PIECE_MS } from "./spool.ts";
import type { Target } from "./target.ts";
import { UnitReader } from "./unit-reader.ts";
import { ROUND_WEIGHT, type Unit, weightOfUnit } from "./units.ts";

export interface FollowerParts {
  readonly job: Job;
  readonly source: Source;
  readonly target: Target;
  readonly applier: Applier;
  readonly replicas: readonly RedisReplica[];
  readonly findKeys: KeyFinder;
  /** `undefined`: no key is excluded. */
  readonly filter: WriteFilter | undefined;
}

/** Shorter rounds would give each write a block and a mark of its own. */
const ROUND_MS = 50;
const SAVE_EVERY_MS = 250;

export class Follower {
  /** The number of writes so far. */
  writes = 0;
  readonly #parts: FollowerParts;
  readonly #readers: readonly UnitReader[];
  /** When the oldest bytes of the current round arrived. */
  #roundReceivedMs: number | undefined;
  /** From `isSourceQuiet` on, the latest result of `dueTimeOf`. */
  #dueMs: number | undefined;
  /** The result of `countAdditions` before `correctKeys` has run. */
  #correctedAdditions: string | undefined;
  #savedMs = 0;
  #haveSlotsMoved = false;

  /** The target's state must have the positions at which the replicas begin. */
  constructor(parts: FollowerParts) {
    this.#parts = parts;
    this.#readers = parts.target.state!.positions.map(
      (position, primary) => new UnitReader(primary, position, parts.findKeys, parts.filter),
    );
    if (parts.source.isCluster) void this.#watchSlots();
  }

  /** The age of the oldest write that is not applied, or the time without a connection. */
  get lagMs(): number {
    const { job, replicas } = this.#parts;
    const nowMs = job.env.clock.wallMs();
    const times = [
      this.#roundReceivedMs,
      ...replicas.flatMap(({ spool, lostMs }) => [spool.oldestMs, lostMs]),
    ];
    return Math.round(nowMs - Math.min(nowMs, ...times.filter((time) => time !== undefined)));
  }

  /** Resolves when the target has all writes that the source has now. */
  async catchUp(): Promise<void> {
    const { source, replicas } = this.#parts;
    const streams = (): string => replicas.map(({ replicationId }) => replicationId).join();
    const streamsBefore = streams();
    const goals = await Promise.all(
      replicas.map(async (_, primary) => (await source.facts(primary)).replication),
    );
    const isBehind = ({ id, offset }: (typeof goals)[number], primary: number): boolean =>
      id !== replicas[primary]!.replicationId || this.#readers[primary]!.position.offset < offset;
    while (goals.some(isBehind)) {
      // After a failover, a goal belongs to a stream that has ended, and would never be reached.
      if (streams() !== streamsBefore) return this.catchUp();
      await this.round();
    }
  }

  /**
   * Follows for a moment, catches up, and tells whether expiry explains all writes of that time. If so, the
   * target also has the exact keys of `INEXACT_TYPES`.
   */
  async isSourceQuiet(): Promise<boolean> {
    const { job, source, target, applier } = this.#parts;
    const types = INEXACT_TYPES.filter((type) => target.doubts.has(type) && !job.exclusions?.hasType(type));
    if (types.length === 0) return this.#isStreamQuiet();
    using redis = await RedisStore.open(job, source);
    const additions = await countAdditions(redis);
    if (!(await this.#isStreamQuiet())) return false;
    if (this.#correctedAdditions === undefined) {
      const cluster = new ClusterStore(job, (await target.database(0)).client);
      for (const type of types) await correctKeys(job, type, redis, cluster, (units) => applier.apply(units));
      this.#correctedAdditions = additions;
    }
    return (await countAdditions(redis)) === this.#correctedAdditions;
  }

  async #isStreamQuiet(): Promise<boolean> {
    const { job, source } = this.#parts;
    this.#dueMs = 0;
    for (const endMs = job.env.clock.nowMs() + QUIET_MS; job.env.clock.nowMs() < endMs; ) await this.round();
    await this.catchUp();
    // The clock of a replica may be behind that of the primary whose keys expire.
    return this.#dueMs <= (await source.facts(0)).wallMs + CLOCK_ERROR_MS;
  }

  /** Applies what has arrived, and then waits a moment unless more is waiting. */
  async round(): Promise<void> {
    const { job, target, applier, replicas } = this.#parts;
    const { clock } = job.env;
    job.signal.throwIfAborted();
    if (this.#haveSlotsMoved)
      throw new JobError("UNAVAILABLE", `${SLOTS_MOVED}; run the command again when no slots are moving`);
    const startMs = clock.nowMs();
    const before = this.#positions();
    const { units, isFull } = this.#read();
    if (units.length > 0) {
      target.state = { ...target.state!, positions: before };
      if (this.#dueMs !== undefined) this.#dueMs = Math.max(this.#dueMs, await dueTimeOf(units, target));
      await applier.apply(units);
      for (const { writes } of units) this.writes += writes.length;
    } else await this.#saveIfDue();
    this.#roundReceivedMs = undefined;
    for (const [primary, replica] of replicas.entries()) {
      const { offset } = this.#readers[primary]!.position;
      if (offset !== before[primary]!.offset) replica.acknowledge(offset);
      if (replica.failure !== undefined && replica.spool.oldestMs === undefined) throw replica.failure;
    }
    await waited(job, isFull ? 0 : Math.max(0, startMs + ROUND_MS - clock.nowMs()), job.signal);
  }

  #read(): { readonly units: Unit[]; readonly isFull: boolean } {
    const { replicas } = this.#parts;
    const units: Unit[] = [];
    let isFull = false;
    for (const [primary, { spool }] of replicas.entries()) {
      let room = ROUND_WEIGHT / replicas.length;
      for (let piece = spool.take(); piece !== undefined; piece = room > 0 ? spool.take() : undefined) {
        this.#roundReceivedMs = Math.min(piece.receivedMs, this.#roundReceivedMs ?? piece.receivedMs);
        room -= piece.bytes.length;
        for (const unit of this.#readers[primary]!.read(piece.bytes, piece.receivedMs + PIECE_MS)) {
          units.push(unit);
          room -= weightOfUnit(unit);
        }
      }
      isFull ||= room <= 0;
    }
    return { units, isFull };
  }

  #positions(): Position[] {
    return this.#parts.replicas.map(({ replicationId }, primary) => ({
      ...this.#readers[primary]!.position,
      replicationId,
    }));
  }

  /**
   * The marks of a round hold its start. Without this, the next run of an idle import would need a backlog
   * that reaches so far.
   */
  async #saveIfDue(): Promise<void> {
    const { job, target } = this.#parts;
    const positions = this.#positions();
    if (
      job.env.clock.nowMs() < this.#savedMs + SAVE_EVERY_MS ||
      Bun.deepEquals(positions, target.state!.positions)
    )
      return;
    target.state = { ...target.state!, positions };
    await target.save();
    this.#savedMs = job.env.clock.nowMs();
  }

  async #watchSlots(): Promise<void> {
    const { job, source } = this.#parts;
    // The replicas report a source that does not answer.
    while (!this.#haveSlotsMoved && (await waited(job, SLOTS_EVERY_MS, job.signal)))
      this.#haveSlotsMoved = await source.haveSlotsMoved().catch(() => false);
  }
}
