import { remedyFor } from "../step-limits.ts";
import type { RespLimits } from "./resp-limits.ts";

/** A command that exceeds a limit. `RespReader` discards its bytes as they arrive, and only measures it. */
export class SkippedCommand {
  /** The bytes that remain of the current argument, including its line end. */
  pendingBytes = 0;
  readonly #limits: RespLimits;
  readonly #argumentCount: number;
  #bytes: number;
  #longestBytes = 0;

  /** `bytes` is the length of what the reader has read before it begins to skip. */
  constructor(limits: RespLimits, argumentCount: number, bytes: number) {
    this.#limits = limits;
    this.#argumentCount = argumentCount;
    this.#bytes = bytes;
  }

  /** The error reply, once all arguments have begun. */
  get error(): string {
    const { argumentsMax, bulkBytesMax, commandBytesMax, remedy = "" } = this.#limits;
    if (this.#longestBytes > bulkBytesMax)
      return `ERR an argument has ${this.#longestBytes} bytes, at most ${bulkBytesMax} are allowed${remedyFor(this.#longestBytes, this.#limits)}`;
    if (this.#argumentCount > argumentsMax)
      return `ERR the command has ${this.#argumentCount} arguments, at most ${argumentsMax} are allowed`;
    return `ERR the command has ${this.#bytes} bytes, at most ${commandBytesMax} are allowed${remedy}`;
  }

  beginArgument(headerBytes: number, length: number): void {
    this.pendingBytes = length + 2;
    this.#bytes += headerBytes + this.pendingBytes;
    this.#longestBytes = Math.max(this.#longestBytes, length);
  }
}
