import type { Engine } from "../storage/engine.ts";
import type { LogFlusher } from "./log/log-flusher.ts";
import type { LogStore } from "./log/log-store.ts";

/** Whether this node's disk is full, behind or slow, judging by both the Raft log and the engine. */
export class DiskHealth {
  /** The engine of the leaderless keyspaces, which shares the disk. */
  leaderlessEngine: () => Pick<Engine, "readOnlyReason"> | undefined = () => undefined;
  readonly #engine: Pick<Engine, "pressure" | "readOnlyReason">;
  readonly #logStore: Pick<LogStore, "gatheredBytes">;
  readonly #flusher: Pick<LogFlusher, "diskFull" | "disk">;
  /** While the log is being synced, new entries of all replicas collect in memory, up to this many bytes. */
  readonly #gatheredBytesMax: number;

  constructor(engine: Engine, logStore: LogStore, flusher: LogFlusher, gatheredBytesMax: number) {
    this.#gatheredBytesMax = gatheredBytesMax;
    this.#engine = engine;
    this.#logStore = logStore;
    this.#flusher = flusher;
  }

  /** The latency of the log's syncs, and whether it is too high for a leader. */
  get syncs(): LogFlusher["disk"] {
    return this.#flusher.disk;
  }

  /** The reason why this node refuses writes, or `undefined` if it accepts them. */
  get readOnlyReason(): string | undefined {
    return this.#flusher.diskFull ?? this.#engine.readOnlyReason;
  }

  /**
   * Whether keyspaces of either mode refuse writes. The status, the metrics and the readiness report this.
   */
  get isReadOnly(): boolean {
    return (this.readOnlyReason ?? this.leaderlessEngine()?.readOnlyReason) !== undefined;
  }

  /**
   * Whether the disk is so far behind, with the log or with compactions, that this node must take no more
   * entries.
   */
  get isOverwhelmed(): boolean {
    return this.#engine.pressure === "stop" || this.#logStore.gatheredBytes >= this.#gatheredBytesMax;
  }

  /** Whether followers on this node may add their leaders' entries to the log. */
  get takesEntries(): boolean {
    return this.#flusher.diskFull === undefined && !this.isOverwhelmed;
  }
}
