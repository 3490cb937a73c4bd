import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp.ts";
import { errorText } from "../../../redis/errors.ts";
import type { CommandContext, ListItems } from "../context.ts";

/** The reply of a scan, which grows over several requests. Its bytes are reserved on the connection until it is written. */
export class BufferedReply {
  readonly #context: CommandContext;
  readonly #slot: number;
  #bytes = 0;

  constructor(context: CommandContext, slot: number) {
    this.#context = context;
    this.#slot = slot;
  }

  /**
   * Reserves `bytes` more. `false`: the reply would be too large, and the command was answered with an error that ends with
   * `advice`.
   */
  grow(bytes: number, advice: string): boolean {
    this.#bytes += bytes;
    if (this.#context.reserve(bytes)) return true;
    this.#release();
    this.#context.error(this.#slot, `${this.#context.tooManyBytes}; ${advice}`);
    return false;
  }

  /** Answers the command with the error in `response`. */
  fail(response: ClientResponse): void {
    this.#release();
    this.#context.error(this.#slot, errorText(response));
  }

  /** Answers the command with a list, or with what a function writes. */
  finish(reply: ListItems | ((writer: RespWriter) => void)): void {
    if (typeof reply === "object") {
      this.#context.list(this.#slot, reply, this.#bytes);
      return;
    }
    this.#release();
    reply(this.#context.begin(this.#slot));
    this.#context.end(this.#slot);
  }

  #release(): void {
    this.#context.reserve(-this.#bytes);
  }
}
