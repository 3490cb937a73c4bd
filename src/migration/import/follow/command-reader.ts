/**
 * Reads the commands in the replication stream of a Redis server. The cost is linear in their length, however
 * the bytes are divided.
 */
import { LARGE_VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import { quoteKey } from "../../../../protocol/quote-key.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { JobError } from "../../job.ts";

export interface StreamCommand {
  /** Views of the bytes that the reader was given. There is at least one. */
  readonly args: readonly Uint8Array[];
  /** The replication offsets before and after the command. */
  readonly start: number;
  readonly end: number;
}

/**
 * Far above the limit of a value, because the import leaves out published messages, and divides the payload
 * of RESTORE.
 */
const ARGUMENT_BYTES_MAX = 2 * LARGE_VALUE_BYTES_MAX;
const DIGITS_MAX = 10;
const [STAR, DOLLAR, CR, LF, ZERO] = [0x2a, 0x24, 0x0d, 0x0a, 0x30];

export class CommandReader {
  #buffer: Uint8Array = new Uint8Array(0);
  #at = 0;
  /** The replication offset of the buffer's start. */
  #base: number;
  #arrived: Uint8Array[] = [];
  /** How many more bytes the current item needs at least. */
  #missing = 0;
  #args: Uint8Array[] = [];
  /** The number of arguments of the current command; 0: its header has not arrived. */
  #count = 0;
  #start: number;

  constructor(offset: number) {
    this.#base = offset;
    this.#start = offset;
  }

  /** The reader keeps `bytes`. */
  push(bytes: Uint8Array): void {
    this.#arrived.push(bytes);
    this.#missing -= bytes.length;
  }

  /** `undefined`: the next command is incomplete. Throws `JobError` if the bytes are not a command. */
  next(): StreamCommand | undefined {
    if (this.#missing > 0) return undefined;
    if (this.#arrived.length > 0) {
      const parts = this.#arrived.splice(0);
      if (this.#at < this.#buffer.length) parts.unshift(this.#buffer.subarray(this.#at));
      this.#buffer = parts.length === 1 ? parts[0]! : concatBytes(parts);
      this.#base += this.#at;
      this.#at = 0;
    }
    if (this.#count === 0) {
      const count = this.#header(STAR);
      if (count === undefined) return undefined;
      if (count === 0) throw this.#malformed();
      this.#count = count;
    }
    while (this.#args.length < this.#count) if (!this.#readArgument()) return undefined;
    const command = { args: this.#args, start: this.#start, end: this.#base + this.#at };
    this.#args = [];
    this.#count = 0;
    this.#start = command.end;
    return command;
  }

  #readArgument(): boolean {
    const before = this.#at;
    const length = this.#header(DOLLAR);
    if (length === undefined) return false;
    if (length > ARGUMENT_BYTES_MAX) {
      const words = this.#args.slice(0, 2).map((word) => quoteKey(word));
      throw new JobError(
        "TOO_LARGE",
        `the command ${words.join(" ")} of the source has an argument of ${length} bytes`,
      );
    }
    const end = this.#at + length;
    if (end + 2 > this.#buffer.length) {
      this.#missing = end + 2 - this.#buffer.length;
      this.#at = before;
      return false;
    }
    if (this.#buffer[end] !== CR || this.#buffer[end + 1] !== LF) throw this.#malformed();
    this.#args.push(this.#buffer.subarray(this.#at, end));
    this.#at = end + 2;
    return true;
  }

  /** Reads a line such as `$12`. */
  #header(sign: number): number | undefined {
    const buffer = this.#buffer;
    if (this.#at === buffer.length) return undefined;
    if (buffer[this.#at] !== sign) throw this.#malformed();
    const first = this.#at + 1;
    let number = 0;
    for (let at = first; at + 1 < buffer.length; at++) {
      if (at > first && buffer[at] === CR && buffer[at + 1] === LF) {
        this.#at = at + 2;
        return number;
      }
      const digit = buffer[at]! - ZERO;
      if (digit < 0 || digit > 9 || at - first === DIGITS_MAX) throw this.#malformed();
      number = 10 * number + digit;
    }
    return undefined;
  }

  #malformed(): JobError {
    return new JobError("BAD_INPUT", `the replication stream has no valid command at offset ${this.#start}`);
  }
}
