import { CommandError } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";

/** The memory that a search has reserved on its connection. */
export class ReplyMemory {
  readonly #context: CommandContext;
  #bytes = 0;
  #isReleased = false;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  /** Throws `CommandError` if the connection holds too much. A negative number releases memory. */
  add(bytes: number): void {
    if (this.#isReleased) return;
    this.#bytes += bytes;
    if (!this.#context.reserve(bytes))
      throw new CommandError(`${this.#context.tooManyBytes}; ask for fewer results`);
  }

  /** Like `add`, but first waits until the node has room. */
  request(bytes: number): Promise<void> {
    const { memory } = this.#context;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const attempt = (): void => {
      try {
        if (this.#isReleased) throw new CommandError("ERR the search was abandoned");
        if (!memory.request(bytes, attempt)) return;
        this.add(bytes);
        resolve();
      } catch (error) {
        reject(error);
      }
    };
    attempt();
    return promise;
  }

  release(): void {
    this.add(-this.#bytes);
    this.#isReleased = true;
  }
}
