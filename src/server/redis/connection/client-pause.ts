import type { PauseGate } from "../../pause-gate.ts";

/** Commands that have no keys to write, and may change something nevertheless. */
const MAY_WRITE = /^(s?publish|eval|evalsha)$/;

/** Decides which commands of this node's Redis clients wait for the end of CLIENT PAUSE. */
export class ClientPause {
  readonly #gate: PauseGate;
  readonly #resume: () => void;

  /** `resume`: held commands may be able to continue. */
  constructor(gate: PauseGate, resume: () => void) {
    this.#gate = gate;
    this.#resume = resume;
  }

  get isActive(): boolean {
    return this.#gate.isActive;
  }

  /** Whether a command has to wait. CLIENT never has to, so that a pause can be ended. */
  holds(pending: PausedCommand): boolean {
    if (!this.#gate.isActive || pending.command.name.startsWith("client|")) return false;
    if (!this.#gate.holdsReads && !mayWrite(pending)) return false;
    this.#gate.wait(this.#resume);
    return true;
  }
}

interface PausedCommand {
  readonly command: { readonly name: string; readonly row: { readonly flags: readonly string[] } };
  readonly homeKey: Uint8Array | undefined;
  readonly isReadOnly: boolean;
}

function mayWrite({ command: { name, row }, homeKey, isReadOnly }: PausedCommand): boolean {
  // A script or transaction writes without a flag that says so.
  return (homeKey !== undefined && !isReadOnly) || row.flags.includes("write") || MAY_WRITE.test(name);
}
