import type { DiskLoad } from "../../../protocol/client/status-messages.ts";
import type { WritePacer } from "../../replica/write-pacer.ts";
import type { DiskReads } from "../../storage/table/disk-reads.ts";

const WINDOW_MS = 60_000;
const SAMPLE_MS = 1000;
/** The disk counts as busy while at least this many reads are in flight. */
const BUSY_READS_MIN = 8;

type ReadCounts = Pick<DiskReads, "inFlight" | "queued" | "fetches" | "blockingReads" | "unsupportedReads">;

/** The totals since the start of the node. */
interface Sample {
  readonly atMs: number;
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
  /** Oldest first, and never empty. */
  readonly #samples: Sample[];
  #tickedMs: number;
  #busyMs = 0;

  constructor(reads: ReadCounts, pacer: Pick<WritePacer, "heldMs">, nowMs: number) {
    this.reads = reads;
    this.#pacer = pacer;
    this.#tickedMs = nowMs;
    this.#samples = [this.#sample(nowMs)];
  }

  /** To be called several times a second. */
  tick(nowMs: number): void {
    if (this.reads.inFlight >= BUSY_READS_MIN) this.#busyMs += nowMs - this.#tickedMs;
    this.#tickedMs = nowMs;
    if (nowMs - this.#samples.at(-1)!.atMs < SAMPLE_MS) return;
    this.#samples.push(this.#sample(nowMs));
    while (nowMs - this.#samples[0]!.atMs > WINDOW_MS) this.#samples.shift();
  }

  status(nowMs: number): DiskLoad {
    const first = this.#samples[0]!;
    const last = this.#sample(nowMs);
    const gain = (total: keyof Sample): number => last[total] - first[total];
    // Average over the full window even if the node started more recently. Otherwise a short burst would look
    // like a lasting load.
    const spanMs = Math.max(WINDOW_MS, gain("atMs"));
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

  #sample(atMs: number): Sample {
    const { blockingReads, fetches } = this.reads;
    return {
      atMs,
      reads: [...fetches.buckets, ...blockingReads.buckets].reduce((sum, count) => sum + count),
      readMs: (fetches.microseconds + blockingReads.microseconds) / 1000,
      busyMs: this.#busyMs,
      blockedMs: blockingReads.microseconds / 1000,
      heldMs: this.#pacer.heldMs,
    };
  }
}
