import type { NodeId } from "../../protocol/ids.ts";
import type { ClockStatus } from "../../protocol/messages.ts";
import type { Clock, Log, Timer } from "../env/env.ts";

export interface ClusterClockDependencies {
  readonly clock: Clock;
  readonly log: Pick<Log, "info" | "warn">;
  /** The other nodes. */
  readonly others: { readonly size: number; has(node: NodeId): boolean };
  /** Pings all connected nodes now. Each answer comes to `answered`. */
  readonly ask: () => void;
}

/** A wall clock that differs from the cluster's time by less is trusted. Larger changes of it are jumps. */
export const TRUSTED_MS = 500;
/** An answer that took longer says too little about the time. */
const ROUND_TRIP_MS_MAX = 2 * TRUSTED_MS;
/** How long writes wait at most for the time of another node. */
const UNSETTLED_MS_MAX = 1_000;

/**
 * The time that a majority of the nodes agrees on: the median of their wall clocks. One wrong clock among
 * three does not change it. Between measurements it goes on with this machine's monotonic clock, so a jump of
 * its wall clock does not change it either.
 *
 * Each answer to a ping has the wall clock of its sender. It is off by half of the round trip at most
 * (Cristian's algorithm). While this node's own clock is close to the median, that is used instead, since it
 * is more precise.
 *
 * If the two clocks of this machine disagree, its wall clock was set or the machine was suspended. Only
 * another node can tell which one it was. That node's clock may be the wrong one, so `isSettled` is false
 * until two clocks agree.
 *
 * Between two clocks, the earlier time of this class decides; without one, the earlier clock does, because
 * log time can catch up but not go back. A node without others can only report jumps.
 */
export class ClusterClock implements Clock {
  readonly #deps: ClusterClockDependencies;
  /** By node: its wall clock minus the monotonic clock of this machine. Measured since the last jump. */
  readonly #offsetsMs = new Map<NodeId, number>();
  /** The same for this node's wall clock, when it was last looked at. */
  #ownOffsetMs: number;
  /** The same for the time that the nodes agree on; `undefined`: no other clock is known. */
  #agreedOffsetMs: number | undefined;
  /** When the clocks of this machine last became doubtful. Older measurements do not count. */
  #doubtedMs: number;
  /** The agreed time when the clocks of this machine became doubtful. */
  #formerOffsetMs: number | undefined;
  /** Whether two clocks agree on the time since then. */
  #isConfirmed = false;
  #jumps = 0;
  /** Whether the log says that this node's clock is wrong. */
  #isReported = false;

  constructor(deps: ClusterClockDependencies) {
    this.#deps = deps;
    this.#doubtedMs = deps.clock.nowMs();
    this.#ownOffsetMs = deps.clock.wallMs() - this.#doubtedMs;
  }

  /** The node begins to connect to the others. */
  start(): void {
    this.#doubtedMs = this.nowMs();
  }

  nowMs(): number {
    return this.#deps.clock.nowMs();
  }

  timer(delayMs: number, callback: () => void): Timer {
    return this.#deps.clock.timer(delayMs, callback);
  }

  endOfTurn(callback: () => void): void {
    this.#deps.clock.endOfTurn(callback);
  }

  /** The cluster's time, in milliseconds since the Unix epoch. */
  wallMs(): number {
    const { clock, others } = this.#deps;
    const wallMs = clock.wallMs();
    if (this.#agreedOffsetMs === undefined || others.size === 0) return wallMs;
    const agreedMs = clock.nowMs() + this.#agreedOffsetMs;
    return Math.abs(wallMs - agreedMs) <= TRUSTED_MS ? wallMs : agreedMs;
  }

  /** How far this node's wall clock is ahead of the cluster's time; `undefined`: no other clock is known. */
  get aheadMs(): number | undefined {
    const { clock, others } = this.#deps;
    if (this.#agreedOffsetMs === undefined || others.size === 0) return undefined;
    return clock.wallMs() - clock.nowMs() - this.#agreedOffsetMs;
  }

  get status(): ClockStatus {
    const { aheadMs } = this;
    return {
      aheadMs: aheadMs === undefined ? null : Math.round(aheadMs),
      isWrong: aheadMs !== undefined && Math.abs(aheadMs) > TRUSTED_MS,
      jumps: this.#jumps,
    };
  }

  /** Whether `wallMs` can be relied on. If not, that changes within a second. */
  get isSettled(): boolean {
    this.check();
    const isAlone = this.#deps.others.size === 0;
    return this.#isConfirmed || isAlone || this.nowMs() > this.#doubtedMs + UNSETTLED_MS_MAX;
  }

  /**
   * Whether no majority of the known clocks agrees with this node's `wallMs`. Other nodes may then have a
   * very different time.
   */
  get isDisputed(): boolean {
    const agreedMs = this.#agreedOffsetMs;
    if (agreedMs === undefined || this.#offsetsMs.size === 0) return false;
    const known = [this.#ownOffsetMs, ...this.#offsetsMs.values()];
    return 2 * countAgreeing(known, agreedMs) <= known.length;
  }

  /** Notices jumps. To be called often. */
  check(): void {
    const { ask, clock, log, others } = this.#deps;
    const nowMs = clock.nowMs();
    const offsetMs = clock.wallMs() - nowMs;
    const byMs = offsetMs - this.#ownOffsetMs;
    this.#ownOffsetMs = offsetMs;
    if (Math.abs(byMs) <= TRUSTED_MS) return;
    this.#jumps++;
    this.#doubtedMs = nowMs;
    this.#formerOffsetMs = this.#agreedOffsetMs;
    this.#isConfirmed = false;
    this.#offsetsMs.clear();
    if (others.size > 0) ask();
    else {
      log.warn("the wall clock jumped, or this machine was suspended: keys may expire early or late", {
        byMs: Math.round(byMs),
      });
    }
  }

  /**
   * `node` has answered a ping of the time `askedMs` of `nowMs`. `wallMs`: its wall clock; `undefined`: its
   * version does not send it.
   */
  answered(node: NodeId, wallMs: number | undefined, askedMs: number): void {
    this.check();
    const nowMs = this.nowMs();
    if (!this.#deps.others.has(node) || askedMs < this.#doubtedMs || nowMs - askedMs > ROUND_TRIP_MS_MAX)
      return;
    if (wallMs === undefined) {
      this.#isConfirmed = true;
      return;
    }
    this.#offsetsMs.set(node, wallMs - (askedMs + nowMs) / 2);
    this.#agree();
    this.#report();
  }

  #agree(): void {
    for (const node of this.#offsetsMs.keys()) if (!this.#deps.others.has(node)) this.#offsetsMs.delete(node);
    const known = [this.#ownOffsetMs, ...this.#offsetsMs.values()];
    const offsets = [...known];
    if (offsets.length % 2 === 0) offsets.push(this.#agreedOffsetMs ?? Math.min(...offsets));
    offsets.sort((a, b) => a - b);
    const agreedMs = offsets[(offsets.length - 1) / 2]!;
    this.#agreedOffsetMs = agreedMs;
    if (this.#isConfirmed) return;
    if (this.#formerOffsetMs !== undefined) known.push(this.#formerOffsetMs);
    this.#isConfirmed = countAgreeing(known, agreedMs) > 1;
  }

  #report(): void {
    const aheadMs = Math.round(this.aheadMs!);
    const isWrong = Math.abs(aheadMs) > (this.#isReported ? TRUSTED_MS / 2 : TRUSTED_MS);
    if (isWrong === this.#isReported) return;
    this.#isReported = isWrong;
    const { log } = this.#deps;
    if (isWrong) {
      log.warn("this node's clock differs from the others': it uses their time; check its time service", {
        aheadMs,
      });
    } else log.info("this node's clock agrees with the others' again", { aheadMs });
  }
}

function countAgreeing(offsetsMs: readonly number[], agreedMs: number): number {
  return offsetsMs.filter((offsetMs) => Math.abs(offsetMs - agreedMs) <= TRUSTED_MS).length;
}
