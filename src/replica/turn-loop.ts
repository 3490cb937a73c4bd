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
 * So a busy node does more per system call, and an idle one does nothing.
 */

import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { Env } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";
import type { ActiveReplicas } from "./active-replicas.ts";
import type { LogFlusher } from "./log/log-flusher.ts";
import type { ReadTurn } from "./read/read-path.ts";
import type { Replica } from "./replica.ts";
import type { ApplyBuffer } from "./state/apply-buffer.ts";
import type { TurnBudget } from "./turn-budget.ts";
import type { WritePacer } from "./write-pacer.ts";

export interface TurnDependencies {
  readonly env: Pick<Env, "clock">;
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
  readonly budget: Pick<TurnBudget, "isSpent" | "renew">;
  readonly pacer: Pick<WritePacer, "update">;
  readonly flusher: Pick<LogFlusher, "isFlushing" | "advanced" | "flush" | "wasBusy">;
  readonly active: Pick<ActiveReplicas, "activate">;
  readonly isHosted: (replica: Replica) => boolean;
  readonly isStopped: () => boolean;
  /** Runs `work`. An error stops the node. */
  readonly guard: (work: () => void) => void;
}

/** The bytes of long responses that all replicas together may produce in one turn. */
const READ_BYTES_PER_TURN = 512 * 1024;

export class TurnLoop {
  readonly #deps: TurnDependencies;
  readonly #host: HostParts;
  /** Replicas with work for the end of this turn. */
  #awake = new Set<Replica>();
  /** The replicas of the turn that is ending. Swapped with `#awake`, so that no turn allocates a set. */
  #advancing = new Set<Replica>();
  /**
   * Replicas with long reads that wait for a share of `READ_BYTES_PER_TURN`. Each replica in turn answers one
   * read and moves to the end of the set.
   */
  readonly #postponing = new Set<Replica>();
  /** Replicas whose writes did not fit into a turn's time budget, in the order in which they will resume. */
  readonly #overBudget = new Set<Replica>();
  readonly #readTurn: ReadTurn = { bytesLeft: 0 };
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
    const { buffer, engine, network, env } = this.#deps;
    const { active, budget, flusher, pacer } = this.#host;
    const advanced = this.#awake;
    // Group commit: while the log is being synced, new writes stay queued, and later share one entry. That
    // costs them no time, because they would have to wait for the next sync anyway.
    const mayPropose = !flusher.isFlushing && this.#deps.isTimeSettled();
    this.#awake = this.#advancing;
    this.#advancing = advanced;
    if (mayPropose && this.#overBudget.size > 0) this.#resumeWrites(advanced);
    for (const replica of advanced) {
      active.activate(replica);
      replica.advance(mayPropose && !this.#holdsWrites(replica));
      flusher.advanced(replica);
      if (budget.isSpent && replica.hasQueuedWrites) this.#overBudget.add(replica);
    }
    this.#renewBudget();
    // Start to send and to sync first, so that the network and the disk work while this node applies entries.
    network.flush();
    flusher.flush();
    this.#isApplying = true;
    const appliedAtMs = env.clock.nowMs();
    for (const replica of advanced) replica.applyCommitted(appliedAtMs);
    buffer.endTurn();
    this.#isApplying = false;
    this.#serveReads(advanced, env.clock.nowMs());
    this.#renewBudget();
    advanced.clear();
    // Seal the memtable only at this point, where it holds exactly the writes up to each group's applied
    // index. A restart replays the log from that index, and must neither skip nor repeat a write.
    engine.sealIfFull(buffer.heldBytes);
    pacer.update();
  }

  /** Whether the queued writes wait for the last entry's commit. The followers' replies wake the replica. */
  #holdsWrites(replica: Replica): boolean {
    const proposedAtMs = replica.uncommittedSinceMs;
    if (proposedAtMs === undefined || !replica.hasQueuedWrites || replica.space === undefined) return false;
    return this.#deps.env.clock.nowMs() - proposedAtMs < this.#deps.entrySpacingMs(replica.shards);
  }

  /**
   * Starts a new time budget for commands, and records how long the commands of the previous budget ran.
   * While commands run, the node cannot notice a finished sync. So their time must not
   * count toward detecting a slow disk.
   */
  #renewBudget(): void {
    this.#host.flusher.wasBusy(this.#host.budget.renew());
  }

  /**
   * Resumes the replicas in round-robin order, so that one with many queued scripts cannot starve the rest.
   */
  #resumeWrites(advanced: Set<Replica>): void {
    for (const replica of this.#overBudget) {
      if (this.#host.budget.isSpent) return;
      this.#overBudget.delete(replica);
      replica.proposeWrites();
      advanced.add(replica);
    }
  }

  /**
   * Answers short reads at once. Long reads share `READ_BYTES_PER_TURN`, so that they do not delay other
   * clients for long.
   */
  #serveReads(advanced: Iterable<Replica>, nowMs: number): void {
    const postponing = this.#postponing;
    const turn = this.#readTurn;
    // While reads from earlier turns are waiting, they get all bytes of this turn, and new long reads queue
    // behind them.
    const areSomeWaiting = postponing.size > 0;
    turn.bytesLeft = areSomeWaiting ? 0 : READ_BYTES_PER_TURN;
    for (const replica of advanced) {
      replica.reads.serve(nowMs, turn);
      if (replica.reads.hasPostponed) postponing.add(replica);
    }
    if (areSomeWaiting) turn.bytesLeft = READ_BYTES_PER_TURN;
    for (const replica of postponing) {
      if (turn.bytesLeft <= 0 || this.#host.budget.isSpent) break;
      postponing.delete(replica);
      replica.reads.servePostponed(nowMs, turn);
      // Adding the replica again moves it to the end of the set, where this loop will reach it once more.
      if (replica.reads.hasPostponed) postponing.add(replica);
    }
    if (postponing.size > 0) this.#scheduleTurn();
  }
}
