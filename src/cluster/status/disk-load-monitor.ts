import type { DiskLoad } from "../../../protocol/client/status-messages.ts";
import { MinuteWindow } from "../../lib/minute-window.ts";
import type { WritePacer } from "../../replica/write-pacer.ts";
import type { DiskReads } from "../../storage/table/disk-reads.ts";

/** The disk counts as busy while at least this many reads are in flight. */
const BUSY_READS_MIN = 8;

type ReadCounts = Pick<DiskReads, "inFlight" | "queued" | "fetches" | "blockingReads" | "unsupportedReads">;

/** The totals since the start of the node. */
interface Sample {
  readonly reads: number;
  readonly readMs: number;
  readonly busyMs: number;
  readonly blockedMs: number;
  readonly heldMs: number;
}

/** Computes the disk load of the last minute from the counters of reads and of throttled writes. */
export class DiskLoadMonitor {
  readonly reads: ReadCounts;
  readonly #pacer: Pick<WritePacer, "heldMs">;
  readonly #window: MinuteWindow<Sample>;
  #tickedMs: number;
  #busyMs = 0;

  constructor(reads: ReadCounts, pacer: Pick<WritePacer, "heldMs">, nowMs: number) {
    this.reads = reads;
    this.#pacer = pacer;
    this.#tickedMs = nowMs;
    this.#window = new MinuteWindow(() => this.#sample(), nowMs);
  }

  /** To be called several times a second. */
  tick(nowMs: number): void {
    if (this.reads.inFlight >= BUSY_READS_MIN) this.#busyMs += nowMs - this.#tickedMs;
    this.#tickedMs = nowMs;
    this.#window.tick(nowMs);
  }

  status(nowMs: number): DiskLoad {
    const { first, last, spanMs } = this.#window.until(nowMs);
    const gain = (total: keyof Sample): number => last[total] - first[total];
    return {
      readsInFlight: this.reads.inFlight,
      readsQueued: this.reads.queued,
      readMs: gain("reads") === 0 ? null : gain("readMs") / gain("reads"),
      busyShare: gain("busyMs") / spanMs,
      blockedShare: gain("blockedMs") / spanMs,
      heldShare: gain("heldMs") / spanMs,
      alwaysBlocks: this.reads.unsupportedReads > 0,
    };
  }

  #sample(): Sample {
    const { blockingReads, fetches } = this.reads;
    return {
      reads: [...fetches.buckets, ...blockingReads.buckets].reduce((sum, count) => sum + count),
      readMs: (fetches.microseconds + blockingReads.microseconds) / 1000,
      busyMs: this.#busyMs,
      blockedMs: blockingReads.microseconds / 1000,
      heldMs: this.#pacer.heldMs,
    };
  }
}
