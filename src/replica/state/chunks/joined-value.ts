import { equalBytes } from "../../../lib/bytes.ts";
import { lengthAfterSplice, type Splice, spliceInPlace } from "../../../lib/splices.ts";
import type { Head } from "./chunk-format.ts";
import type { ChunkReader } from "./chunk-reader.ts";

const NO_BYTES = new Uint8Array(0);
const SPARE_SHARE = 1 / 16;

/**
 * The buffer in which a node joins the chunks of a value. A new buffer for each read would cost more than the
 * copy. The buffer follows the splices of the value that it holds, because many commands on a document read
 * the whole text.
 */
export class JoinedValue {
  readonly #bytesMax: number;
  #buffer: Uint8Array = NO_BYTES;
  #length = 0;
  /** The key of the directory of the value in the buffer. */
  #owner: Uint8Array | undefined;

  /** Only a document may exceed `bytesMax`. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The newest version of a value. It is borrowed until the next read. */
  read(reader: ChunkReader, { length, isCollection }: Head): Uint8Array {
    if (this.#holds(reader.directoryKey)) return this.#buffer.subarray(0, length);
    if (length > this.#bytesMax && !isCollection) return reader.read(0, length);
    const value = reader.read(0, length, this.#allocate);
    if (value.buffer === this.#buffer.buffer) {
      this.#owner = reader.directoryKey;
      this.#length = length;
    }
    return value;
  }

  /** Returns the number of bytes that it has moved. */
  follow(directoryKey: Uint8Array, splice: Splice): number {
    if (!this.#holds(directoryKey)) return 0;
    const before = this.#length;
    this.#length = lengthAfterSplice(before, splice.offset, splice.length, splice.value.length);
    if (this.#length <= this.#buffer.length) return spliceInPlace(this.#buffer, 0, before, splice);
    this.clear();
    return 0;
  }

  forget(directoryKey: Uint8Array): void {
    if (this.#holds(directoryKey)) this.clear();
  }

  clear(): void {
    this.#owner = undefined;
    if (this.#buffer.length > this.#bytesMax) this.#buffer = NO_BYTES;
  }

  #holds(directoryKey: Uint8Array): boolean {
    return this.#owner !== undefined && equalBytes(this.#owner, directoryKey);
  }

  readonly #allocate = (length: number): Uint8Array => {
    this.clear();
    if (length > this.#buffer.length) {
      const roomy = Math.ceil(length * (1 + SPARE_SHARE));
      this.#buffer = new Uint8Array(length > this.#bytesMax ? roomy : Math.min(roomy, this.#bytesMax));
    }
    return this.#buffer.subarray(0, length);
  };
}
