import type { ReplyReader } from "./load-socket.ts";

const [LF, ARRAY, BULK, INTEGER, MINUS, ZERO] = Buffer.from("\n*$:-0");

/** Finds the end of a pipeline's replies in RESP2, without decoding them. */
export class ReplyCounter {
  /** The first error or null among the replies. */
  problem: string | undefined;
  /** How many replies are errors. */
  errors = 0;
  /** How many values at the end of the replies are integers above zero. */
  trailingPositives = 0;
  /** The values whose first line has not arrived. An array adds its elements. */
  #missing: number;
  /** The remaining bytes of a bulk string. */
  #skip = 0;
  #partialLine: Buffer | undefined;

  constructor(replies: number) {
    this.#missing = replies;
  }

  readonly read: ReplyReader = (chunk) => {
    const bytes = this.#partialLine === undefined ? chunk : Buffer.concat([this.#partialLine, chunk]);
    let at = this.#skip;
    for (let end = at; end < bytes.length; end++) {
      if (bytes[end] !== LF) continue;
      end += this.#readLine(bytes, at, end - 1);
      at = end + 1;
    }
    this.#skip = Math.max(0, at - bytes.length);
    this.#partialLine = at < bytes.length ? Buffer.from(bytes.subarray(at)) : undefined;
    return this.#missing === 0 && this.#skip === 0;
  };

  /** Returns how many bytes of a bulk string follow the line. */
  #readLine(bytes: Buffer, start: number, end: number): number {
    const type = bytes[start];
    this.#missing--;
    this.trailingPositives = type === INTEGER && bytes[start + 1]! > ZERO! ? this.trailingPositives + 1 : 0;
    if (type === MINUS) {
      this.errors++;
      this.problem ??= bytes.toString("utf8", start + 1, end);
    }
    if (type !== ARRAY && type !== BULK) return 0;
    if (bytes[start + 1] === MINUS) {
      this.problem ??= "a command found no value";
      return 0;
    }
    let length = 0;
    for (let at = start + 1; at < end; at++) length = 10 * length + bytes[at]! - ZERO!;
    if (type === ARRAY) this.#missing += length;
    return type === BULK ? length + 2 : 0;
  }
}
