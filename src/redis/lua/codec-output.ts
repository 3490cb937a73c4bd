import { writeName } from "../../lib/bytes.ts";
import type { ScriptStack } from "./script-stack.ts";

const INITIAL_BYTES = 128;

/**
 * The string that an encoder builds outside of Lua's heap, within the script's limits on time and memory. It
 * does not use `ByteWriter`, which takes longer to create than a small table takes to encode.
 */
export class CodecOutput {
  length = 0;
  readonly #stack: ScriptStack;
  #bytes = new Uint8Array(INITIAL_BYTES);

  constructor(stack: ScriptStack) {
    this.#stack = stack;
  }

  /** Appends bytes, or ASCII text. */
  write(part: Uint8Array | string): void {
    const at = this.#extend(part.length);
    if (typeof part === "string") writeName(this.#bytes, at, part);
    else this.#bytes.set(part, at);
  }

  /** Appends the low `bytes` bytes of an integer, in big-endian order and two's complement. */
  writeInteger(value: number, bytes: number): void {
    let at = this.#extend(bytes);
    const high = Math.floor(value / 2 ** 32);
    for (let i = bytes - 1; i >= 0; i--) this.#bytes[at++] = (i < 4 ? value : high) >> (8 * (i & 3));
  }

  /** Pushes the string on the stack. */
  push(): void {
    this.#stack.pushBytes(this.#bytes, 0, this.length);
  }

  /** Makes room for `bytes` more bytes, and returns their offset. */
  #extend(bytes: number): number {
    const at = this.length;
    this.#stack.work.chargeBytes(bytes);
    this.#stack.checkSize(at + bytes);
    this.length += bytes;
    if (this.length > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.length, 2 * at));
      larger.set(this.#bytes);
      this.#bytes = larger;
    }
    return at;
  }
}
