import type { PauseGate } from "../../pause-gate.ts";

/**
 * A restart does not end a pause, so an operator must be able to log in and send CLIENT UNPAUSE. Redis does
 * not pause its sentinels either.
 */
const NEVER_PAUSED = /^(auth|hello|(client|sentinel)\|.*)$/;

/** Decides which commands of this node's Redis clients wait for the end of CLIENT PAUSE. */
export class ClientPause {
  readonly #gate: PauseGate;
  readonly #isCutOff: () => boolean;
  readonly #resume: () => void;

  /** For `isCutOff`, see `PauseGate.holding`. `resume`: held commands may be able to continue. */
  constructor(gate: PauseGate, isCutOff: () => boolean, resume: () => void) {
    this.#gate = gate;
    this.#isCutOff = isCutOff;
    this.#resume = resume;
  }

  get isActive(): boolean {
    return this.#gate.isActive;
  }

  holds(pending: { readonly command: { readonly name: string }; readonly mayChange: boolean }): boolean {
    if (!this.#gate.isActive || NEVER_PAUSED.test(pending.command.name) || this.#isCutOff()) return false;
    if (!this.#gate.holdsReads && !pending.mayChange) return false;
    this.#gate.wait(this.#resume);
    return true;
  }
}
