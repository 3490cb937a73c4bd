import type { NodeId } from "../../protocol/ids.ts";
import type { ClockStatus } from "../../protocol/messages.ts";
import type { Clock, Log, Timer } from "../env/env.ts";

export interface ClusterClockDependencies {
  readonly clock: Clock;
  readonly log: Pick<Log, "info" | "warn">;
  readonly others: { readonly size: number; has(node: NodeId): boolean };
  /** Pings all connected nodes now. Each response is passed to `ClusterClock.answered`. */
  readonly ask: () => void;
}

/**
 * A wall clock is trusted if it is within this distance of the cluster's time. A larger sudden change of the
 * wall clock counts as a jump.
 */
export const TRUSTED_MS = 500;
/** A ping with a longer round trip is ignored, because its measurement is too imprecise. */
const ROUND_TRIP_MS_MAX = 2 * TRUSTED_MS;
/**
 * After a start or a jump of the wall clock, writes wait at most this long for another node to confirm the
 * time.
 */
const UNSETTLED_MS_MAX = 1_000;

/**
 * The cluster's time: the median of the nodes' wall clocks, which one wrong clock among three cannot change.
 * A node whose own clock is close to the median uses its own clock, which is more precise.
 *
 * Each response to a ping carries the wall clock of its sender, with an error of at most half the round trip
 * (Cristian's algorithm). Between pings, the cluster's time advances with this machine's monotonic clock.
 *
 * If the local wall clock jumps, either it was set or the machine was suspended. Only another node can tell
 * which, so `isSettled` is false until two clocks agree, or for at most a second.
 *
 * With an even number of clocks, the previous median breaks the tie. Without a previous median, the earliest
 * clock does, because log time can catch up but not go back.
 */
export class ClusterClock implements Clock {
  readonly #deps: ClusterClockDependencies;
  /**
   * Each other node's wall clock minus the local monotonic clock. Cleared when the local wall clock jumps.
   */
  readonly #offsetsMs = new Map<NodeId, number>();
  /** This node's wall clock minus its monotonic clock, at the last `check`. */
  #ownOffsetMs: number;
  /** The agreed time minus this machine's monotonic clock, or `undefined` if no other clock is known. */
  #agreedOffsetMs: number | undefined;
  /** When the node started or its wall clock last jumped, in monotonic time. Earlier pings are ignored. */
  #doubtedMs: number;
  /** The value of `#agreedOffsetMs` before the last jump. */
  #formerOffsetMs: number | undefined;
  /** Whether two clocks have agreed on the time since the start or the last jump. */
  #isConfirmed = false;
  #jumps = 0;
  /** Whether the node has logged that its clock is wrong, and has not yet logged that it is right again. */
  #isReported = false;

  constructor(deps: ClusterClockDependencies) {
    this.#deps = deps;
    this.#doubtedMs = deps.clock.nowMs();
    this.#ownOffsetMs = deps.clock.wallMs() - this.#doubtedMs;
  }

  /** Restarts the wait for another node's clock. Call it when the node begins to connect to the others. */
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

  /** Whether `wallMs` can be relied on. After a start or a jump, this is false for at most a second. */
  get isSettled(): boolean {
    this.check();
    const isAlone = this.#deps.others.size === 0;
    return this.#isConfirmed || isAlone || this.nowMs() > this.#doubtedMs + UNSETTLED_MS_MAX;
  }

  /**
   * Whether at most half of the known clocks agree with `wallMs()`. Other nodes may then use a very different
   * time.
   */
  get isDisputed(): boolean {
    const agreedMs = this.#agreedOffsetMs;
    if (agreedMs === undefined || this.#offsetsMs.size === 0) return false;
    const known = [this.#ownOffsetMs, ...this.#offsetsMs.values()];
    return 2 * countAgreeing(known, agreedMs) <= known.length;
  }

  /** Detects jumps of the wall clock. To be called often. */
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
   * Records the response of `node` to a ping that was sent at the monotonic time `askedMs`. `wallMs` is that
   * node's wall clock.
   */
  answered(node: NodeId, wallMs: number, askedMs: number): void {
    this.check();
    const nowMs = this.nowMs();
    if (!this.#deps.others.has(node) || askedMs < this.#doubtedMs || nowMs - askedMs > ROUND_TRIP_MS_MAX)
      return;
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
