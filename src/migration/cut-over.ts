import { type Job, JobError } from "./job.ts";
import { patiently } from "./retries.ts";

/** The source counts as quiet if it takes no write for this long. */
export const QUIET_MS = 500;

/**
 * Gives Ctrl-C its two meanings for a command that follows a store. Until the copy has caught up, it stops
 * the command. From then on, it asks the command to complete the copy.
 */
export class CutOver {
  /** Its signal ends the command, and all that it has started. */
  readonly job: Job;
  hasCaughtUp = false;
  readonly #outer: Job;
  readonly #stop = new AbortController();

  constructor(outer: Job) {
    this.#outer = outer;
    this.job = patiently({ ...outer, signal: this.#stop.signal });
    outer.signal.throwIfAborted();
    outer.signal.addEventListener("abort", this.#interrupted);
  }

  get isRequested(): boolean {
    return this.#outer.signal.aborted;
  }

  [Symbol.dispose](): void {
    this.#outer.signal.removeEventListener("abort", this.#interrupted);
    this.#stop.abort(new JobError("INTERRUPTED", "the command has ended"));
    this.#outer.progress.end();
  }

  /**
   * Only Ctrl-C completes the copy. A supervisor sends SIGTERM also for a restart, and a closed terminal
   * sends SIGHUP.
   */
  readonly #interrupted = (): void => {
    const { reason } = this.#outer.signal;
    if (!this.hasCaughtUp || reason.cause !== "SIGINT") this.#stop.abort(reason);
  };
}

export interface Consent {
  /** Whether the command may delete what its target holds. `reason` says why it cannot continue. */
  mayEmpty(reason: string): Promise<boolean>;
}

/** Returns if the command may empty `target`. */
export async function expectPermission(
  { mayEmpty }: Consent,
  reason: string,
  target = "the cluster",
): Promise<void> {
  if (await mayEmpty(reason)) return;
  const message = `${reason}. Nothing was deleted; with --yes, the command empties ${target} and starts again`;
  throw new JobError("NOT_EMPTY", message, { outcome: "notDone" });
}
