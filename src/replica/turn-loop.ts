/**
 * The loop that drives the replicas of a node.
 *
 * Whatever happens to a replica during a turn of the event loop (a request, a message, a tick, the end of a
 * flush) only marks it as awake. At the end of the turn `#endTurn` drives all awake replicas together:
 *
 *  1. each executes and proposes its writes, appends to the log store and queues its messages;
 *  2. messages leave in one frame per peer, and the log is flushed with one write and one fdatasync
 *     (`log/log-flusher.ts`);
 *  3. meanwhile committed entries are applied, in one batch to the engine;
 *  4. reads that are ready are answered. Scans and long values wait in line, and each turn answers a few of
 *     them.
 *
 * So a busy node does more per system call, and an idle one does nothing. Steps 1, 3 and 4 each end when they
 * have used their share of the `TimeBudget`, and continue in the next turn.
 */

import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { Env } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import type { ActiveReplicas } from "./active-replicas.ts";
import type { LogFlusher } from "./log/log-flusher.ts";
import type { TermProbes } from "./read/term-probes.ts";
import type { Replica } from "./replica.ts";
import type { ApplyBuffer } from "./state/apply-buffer.ts";
import type { WritePacer } from "./write-pacer.ts";

export interface TurnDependencies {
  readonly env: Pick<Env, "clock">;
  readonly time: TimeBudget;
  readonly engine: Engine;
  readonly buffer: ApplyBuffer;
  readonly network: PeerNetwork;
  /**
   * Whether the wall clock can be trusted for the timestamps of new entries. After a start or a jump of the
   * clock, this is false for at most a second, and writes wait.
   */
  readonly isTimeSettled: () => boolean;
  /** The current spacing for the group of these shards; see `entry-spacing.ts`. */
  readonly entrySpacingMs: (shards: ShardRange) => number;
}

interface HostParts {
  readonly probes: Pick<TermProbes, "send">;
  readonly pacer: Pick<WritePacer, "update">;
  readonly flusher: Pick<LogFlusher, "isFlushing" | "advanced" | "flush" | "wasBusy">;
  readonly active: Pick<ActiveReplicas, "activate">;
  readonly isHosted: (replica: Replica) => boolean;
  readonly isStopped: () => boolean;
  /** Runs `work`. An error stops the node. */
  readonly guard: (work: () => void) => void;
}

export class TurnLoop {
  readonly #deps: TurnDependencies;
  readonly #host: HostParts;
  /** Replicas with work for the end of this turn. */
  #awake = new Set<Replica>();
  /** The replicas of the turn that is ending. Swapped with `#awake`, so that no turn allocates a set. */
  #advancing = new Set<Replica>();
  /**
   * Replicas with long reads that wait for the time budget. Each replica in turn answers one
   * read and moves to the end of the set.
   */
  readonly #postponing = new Set<Replica>();
  /** Replicas whose writes did not fit into a turn's time budget, in the order in which they will resume. */
  readonly #overBudget = new Set<Replica>();
  /** The time of commands up to which `#discountCommands` has reported it. */
  #discountedMs = 0;
  #turnScheduled = false;
  #isApplying = false;

  constructor(deps: TurnDependencies, host: HostParts) {
    this.#deps = deps;
    this.#host = host;
  }

  /** Whether the loop is in the middle of applying entries, so that the engine may lack their writes. */
  get isApplying(): boolean {
    return this.#isApplying;
  }

  get isScheduled(): boolean {
    return this.#turnScheduled;
  }

  wake(replica: Replica): void {
    if (this.#awake.has(replica)) return;
    // Asynchronous work, such as a read from the disk, may end after its replica was removed.
    if (!this.#host.isHosted(replica)) return;
    this.#awake.add(replica);
    this.#scheduleTurn();
  }

  removed(replica: Replica): void {
    this.#awake.delete(replica);
    this.#postponing.delete(replica);
    this.#overBudget.delete(replica);
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled || this.#host.isStopped()) return;
    this.#turnScheduled = true;
    this.#deps.env.clock.endOfTurn(() => this.#host.guard(() => this.#endTurn()));
  }

  #endTurn(): void {
    this.#turnScheduled = false;
    if (this.#host.isStopped()) return;
    const { buffer, engine, network, env, time } = this.#deps;
    const { active, flusher, pacer } = this.#host;
    const advanced = this.#awake;
    // Group commit: while the log is being synced, new writes stay queued, and later share one entry. That
    // costs them no time, because they would have to wait for the next sync anyway.
    const mayPropose = !flusher.isFlushing && this.#deps.isTimeSettled();
    this.#awake = this.#advancing;
    this.#advancing = advanced;
    const outer = time.enter(WORK.writes);
    if (mayPropose && this.#overBudget.size > 0) this.#resumeWrites(advanced);
    for (const replica of advanced) {
      active.activate(replica);
      replica.advance(mayPropose && !this.#holdsWrites(replica));
      flusher.advanced(replica);
      if (replica.hasQueuedWrites && !time.hasTime(WORK.writes)) this.#postponeWrites(replica);
    }
    time.enter(WORK.peers);
    this.#discountCommands();
    // Start to send and to sync first, so that the network and the disk work while this node applies entries.
    this.#host.probes.send();
    network.flush();
    flusher.flush();
    time.enter(WORK.applying);
    this.#isApplying = true;
    const appliedAtMs = env.clock.nowMs();
    for (const replica of advanced) replica.applyCommitted(appliedAtMs);
    buffer.endTurn();
    this.#isApplying = false;
    time.enter(WORK.reads);
    this.#serveReads(advanced, env.clock.nowMs());
    time.leave(outer);
    this.#discountCommands();
    advanced.clear();
    // Seal the memtable only at this point, where it holds exactly the writes up to each group's applied
    // index. A restart replays the log from that index, and must neither skip nor repeat a write.
    engine.sealIfFull(buffer.absorbedBytes);
    pacer.update();
  }

  /** Whether the queued writes wait for the last entry's commit. The followers' replies wake the replica. */
  #holdsWrites(replica: Replica): boolean {
    const proposedAtMs = replica.uncommittedSinceMs;
    if (proposedAtMs === undefined || !replica.hasQueuedWrites || replica.space === undefined) return false;
    return this.#deps.env.clock.nowMs() - proposedAtMs < this.#deps.entrySpacingMs(replica.shards);
  }

  /**
   * While commands run, the node cannot notice a finished sync. So their time must not count toward detecting
   * a slow disk.
   */
  #discountCommands(): void {
    const { time } = this.#deps;
    const commandsMs = time.measuredMs(WORK.writes) + time.measuredMs(WORK.reads);
    this.#host.flusher.wasBusy(commandsMs - this.#discountedMs);
    this.#discountedMs = commandsMs;
  }

  /** The end of a sync starts the next turn. If no write has entered the log, nothing else would. */
  #postponeWrites(replica: Replica): void {
    this.#overBudget.add(replica);
    if (!replica.hasUnflushed && !this.#host.flusher.isFlushing) this.wake(replica);
  }

  /**
   * Resumes the replicas in round-robin order, so that one with many queued scripts cannot starve the rest.
   */
  #resumeWrites(advanced: Set<Replica>): void {
    for (const replica of this.#overBudget) {
      if (!this.#deps.time.hasTime(WORK.writes)) return;
      this.#overBudget.delete(replica);
      replica.proposeWrites();
      advanced.add(replica);
    }
  }

  /** Answers short reads at once. Postponed reads get the rest of the time, and at least one of them runs. */
  #serveReads(advanced: Iterable<Replica>, nowMs: number): void {
    const postponing = this.#postponing;
    for (const replica of advanced) {
      replica.reads.serve(nowMs);
      if (replica.reads.hasPostponed) postponing.add(replica);
    }
    for (const replica of postponing) {
      postponing.delete(replica);
      replica.reads.servePostponed(nowMs);
      // Adding the replica again moves it to the end of the set, where this loop will reach it once more.
      if (replica.reads.hasPostponed) postponing.add(replica);
      if (postponing.size > 0 && !this.#deps.time.hasTime(WORK.reads)) break;
    }
    if (postponing.size > 0) this.#scheduleTurn();
  }
}
