/** A batch from the first time that it waits in the `Backlog`. Its `SentBatch` holds this record. */
export interface BackloggedBatch {
  readonly send: () => void;
  readonly kind: string;
  readonly sinceMs: number;
  /** The line in which the batch waits, or that has sent it. */
  line: Line | undefined;
  isSent: boolean;
  /** Whether the leader may not return the batch after a short wait. */
  isFirm: boolean;
}

const WINDOW_MIN = 2;
/** The growth of the window with each response, once a batch of the line has come back. */
const SLOW_GROWTH = 0.1;
/**
 * A line that has had no response for this long sends all its batches. In an outage, their timeouts must run
 * together, and not one after the other. A leader that is only busy returns them again.
 */
const SILENT_MS_MAX = 500;
/** A batch that has waited this many times as long as the cancelled ones has a more patient client. */
const PATIENT_FACTOR = 1.25;
/** With each cancellation, the waits of the earlier ones count this much less. */
const PATIENCE_DECAY = 0.9;

/** See `Departures`. */
interface Order {
  readonly isRecent: boolean;
  prefersNewest(): boolean;
}

/**
 * The batches of one kind. A line sends more of them at a time while they are executed, and fewer when they
 * come back. One batch in flight is always firm, so every line makes progress.
 *
 * The running times are those of `Departures.at`, so that a stall of this node is no silence.
 */
export class Line {
  /** Oldest first. */
  readonly waiting: BackloggedBatch[] = [];
  inFlight = 0;
  #window = WINDOW_MIN;
  #growth = 1;
  #hasFirm = false;
  /** When the line last had a response, or nothing in flight. */
  #heardMs = 0;
  /** About the longest wait after which a batch was cancelled recently. */
  #patienceMs = 0;

  add(batch: BackloggedBatch): void {
    const { waiting } = this;
    waiting.splice(waiting.findLastIndex(({ sinceMs }) => sinceMs <= batch.sinceMs) + 1, 0, batch);
  }

  /** Removes a batch that has not been sent, because its client has left. */
  cancel(batch: BackloggedBatch, nowMs: number): void {
    this.waiting.splice(this.waiting.indexOf(batch), 1);
    batch.line = undefined;
    this.#patienceMs = Math.max(nowMs - batch.sinceMs, PATIENCE_DECAY * this.#patienceMs);
  }

  /** Sends the batches for which there is room. */
  advance(nowMs: number, runningMs: number, order: Order): void {
    const { waiting } = this;
    const isSilent = this.inFlight > 0 && runningMs - this.#heardMs >= SILENT_MS_MAX;
    if (isSilent || this.inFlight === 0) this.#heardMs = runningMs;
    while (waiting.length > 0 && (isSilent || !this.#hasFirm || this.inFlight < this.#window)) {
      const isFirm = !this.#hasFirm;
      // Passing a patient client would prevent no retry, and could make that client time out too.
      const mayPass = !isSilent && nowMs - waiting[0]!.sinceMs < PATIENT_FACTOR * this.#patienceMs;
      // The oldest batch is sure to be executed only as the firm one.
      const takesNewest = mayPass && (isFirm ? order.prefersNewest() : order.isRecent);
      const batch = takesNewest ? waiting.pop()! : waiting.shift()!;
      this.inFlight++;
      this.#hasFirm = true;
      batch.isSent = true;
      batch.isFirm = isFirm;
      batch.send();
    }
  }

  responded(batch: BackloggedBatch, runningMs: number): void {
    this.inFlight--;
    this.#heardMs = runningMs;
    if (batch.isFirm) this.#hasFirm = false;
    batch.line = undefined;
    batch.isFirm = false;
  }

  shrink(): void {
    this.#window = Math.max(WINDOW_MIN, this.#window - 1 - this.#growth);
    this.#growth = SLOW_GROWTH;
  }

  grow(): void {
    if (this.waiting.length > 0) this.#window += this.#growth;
  }
}
