import { INDEX_ZERO, TERM_ZERO } from "../../../protocol/ids.ts";
import type { RaftMessage } from "../../../protocol/peer/peer-messages.ts";
import type { HardState, Output } from "../../../src/raft/types.ts";
import { MemoryLog } from "./memory-log.ts";

/** A log write that is not durable yet, and the messages that wait for it. */
interface Write {
  readonly output: Output;
  readonly messages: RaftMessage[];
}

/** What can go on once a write is durable. */
export interface Synced {
  readonly output: Output;
  readonly messages: readonly RaftMessage[];
}

export const NEW_HARD_STATE: HardState = { term: TERM_ZERO, votedFor: undefined, commit: INDEX_ZERO };

/**
 * A disk that loses unsynced writes in a crash. A running node reads `log`; `durableLog` and `durableState`
 * survive a crash.
 */
export class MemoryDisk {
  log = new MemoryLog();
  durableLog = new MemoryLog();
  durableState: HardState = NEW_HARD_STATE;
  #writes: Write[] = [];

  /** How many writes are not durable yet. */
  get pending(): number {
    return this.#writes.length;
  }

  /**
   * Writes the log part of an Output. Returns the messages that need not wait, because no earlier write is
   * pending.
   */
  write(output: Output): readonly RaftMessage[] {
    const { install, hardState, entries } = output;
    if (install !== undefined) this.log.restart(install.index, install.term, install.membership);
    this.log.append(entries);
    if (install !== undefined || hardState !== undefined || entries.length > 0) {
      this.#writes.push({ output, messages: [...output.messagesAfterSync] });
      return [];
    }
    const last = this.#writes.at(-1);
    if (last === undefined) return output.messagesAfterSync;
    last.messages.push(...output.messagesAfterSync);
    return [];
  }

  /** Makes the oldest write durable. */
  sync(): Synced | undefined {
    const write = this.#writes.shift();
    if (write === undefined) return undefined;
    const { install, hardState, entries } = write.output;
    if (install !== undefined) this.durableLog.restart(install.index, install.term, install.membership);
    this.durableLog.append(entries);
    if (hardState !== undefined) this.durableState = hardState;
    return write;
  }

  /** The node crashes. The first `survivors` of the pending writes reached the disk all the same. */
  crash(survivors: number): void {
    for (let i = 0; i < survivors; i++) this.sync();
    this.#writes = [];
    this.log = this.durableLog.copy();
  }
}
