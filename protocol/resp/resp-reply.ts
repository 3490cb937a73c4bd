/** Reads the RESP3 replies of a node, for the client library and the HTTP API. */
import { concatBytes, fromUtf8 } from "../../src/lib/bytes.ts";
import { bytesAsJson } from "../../src/lib/json-bytes.ts";
import { ProtocolError } from "../errors.ts";
import { asUint8Array } from "../uint8-array.ts";

/**
 * Simple and verbatim strings are text. An integer is a bigint if a number cannot hold it. A set is an array.
 */
export type RespReply<Bulk> =
  | Bulk
  | string
  | number
  | bigint
  | boolean
  | null
  | Error
  | RespReply<Bulk>[]
  | Map<RespReply<Bulk>, RespReply<Bulk>>;

export type BytesReply = RespReply<Uint8Array>;

/** An array that a node sends without being asked, such as a published message. */
export class Push<Item> extends Array<Item> {}

/** An array or map whose items have not all arrived. A map's keys and values alternate. */
interface Aggregate<Bulk> {
  readonly items: RespReply<Bulk>[];
  readonly length: number;
  readonly isMap: boolean;
}

const LF = 0x0a;
const CRLF_BYTES = 2;
const VERBATIM_PREFIX_BYTES = "txt:".length;
const INFINITIES: Readonly<Record<string, number>> = { inf: Infinity, "-inf": -Infinity };

/** Takes bytes as they arrive. The cost is linear in the length of a reply, however it is divided. */
export class RespReplyReader<Bulk> {
  readonly #bulkOf: (bytes: Uint8Array) => Bulk;
  #buffer: Uint8Array = new Uint8Array(0);
  #at = 0;
  #arrived: Uint8Array[] = [];
  /** How many more bytes the current item needs at least. */
  #missing = 0;
  readonly #open: Aggregate<Bulk>[] = [];

  /** `bulkOf` converts the borrowed bytes of a bulk string. */
  constructor(bulkOf: (bytes: Uint8Array) => Bulk) {
    this.#bulkOf = bulkOf;
  }

  /** Returns the replies that `bytes` complete. The reader keeps `bytes`. Throws `ProtocolError`. */
  read(bytes: Uint8Array): RespReply<Bulk>[] {
    this.#arrived.push(asUint8Array(bytes));
    this.#missing -= bytes.length;
    if (this.#missing > 0) return [];
    const parts = this.#arrived.splice(0);
    if (this.#at < this.#buffer.length) parts.unshift(this.#buffer.subarray(this.#at));
    this.#buffer = parts.length === 1 ? parts[0]! : concatBytes(parts);
    this.#at = 0;
    const replies: RespReply<Bulk>[] = [];
    while (this.#missing <= 0) {
      let item = this.#item();
      while (item !== undefined && this.#open.length > 0) item = this.#addToAggregate(item);
      if (item !== undefined) replies.push(item);
    }
    return replies;
  }

  /** `undefined`: the item is incomplete, or has opened an aggregate. */
  #item(): RespReply<Bulk> | undefined {
    const buffer = this.#buffer;
    const start = this.#at;
    const next = buffer.indexOf(LF, start) + 1;
    if (next === 0) {
      this.#missing = 1;
      return undefined;
    }
    const type = String.fromCharCode(buffer[start]!);
    const line = fromUtf8(buffer.subarray(start + 1, next - CRLF_BYTES));
    if (!"$=*~%>".includes(type)) {
      this.#at = next;
      return scalarOf(type, line);
    }
    const length = Number(line);
    // After HELLO 2, this stands for null.
    if (length === -1 && (type === "$" || type === "*")) {
      this.#at = next;
      return null;
    }
    if (!Number.isSafeInteger(length) || length < 0) throw invalid(type + line);
    if (type === "$" || type === "=") {
      const end = next + length;
      this.#missing = end + CRLF_BYTES - buffer.length;
      if (this.#missing > 0) return undefined;
      this.#at = end + CRLF_BYTES;
      return type === "$"
        ? this.#bulkOf(buffer.subarray(next, end))
        : fromUtf8(buffer.subarray(next + VERBATIM_PREFIX_BYTES, end));
    }
    this.#at = next;
    const isMap = type === "%";
    if (length === 0) return isMap ? new Map() : [];
    this.#open.push({ items: type === ">" ? new Push() : [], length: isMap ? 2 * length : length, isMap });
    return undefined;
  }

  /** Returns the aggregate if `item` completes it. */
  #addToAggregate(item: RespReply<Bulk>): RespReply<Bulk> | undefined {
    const { items, length, isMap } = this.#open.at(-1)!;
    if (items.push(item) < length) return undefined;
    this.#open.pop();
    if (!isMap) return items;
    const map = new Map<RespReply<Bulk>, RespReply<Bulk>>();
    for (let i = 0; i < length; i += 2) map.set(items[i]!, items[i + 1]!);
    return map;
  }
}

function scalarOf(type: string, line: string): RespReply<never> {
  switch (type) {
    case "+":
    case "(":
      return line;
    case "-":
      return new Error(line);
    case "_":
      return null;
    case "#":
      return line === "t";
    case ":":
      return Number.isSafeInteger(Number(line)) ? Number(line) : BigInt(line);
    case ",":
      return INFINITIES[line] ?? Number(line);
    default:
      throw invalid(type + line);
  }
}

function invalid(line: string): ProtocolError {
  return new ProtocolError("BAD_FRAME", `a Redis reply begins with ${JSON.stringify(line.slice(0, 32))}`);
}

/** A number as Redis writes it. */
export function numberText(number: number | bigint): string {
  return String(number).replace("Infinity", "inf").replace("NaN", "nan");
}

/**
 * A value for `JSON.stringify`. Numbers that JSON cannot represent exactly become strings, and a map with
 * binary keys a list of pairs.
 */
export function replyAsJson(reply: RespReply<Uint8Array | ReturnType<typeof bytesAsJson>>): unknown {
  if (reply instanceof Uint8Array) return bytesAsJson(reply);
  if (reply instanceof Error) return { error: reply.message };
  if (Array.isArray(reply)) return reply.map(replyAsJson);
  if (reply instanceof Map) {
    const pairs = Array.from(reply, (pair) => pair.map(replyAsJson));
    return pairs.every(([key]) => typeof key === "string") ? Object.fromEntries(pairs) : pairs;
  }
  const isInexact = typeof reply === "bigint" || (typeof reply === "number" && !Number.isFinite(reply));
  return isInexact ? numberText(reply) : reply;
}
