import { DataError } from "../../data/errors.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";

/** A search yields this while the node has no memory for it. */
export const WAITS_FOR_MEMORY = -2;

/** The account is charged in steps of this size, so that a small search does not use it at all. */
const STEP_BYTES = 64 * 1024;

/** What one search has charged to the node's account. */
export class SearchMemory {
  readonly #account: Pick<MemoryAccount, "add" | "mayKeep">;
  readonly #bytesMax: number;
  #heldBytes = 0;
  #chargedBytes = 0;

  constructor(account: Pick<MemoryAccount, "add" | "mayKeep">, bytesMax: number) {
    this.#account = account;
    this.#bytesMax = bytesMax;
  }

  /** Throws `DataError` if there is no room. A negative number releases memory. */
  hold(bytes: number): void {
    if (this.tryHold(bytes)) return;
    throw new DataError(
      "OVERLOADED",
      "other searches hold too much of the leader's memory (--memory-mib); try again",
    );
  }

  /** Returns `false` if the account has no room now. Throws `DataError` if the search itself is too large. */
  tryHold(bytes: number): boolean {
    const heldBytes = this.#heldBytes + bytes;
    if (heldBytes > this.#bytesMax)
      throw new DataError(
        "TOO_LARGE",
        `a search may hold at most ${this.#bytesMax} bytes in memory; ask for fewer results or fields`,
      );
    const charged = heldBytes - (heldBytes % STEP_BYTES);
    if (charged > this.#chargedBytes && !this.#account.mayKeep(USE.pausedReads, this.#chargedBytes, charged))
      return false;
    if (charged !== this.#chargedBytes) this.#account.add(USE.pausedReads, charged - this.#chargedBytes);
    this.#heldBytes = heldBytes;
    this.#chargedBytes = charged;
    return true;
  }

  release(): void {
    this.tryHold(-this.#heldBytes);
  }
}
