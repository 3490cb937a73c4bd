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
    this.#stack.timer.charge(part.length);
    this.#stack.checkSize(this.#bytes.length + part.length);
    if (typeof part === "string") this.#bytes.ascii(part);
    else this.#bytes.append(part);
  }

  /** Pushes the string on Lua's stack. */
  push(): void {
    this.#stack.pushBytes(this.#bytes.view());
  }
}
