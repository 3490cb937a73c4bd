/**
 * Drives the flushes of the node's Raft log: one at a time, each for all groups that have written since the
 * last. It also watches the disk. A full disk makes the node read-only until the flush succeeds. Of a full or
 * slow disk it tells the host, which hands leadership over.
 */
import type { Clock, Log } from "../../env/env.ts";
import { isOutOfDescriptors, isShortage } from "../../storage/storage-error.ts";
import type { Replica } from "../replica.ts";
import type { ReplicaRemovals } from "../replica-removals.ts";
import type { LogStore } from "./log-store.ts";
import { SlowDiskDetector, type SlowDiskLimits } from "./slow-disk-detector.ts";

export interface LogFlusherOptions extends SlowDiskLimits {
  readonly tickMs: number;
  /** A full disk is tried again this often. */
  readonly diskFullRetryMs: number;
}

export interface LogFlusherDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "info" | "warn" | "error">;
  readonly logStore: Pick<LogStore, "flush" | "flushNow" | "hasGathered">;
  readonly removals: Pick<ReplicaRemovals, "flushStarted" | "flushEnded">;
  readonly wake: (replica: Replica) => void;
  /** The disk became full or slow: this node should not lead. */
  readonly handOver: () => void;
  /** Runs `work`. An error stops the node. */
  readonly guard: (work: () => void) => void;
  readonly timer: (delayMs: number, callback: () => void) => void;
}

/**
 * A node that is alone syncs on the event loop's thread, as Redis does, while the last syncs were short.
 * Handing a sync to another thread costs as much as the sync itself: without that, a write of one client
 * takes 160 instead of 213 microseconds of processor time, one of 50 clients 34 instead of 41. With other
 * nodes the thread has better things to do meanwhile.
 */
const SHORT_SYNC_MS = 1;
const SHORT_SYNCS_MIN = 16;

export class LogFlusher {
  readonly #deps: LogFlusherDependencies;
  readonly #options: LogFlusherOptions;
  readonly #disk: SlowDiskDetector;
  /** Replicas that advanced since the last flush began. */
  #gathered = new Set<Replica>();
  /** The replicas of the flush under way. */
  #flushing: Set<Replica> | undefined;
  /** Replicas whose writes wait for the flush under way. */
  readonly #waitingToPropose = new Set<Replica>();
  #diskFull: string | undefined;
  #beganMs = 0;
  /** How many syncs in a row were short. */
  #shortSyncs = 0;

  constructor(deps: LogFlusherDependencies, options: LogFlusherOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#disk = new SlowDiskDetector(options, options.tickMs);
  }

  get isFlushing(): boolean {
    return this.#flushing !== undefined;
  }

  /** Why the log takes no writes; `undefined`: it does. */
  get diskFull(): string | undefined {
    return this.#diskFull;
  }

  /** How long syncs take, and whether that is too long for a leader. */
  get disk(): Pick<SlowDiskDetector, "isSlow" | "spells" | "syncMs" | "syncDurations"> {
    return this.#disk;
  }

  /** The replica may have added to the log store. */
  advanced(replica: Replica): void {
    if (replica.hasUnflushed) this.#gathered.add(replica);
    if (replica.hasQueuedWrites) this.#waitingToPropose.add(replica);
  }

  removed(replica: Replica): void {
    this.#gathered.delete(replica);
    this.#flushing?.delete(replica);
    this.#waitingToPropose.delete(replica);
  }

  /** Begins a flush if there is something to write and none is under way. */
  flush(): void {
    if (this.#flushing !== undefined || !this.#deps.logStore.hasGathered) return;
    this.#flushing = this.#gathered;
    this.#gathered = new Set();
    for (const replica of this.#flushing) replica.flushStarted();
    this.#deps.removals.flushStarted();
    this.#tryFlush();
  }

  /** The event loop was busy for this long, which must not count against the disk. */
  wasBusy(ms: number): void {
    this.#disk.discount(ms);
  }

  tick(nowMs: number): void {
    if (!this.#disk.tick(nowMs)) return;
    if (!this.#disk.isSlow) {
      this.#deps.log.info("the disk is fast again: this node may lead again");
      return;
    }
    const { syncMs, spells } = this.#disk;
    this.#deps.log.warn("the disk is slow: this node hands over leadership", { syncMs, spells });
    this.#deps.handOver();
  }

  #tryFlush(): void {
    const { clock, logStore, guard } = this.#deps;
    const beganMs = clock.nowMs();
    this.#disk.syncBegan(beganMs);
    this.#beganMs = beganMs;
    if (this.#mayBlock()) {
      try {
        logStore.flushNow();
      } catch (error) {
        this.#flushFailed(error as Error);
        return;
      }
      this.#flushEnded();
      return;
    }
    logStore.flush().then(
      () => guard(() => this.#flushEnded()),
      (error: Error) => guard(() => this.#flushFailed(error)),
    );
  }

  /** Whether the flush may keep the thread waiting: it is for groups of this node alone. */
  #mayBlock(): boolean {
    if (this.#shortSyncs < SHORT_SYNCS_MIN || this.#flushing!.size === 0) return false;
    for (const replica of this.#flushing!) if (!replica.isOnlyMember) return false;
    return true;
  }

  #flushEnded(): void {
    const { clock, log, removals, wake } = this.#deps;
    if (this.#diskFull !== undefined) {
      this.#diskFull = undefined;
      log.info("the Raft log can be written again: this node accepts writes again");
    }
    const nowMs = clock.nowMs();
    this.#disk.syncEnded(nowMs);
    this.#shortSyncs = nowMs - this.#beganMs < SHORT_SYNC_MS ? this.#shortSyncs + 1 : 0;
    const flushed = this.#flushing!;
    this.#flushing = undefined;
    // First, so that the end of the turn comes before the peers' output is sent: the entries that are
    // proposed then leave in one frame with the acknowledgements of these.
    for (const replica of this.#waitingToPropose) wake(replica);
    this.#waitingToPropose.clear();
    for (const replica of flushed) replica.flushEnded(nowMs);
    removals.flushEnded();
  }

  #flushFailed(error: Error): void {
    if (!isShortage(error)) throw error;
    const { log, handOver, timer } = this.#deps;
    this.#disk.syncFailed();
    if (this.#diskFull === undefined) {
      this.#diskFull = isOutOfDescriptors(error)
        ? "this process can open no more files for the Raft log"
        : "the disk that holds the Raft log is full";
      log.error(`${this.#diskFull}: this node refuses writes until that has passed`, { error });
      handOver();
    }
    timer(this.#options.diskFullRetryMs, () => this.#tryFlush());
  }
}
