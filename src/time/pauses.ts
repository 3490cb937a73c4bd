/**
 * The announced pauses of this node and of its peers
 * (`docs/internals/decisions/time-and-memory.md#long-steps`). A node that blocks its event loop for seconds
 * says so in its pings. The others then excuse its silence, and the timeouts of the requests that need it
 * stand still.
 *
 * An excuse only delays the detection of a failure. It confirms no read and extends no lease.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { Clock } from "../env/env.ts";

/** Each announcing ping excuses this much silence. */
export const EXCUSED_MS = 10_000;
/** A pause counts for at most this long, and all pauses together extend a timeout by at most as much. */
const PAUSE_MS_MAX = 60_000;
/** A node announces a pause after it has been blocked for up to this long. */
export const UNANNOUNCED_MS = 2000;
/** A pause outlasts its work by this time, which covers the sync between executing and applying a step. */
const CALM_MS = 1000;
/** No long step may start later in a pause, because it might not end within `PAUSE_MS_MAX`. */
const OPEN_MS = 10_000;
/** After being blocked for `BLOCKED_MS`, a node rests for `REST_MS`, so that a liveness probe succeeds. */
const BLOCKED_MS = 5000;
const REST_MS = 10_000;
/** Copying and checking more than this many bytes at once could outlast an election timeout. */
export const LARGE_BYTES = 16 * 1024 * 1024;
/** About the time that a large step takes to be replicated and applied. */
export const LARGE_STEP_MS = 1000;
/** During an outage, a large request rests this long between attempts, so that the pause of each one ends. */
export const LARGE_RETRY_MS = 2 * CALM_MS;

export interface PauseOptions {
  /** Pings all peers at once. */
  readonly announce: () => void;
  readonly largeBytes: number;
}

interface Pause {
  /** It is `undefined` for this node. */
  readonly node: NodeId | undefined;
  readonly startMs: number;
  /** While the pause lasts, this is the time at which its excuse runs out. */
  endMs: number;
}

export class Pauses {
  /** A frame, request or log entry above this size is _large_. */
  readonly largeBytes: number;
  readonly #announce: () => void;
  readonly #clock: Pick<Clock, "nowMs">;
  /** The pauses that their nodes have not ended, including those that no longer count. */
  readonly #open = new Map<NodeId | undefined, Pause>();
  /** The pauses that may still extend a timeout. */
  #recent: Pause[] = [];
  #tickedMs: number;
  /** When this node's pause ends. It is infinite until the first tick after the work. */
  #calmMs = 0;
  #restEndMs = Number.NEGATIVE_INFINITY;
  /** The time that undone steps have taken since the last tick. */
  #undoneMs = 0;
  #unblockedMs = Number.NEGATIVE_INFINITY;
  /** The total time in which any node has paused, up to `#countedMs`. */
  #stoppedMs = 0;
  #countedMs = 0;

  constructor(clock: Pick<Clock, "nowMs">, options?: PauseOptions) {
    this.largeBytes = options?.largeBytes ?? LARGE_BYTES;
    this.#announce = options?.announce ?? (() => {});
    this.#clock = clock;
    this.#tickedMs = clock.nowMs();
  }

  /** Whether this node's pings must announce a pause. */
  get isPausing(): boolean {
    return this.#open.has(undefined);
  }

  /** Whether a pause has just kept this node from reading its sockets. */
  get wasJustBlocked(): boolean {
    if (!this.isPausing) return false;
    const nowMs = this.#clock.nowMs();
    return nowMs > this.#tickedMs + CALM_MS || nowMs < this.#unblockedMs + CALM_MS;
  }

  /**
   * Announces a pause at once if `bytes` is large. To be called before the node handles that much, and while
   * it arrives, but not while a frame for a peer is half written.
   */
  readonly expect = (bytes: number): void => {
    if (bytes <= this.largeBytes) return;
    const own = this.#open.get(undefined);
    // A node that keeps running has finished its earlier work, so a series of large steps gets new pauses.
    if (own !== undefined && this.#tickedMs > own.startMs + OPEN_MS && !this.wasJustBlocked) {
      this.#end(undefined);
      this.#announce();
    }
    const wasPausing = this.isPausing;
    this.begin();
    if (!wasPausing) this.#announce();
  };

  /** Begins a pause of this node, or prolongs it. The caller must go on to send heartbeats. */
  begin(): void {
    this.#calmMs = Number.POSITIVE_INFINITY;
    if (!this.isPausing) this.#add(undefined, this.#tickedMs, this.#tickedMs + PAUSE_MS_MAX);
  }

  /**
   * How long a step that started at `startMs` must wait before it may run long, or 0 if it may continue. The
   * caller undoes a step that must wait. Its time causes no new rest, or a slow node would never admit it.
   */
  restMs(startMs: number): number {
    const own = this.#open.get(undefined);
    if (startMs >= this.#restEndMs && (own === undefined || startMs <= own.startMs + OPEN_MS)) return 0;
    const nowMs = this.#clock.nowMs();
    this.#undoneMs += nowMs - startMs;
    return Math.ceil(Math.max(this.#restEndMs - nowMs, 2 * CALM_MS));
  }

  /**
   * To be called with each tick. Returns `true` if this node's pause has ended, which the peers must hear.
   */
  tick(): boolean {
    const nowMs = this.#clock.nowMs();
    const blockedMs = nowMs - this.#tickedMs;
    const workedMs = blockedMs - this.#undoneMs;
    this.#tickedMs = nowMs;
    this.#undoneMs = 0;
    if (this.#recent.some(({ endMs }) => endMs < nowMs - PAUSE_MS_MAX))
      this.#recent = this.#recent.filter(({ endMs }) => endMs >= nowMs - PAUSE_MS_MAX);
    if (!this.isPausing) return false;
    if (blockedMs > CALM_MS) this.#unblockedMs = nowMs;
    if (workedMs > BLOCKED_MS) this.#restEndMs = nowMs + REST_MS;
    this.#calmMs = Math.min(this.#calmMs, nowMs + CALM_MS);
    if (nowMs < this.#calmMs) return false;
    this.#end(undefined);
    return true;
  }

  /** Records what a ping of `node` says. A lost connection counts as a ping without the announcement. */
  heard(node: NodeId, isPausing: boolean): void {
    if (!isPausing) {
      this.#end(node);
      return;
    }
    const nowMs = this.#count();
    const pause = this.#open.get(node) ?? this.#add(node, nowMs - UNANNOUNCED_MS, nowMs);
    pause.endMs = Math.min(nowMs + EXCUSED_MS, pause.startMs + PAUSE_MS_MAX);
  }

  /** Whether the silence of another node is no sign of a failure now. */
  readonly excuses = (node: NodeId): boolean =>
    this.#open.size > 0 && this.#clock.nowMs() < (this.#open.get(node)?.endMs ?? Number.NEGATIVE_INFINITY);

  /**
   * A wait has lasted for `timeoutMs` if it started before the result. The pauses of this node and of
   * `needed` do not count. Omit `needed` if the wait may depend on any node.
   */
  startedBefore(timeoutMs: number, needed?: readonly NodeId[]): number {
    const nowMs = this.#clock.nowMs();
    if (this.#recent.length === 0) return nowMs - timeoutMs;
    const pauses = this.#recent.filter(({ node }) => node === undefined || (needed?.includes(node) ?? true));
    // Go back in time, and use up `leftMs` in the gaps between the pauses.
    let [atMs, leftMs] = [nowMs, timeoutMs];
    for (const { startMs, endMs } of pauses.sort((a, b) => b.endMs - a.endMs)) {
      const gapMs = Math.max(0, atMs - endMs);
      if (gapMs >= leftMs) break;
      leftMs -= gapMs;
      atMs = Math.min(atMs, startMs);
    }
    return Math.max(atMs - leftMs, nowMs - timeoutMs - PAUSE_MS_MAX);
  }

  /** By how much the pauses of all nodes extend a timeout that would end now. */
  readonly extensionMs = (timeoutMs: number): number =>
    this.#recent.length === 0
      ? 0
      : Math.max(0, this.#clock.nowMs() - timeoutMs - this.startedBefore(timeoutMs));

  /**
   * Returns `clock` with a `nowMs` that stands still once any node has announced a pause. It suits a part
   * that compares only its own readings. Timers run as usual.
   */
  excludedFrom(clock: Clock): Clock {
    return {
      nowMs: () => this.#count() - this.#stoppedMs,
      wallMs: () => clock.wallMs(),
      timer: (delayMs, callback) => clock.timer(delayMs, callback),
      endOfTurn: (callback) => clock.endOfTurn(callback),
    };
  }

  /** Updates `#stoppedMs`, which must happen before a pause changes. Returns the current time. */
  #count(): number {
    const nowMs = this.#clock.nowMs();
    let endMs = this.#countedMs;
    for (const pause of this.#open.values()) endMs = Math.max(endMs, pause.endMs);
    this.#stoppedMs += Math.min(endMs, nowMs) - this.#countedMs;
    this.#countedMs = nowMs;
    return nowMs;
  }

  #add(node: NodeId | undefined, startMs: number, endMs: number): Pause {
    this.#count();
    const pause = { node, startMs, endMs };
    this.#open.set(node, pause);
    this.#recent.push(pause);
    return pause;
  }

  #end(node: NodeId | undefined): void {
    const pause = this.#open.get(node);
    if (pause === undefined) return;
    pause.endMs = Math.min(pause.endMs, this.#count());
    this.#open.delete(node);
  }
}

/** What a timeout needs. */
export type Timeouts = Pick<Pauses, "startedBefore">;
