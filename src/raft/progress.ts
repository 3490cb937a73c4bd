import { INDEX_ZERO, indexPlus, type LogIndex, logIndex, type NodeId } from "../../protocol/ids.ts";
import type { RaftConfig } from "./types.ts";

export type ProgressState = "probe" | "replicate" | "snapshot";

/** Limits on what may be in flight to one follower. */
export type FlowLimits = Pick<
  RaftConfig,
  "appendBytesMax" | "probeBytesMax" | "inflightAppendsMax" | "inflightBytesMax"
>;

/** A probe may be rejected, and is repeated until it is answered. So it must be cheap to send. */
const PROBE_BYTES_MAX = 16 * 1024;

/**
 * What a leader knows about one follower (Raft figure 2: nextIndex, matchIndex), and what is in flight to it.
 * The states are those of etcd/raft:
 *
 * - `probe`: the last matching entry is unknown. The leader sends one short append at a time until one is
 *   accepted.
 * - `replicate`: the logs match. The leader pipelines appends up to the limits (thesis §10.2.1), and `next`
 *   moves on with what was sent. If an append is lost, the follower rejects the next one, which may be an
 *   empty append (a "nudge"). The state then returns to `probe`.
 * - `snapshot`: the follower needs entries that were compacted (thesis §5). Nothing is sent until it has the
 *   snapshot, the snapshot failed, or the follower got those entries in another way.
 */
export class Progress {
  readonly node: NodeId;
  readonly #limits: FlowLimits;
  /**
   * The tick at which the leader last heard from this follower. Initially, the tick at which tracking began.
   */
  heardAt: number;
  /**
   * The tick of the follower's last answer to this leader. Unlike `heardAt`, no excuse moves it. It is reset
   * when the connection breaks, and when a quiescent group wakes up.
   */
  answeredAt: number | undefined;
  /**
   * The newest round of reads for which this follower has confirmed the leadership, by answering a heartbeat
   * with that `readRound`.
   */
  confirmedRound = 0;

  #state: ProgressState = "probe";
  #match: LogIndex = INDEX_ZERO;
  #next: LogIndex;
  #probeSent = false;
  /** Last index and bytes of each append in flight, oldest first. */
  #inflight: { readonly last: LogIndex; readonly bytes: number }[] = [];
  #inflightBytes = 0;
  /** Whether the next append would exceed the limit on the bytes in flight. */
  #full = false;
  #nudge = false;
  /** The highest commit index that was sent to the follower. */
  #toldCommit: LogIndex = INDEX_ZERO;
  /** Whether the follower has asked to be told as soon as the commit index advances. */
  #asksForCommit = false;
  /** The tick since which the leader has been waiting for the follower to answer an append. */
  #waitingSince: number;

  /** `next` is the first entry to send: the leader guesses that the follower has all earlier ones. */
  constructor(node: NodeId, next: LogIndex, limits: FlowLimits, now: number) {
    this.node = node;
    this.#next = next;
    this.#limits = limits;
    this.heardAt = now;
    this.#waitingSince = now;
  }

  heard(now: number): void {
    this.heardAt = now;
    this.answeredAt = now;
  }

  /**
   * Called when a quiescent group wakes up. The leader has sent no heartbeats meanwhile, so the follower's
   * silence is no sign of a failure. `wasActive` says whether the follower was responding before the group
   * became quiescent.
   */
  slept(wasActive: boolean, now: number): void {
    this.answeredAt = undefined;
    if (wasActive) this.heardAt = now;
  }

  get state(): ProgressState {
    return this.#state;
  }

  /** The last index up to which the follower's log is durable and matches the leader's. */
  get match(): LogIndex {
    return this.#match;
  }

  /** The index of the next entry to send to the follower. */
  get next(): LogIndex {
    return this.#next;
  }

  /** Whether a leader whose log ends at `lastIndex` would send an append now. */
  wantsAppend(lastIndex: LogIndex): boolean {
    if (this.#state === "snapshot") return false;
    if (this.#nudge) return true;
    // Probe even if there are no entries to send, as long as the follower has not confirmed the entry before
    // `next`. Only the answer to a probe tells the leader whether the follower has that entry.
    if (this.#state === "probe") {
      return !this.#probeSent && (this.#next <= lastIndex || this.#match < this.#next - 1);
    }
    if (this.#next > lastIndex) return false;
    return !this.#full && this.#inflight.length < this.#limits.inflightAppendsMax;
  }

  /**
   * Called when the follower asks to be sent the commit index as soon as it advances. Does nothing if the
   * follower already knows that all its entries are committed.
   */
  mayAskForCommit(commit: LogIndex): void {
    if (this.#match <= this.#toldCommit) return;
    this.#asksForCommit = true;
    this.committed(commit);
  }

  /**
   * Called when the commit index advances. If the follower has asked to hear of that at once, this schedules
   * an empty append to tell it.
   */
  committed(commit: LogIndex): void {
    if (this.#asksForCommit && this.#state === "replicate" && commit > this.#toldCommit) this.#nudge = true;
  }

  toldCommit(commit: LogIndex): void {
    if (commit <= this.#toldCommit) return;
    this.#toldCommit = commit;
    this.#asksForCommit = false;
  }

  /**
   * Returns whether an empty append (a "nudge") is due, and clears the flag. A nudge checks that earlier
   * appends have arrived, and carries the commit index.
   */
  takeNudge(): boolean {
    const nudge = this.#nudge;
    this.#nudge = false;
    return nudge;
  }

  get appendBytesMax(): number {
    const { appendBytesMax, inflightBytesMax } = this.#limits;
    const bytesMax = Math.min(appendBytesMax, inflightBytesMax - this.#inflightBytes);
    return this.#state === "probe" ? Math.min(bytesMax, this.#probeBytesMax) : bytesMax;
  }

  /** Whether an entry of this size must wait until the follower has accepted an empty probe. */
  isTooLongForProbe(bytes: number): boolean {
    return this.#state === "probe" && bytes > this.#probeBytesMax;
  }

  get #probeBytesMax(): number {
    return this.#limits.probeBytesMax ?? PROBE_BYTES_MAX;
  }

  /**
   * Whether the limit on the bytes in flight leaves room for an append whose first entry has this size. If
   * not, the follower wants no further entries until it has accepted some.
   */
  admits(bytes: number): boolean {
    if (this.#inflight.length > 0 && this.#inflightBytes + bytes > this.#limits.inflightBytesMax) {
      this.#full = true;
      return false;
    }
    return true;
  }

  /** Records that an append with the entries from `next` to `last` is being sent. */
  send(last: LogIndex, bytes: number, now: number): void {
    if (this.#state === "probe") {
      this.#probeSent = true;
      this.#waitingSince = now;
      return;
    }
    if (this.#match === this.#next - 1) this.#waitingSince = now;
    this.#inflight.push({ last, bytes });
    this.#inflightBytes += bytes;
    this.#next = indexPlus(last, 1);
  }

  /** Stops appends, because the next entry that the follower needs was compacted. */
  needsSnapshot(): void {
    this.#restart("snapshot", this.#next);
  }

  /** Called when the follower has installed a snapshot up to `index`. Appends resume after that index. */
  gotSnapshot(index: LogIndex): void {
    if (this.#state === "snapshot") this.#restart("probe", logIndex(Math.max(this.#match, index) + 1));
  }

  /**
   * Called when sending a snapshot has failed. The snapshot may have arrived nevertheless. To find out, the
   * leader next sends an append that starts at `first`, the first index of its log.
   */
  missedSnapshot(first: LogIndex, now: number): void {
    if (this.#state === "snapshot") this.waitAt(first, now);
  }

  /**
   * Records that the follower's log matches the leader's up to `index`, and returns whether `match` has
   * advanced. `compacted` is the last index that the leader's log has compacted.
   */
  accepted(index: LogIndex, compacted: LogIndex, now: number): boolean {
    if (index < this.#match) return false;
    const news = index > this.#match;
    this.#match = index;
    this.#waitingSince = now;
    if (this.#state === "snapshot" && index < compacted) return news;
    if (this.#state !== "replicate") {
      this.#restart("replicate", indexPlus(index, 1));
      return news;
    }
    this.#next = logIndex(Math.max(this.#next, index + 1));
    let arrived = 0;
    while (arrived < this.#inflight.length && this.#inflight[arrived]!.last <= index) {
      this.#inflightBytes -= this.#inflight[arrived]!.bytes;
      arrived++;
    }
    if (arrived === this.#inflight.length) this.#inflight.length = 0;
    else if (arrived > 0) this.#inflight.splice(0, arrived);
    this.#full = false;
    return news;
  }

  /** Whether the rejection of an append after `prevIndex` is new, not a late answer to an earlier attempt. */
  isNewRejection(prevIndex: LogIndex): boolean {
    if (this.#state === "snapshot") return false;
    return this.#state === "probe" ? prevIndex === this.#next - 1 : prevIndex > this.#match;
  }

  /**
   * Resets `match`, because the follower may have lost entries that it acknowledged. This is safe for a
   * learner, which never counts toward a commit. For a voter, it is allowed only after an operator has
   * readmitted the node with a new data directory.
   */
  forget(): void {
    this.#match = INDEX_ZERO;
  }

  /**
   * Goes back to probing after the follower rejected an append. `agree` is the last index at which the two
   * logs may still match.
   */
  rejected(agree: LogIndex): void {
    this.#restart("probe", logIndex(Math.max(this.#match, agree) + 1));
  }

  /**
   * Called when the follower answers a heartbeat. If an append is still unanswered after `ticks` ticks, the
   * append was probably lost. The leader then sends another one, possibly empty, to find out what has
   * arrived.
   */
  answeredHeartbeat(now: number, ticks: number): void {
    if (now - this.#waitingSince < ticks) return;
    this.#waitingSince = now;
    if (this.#state === "probe") this.#probeSent = false;
    else if (this.#state === "replicate") this.#nudge = this.#match < this.#next - 1;
  }

  /**
   * The connection broke: what was in flight counts as lost. Nothing is sent until the follower answers a
   * later heartbeat.
   */
  unreachable(now: number): void {
    // Require a new answer. Otherwise the leader could quiesce (stop its heartbeats) now, and would never
    // notice that the follower is gone.
    this.answeredAt = undefined;
    // Keep the state during a snapshot transfer: the transfer resumes after the reconnect, or reports its own
    // failure.
    if (this.#state === "snapshot") return;
    // While probing, the leader has not found the matching entry yet, so `match` may still be 0. Keep `next`
    // in that state, because restarting from `match` would resend the whole log.
    this.waitAt(this.#state === "probe" ? this.#next : indexPlus(this.#match, 1), now);
  }

  /** Pauses appends until the follower answers a heartbeat. The first append after that starts at `next`. */
  waitAt(next: LogIndex, now: number): void {
    this.#restart("probe", next);
    this.#probeSent = true;
    this.#waitingSince = now;
  }

  #restart(state: ProgressState, next: LogIndex): void {
    this.#state = state;
    this.#next = next;
    this.#probeSent = false;
    this.#nudge = false;
    this.#full = false;
    this.#inflight = [];
    this.#inflightBytes = 0;
  }
}
