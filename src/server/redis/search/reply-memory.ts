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
  #isReleased = false;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  /** Accounts for rows, or releases them. Throws `CommandError` if the connection holds too much. */
  add(bytes: number): void {
    this.#reserve(bytes, OVERHEAD * bytes);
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
    this.#reserve(-this.#bytes, -this.#overheadBytes);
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
        `${context.tooManyBytes}; ask for fewer results or fields. All groups and rows of an aggregation count, also with a cursor`,
      );
  }
}
