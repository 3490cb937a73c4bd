import { USE } from "../../../memory/uses.ts";
import { CommandError } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";

/**
 * For each byte of rows, the account is charged this many more: for their copy in the reply, and for the gaps
 * that short-lived objects leave between them on the heap. This makes large searches wait for each other, but
 * does not count toward the limit of a single one.
 */
const OVERHEAD = 2;

/** The memory that a search has reserved on its connection. */
export class ReplyMemory {
  readonly #context: CommandContext;
  #bytes = 0;
  #overheadBytes = 0;
  #groupBytes = 0;
  #isReleased = false;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  /** Accounts for rows, or releases them. Throws `CommandError` if the connection holds too much. */
  add(bytes: number): void {
    this.#reserve(bytes, OVERHEAD * bytes);
  }

  /**
   * The same for the groups of an aggregation, which are no part of the reply. They may take as much as any
   * command may hold, and up to half of the node's account while that has room.
   */
  addGroups(bytes: number): void {
    if (this.#isReleased) return;
    const { memory, server } = this.#context;
    const { usedBytes, maxBytes } = memory.account;
    this.#groupBytes += bytes;
    memory.add(USE.replies, bytes);
    const bytesMax = Math.max(server.limits.heldBytesMax, usedBytes < maxBytes ? maxBytes / 2 : 0);
    if (bytes > 0 && this.#groupBytes > bytesMax)
      throw new CommandError(
        `ERR the groups of an aggregation may take at most ${Math.floor(bytesMax)} bytes of this node's memory (--memory-mib); use fewer groups or reducers`,
      );
    // Groups can grow without a `request`, which would make them wait for each other.
    if (
      bytes > 0 &&
      this.#groupBytes > memory.account.smallBytes &&
      memory.account.usedBytes - this.#groupBytes > maxBytes + server.limits.heldBytesMax
    )
      throw new CommandError("TRYAGAIN other commands hold too much of this node's memory (--memory-mib)");
  }

  /** Waits until the node has room for a response, and reserves that room until `received`. */
  request(bytes: number): Promise<void> {
    const { memory } = this.#context;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const attempt = (): void => {
      try {
        if (this.#isReleased) throw new CommandError("ERR the search was abandoned");
        // Rows can take many times the size of their response, and must not fill the reserve.
        if (!memory.request(bytes + 2 * this.#overheadBytes, attempt)) return;
        this.#reserve(bytes, 0);
        resolve();
      } catch (error) {
        reject(error);
      }
    };
    attempt();
    return promise;
  }

  received(requestedBytes: number): void {
    this.#reserve(-requestedBytes, 0);
  }

  release(): void {
    this.#reserve(-this.#bytes, -this.#overheadBytes - this.#groupBytes);
    this.#isReleased = true;
  }

  #reserve(bytes: number, overheadBytes: number): void {
    if (this.#isReleased) return;
    const context = this.#context;
    this.#bytes += bytes;
    this.#overheadBytes += overheadBytes;
    context.memory.add(USE.replies, overheadBytes);
    if (!context.reserve(bytes))
      throw new CommandError(
        `${context.tooManyBytes}; ask for fewer results or fields. All rows of an aggregation count, also with a cursor`,
      );
  }
}
