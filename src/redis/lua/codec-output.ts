import { ByteWriter } from "../../../protocol/cbor.ts";
import type { LuaStack } from "./lua-values.ts";

const INITIAL_BYTES = 256;

/** The string that an encoder builds outside of Lua's heap, within the script's limits on time and memory. */
export class CodecOutput {
  readonly #stack: LuaStack;
  readonly #bytes = new ByteWriter(INITIAL_BYTES);

  constructor(stack: LuaStack) {
    this.#stack = stack;
  }

  get length(): number {
    return this.#bytes.length;
  }

  /** Appends bytes, or ASCII text. */
  write(part: Uint8Array | string): void {
    this.#stack.work.charge(part.length);
    this.#stack.checkSize(this.#bytes.length + part.length);
    if (typeof part === "string") this.#bytes.ascii(part);
    else this.#bytes.append(part);
  }

  /** Appends the low `bytes` bytes of an integer, in big-endian order and two's complement. */
  writeInteger(value: number, bytes: number): void {
    this.#stack.work.charge(bytes);
    this.#stack.checkSize(this.#bytes.length + bytes);
    const high = Math.floor(value / 2 ** 32);
    for (let i = bytes - 1; i >= 0; i--) this.#bytes.u8(((i < 4 ? value : high) >> (8 * (i & 3))) & 0xff);
  }

  /** Pushes the string on Lua's stack. */
  push(): void {
    this.#stack.pushBytes(this.#bytes.view());
  }
}
