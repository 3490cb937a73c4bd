/**
 * Converts the binary form in which Redis 8.8 saves a JSON document into text. The form is CBOR (RFC 8949)
 * with definite lengths. An array whose numbers fit one type is a tagged byte string (RFC 8746).
 *
 * A CBOR library would not do: it cannot tell `1.0` from `1`, and reorders members with names such as "2".
 */
import { isUtf8 } from "node:buffer";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { formatNumber, type JsonNumber } from "../../data/json/number.ts";
import { checkedSize, DEPTH_MAX, JsonError } from "../../data/json/text.ts";
import type { Work } from "../../data/work-meter.ts";
import { utf8 } from "../../lib/bytes.ts";
import { ArraySource, viewOf } from "./byte-source.ts";
import { malformed } from "./value.ts";

type NumberFormat = readonly [bytes: number, read: (view: DataView, at: number) => JsonNumber];

const MAJOR = { unsigned: 0, negative: 1, bytes: 2, text: 3, array: 4, map: 5, tag: 6 } as const;
const BAD_ITEM = "a JSON document has an invalid item";
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** By their first byte. */
const LITERALS = new Map([
  [0xf4, "false"],
  [0xf5, "true"],
  [0xf6, "null"],
]);
const FLOATS = new Map<number, NumberFormat>([
  [0xf9, [2, (view, at) => view.getFloat16(at)]],
  [0xfa, [4, (view, at) => view.getFloat32(at)]],
  [0xfb, [8, (view, at) => view.getFloat64(at)]],
]);

/**
 * By their tag. Redis chooses a narrow float if it holds each number exactly, so the text has all digits of
 * that number.
 */
const TYPED_ARRAYS = new Map<number, NumberFormat>([
  [64, [1, (view, at) => BigInt(view.getUint8(at))]],
  [69, [2, (view, at) => BigInt(view.getUint16(at, true))]],
  [70, [4, (view, at) => BigInt(view.getUint32(at, true))]],
  [71, [8, (view, at) => view.getBigUint64(at, true)]],
  [72, [1, (view, at) => BigInt(view.getInt8(at))]],
  [77, [2, (view, at) => BigInt(view.getInt16(at, true))]],
  [78, [4, (view, at) => BigInt(view.getInt32(at, true))]],
  [79, [8, (view, at) => view.getBigInt64(at, true)]],
  [84, [2, (view, at) => view.getFloat16(at, true)]],
  [85, [4, (view, at) => view.getFloat32(at, true)]],
  [86, [8, (view, at) => view.getFloat64(at, true)]],
  // Redis' own tag for bfloat16, which is the upper half of a 32-bit float.
  [0x10000, [2, (view, at) => new Float32Array(Uint32Array.of(view.getUint16(at, true) << 16).buffer)[0]!]],
]);

/** Throws `RdbError` if the bytes are malformed, and `JsonError` beyond the limits of a document. */
export function textOfCbor(bytes: Uint8Array, work: Work): Uint8Array {
  const source = new ArraySource(bytes);
  const text = new Text(work);
  readItem(source, text, 0);
  return source.remaining === 0 ? text.writer.view() : malformed("bytes follow a JSON document");
}

function readItem(source: ArraySource, text: Text, depth: number): void {
  const first = source.byte();
  const major = first >> 5;
  const float = FLOATS.get(first);
  if (float !== undefined) text.addNumber(float[1](viewOf(source.bytes(float[0])), 0));
  else if (major === MAJOR.unsigned) text.addNumber(BigInt(argumentOf(source, first)));
  else if (major === MAJOR.negative) text.addNumber(-1n - BigInt(argumentOf(source, first)));
  else if (major === MAJOR.text) readString(source, text, first);
  else if (major === MAJOR.tag) readTypedArray(source, text, first);
  else if (major === MAJOR.array || major === MAJOR.map) readChildren(source, text, first, depth);
  else text.add(LITERALS.get(first) ?? malformed(BAD_ITEM));
}

function readChildren(source: ArraySource, text: Text, first: number, depth: number): void {
  if (depth >= DEPTH_MAX) throw new JsonError("recursion limit exceeded");
  const isMap = first >> 5 === MAJOR.map;
  text.add(isMap ? "{" : "[");
  for (let index = 0, count = Number(argumentOf(source, first)); index < count; index++) {
    if (index > 0) text.add(",");
    if (isMap) {
      readString(source, text, source.byte());
      text.add(":");
    }
    readItem(source, text, depth + 1);
  }
  text.add(isMap ? "}" : "]");
}

function readString(source: ArraySource, text: Text, first: number): void {
  const bytes = contentOf(source, first, MAJOR.text);
  checkedSize(bytes.length);
  text.add(isUtf8(bytes) ? utf8(JSON.stringify(DECODER.decode(bytes))) : malformed(BAD_ITEM));
}

function readTypedArray(source: ArraySource, text: Text, first: number): void {
  const [width, read] = TYPED_ARRAYS.get(Number(argumentOf(source, first))) ?? malformed(BAD_ITEM);
  const view = viewOf(contentOf(source, source.byte(), MAJOR.bytes));
  if (view.byteLength % width !== 0) malformed(BAD_ITEM);
  text.add("[");
  for (let at = 0; at < view.byteLength; at += width) {
    if (at > 0) text.add(",");
    text.addNumber(read(view, at));
  }
  text.add("]");
}

function contentOf(source: ArraySource, first: number, major: number): Uint8Array {
  return first >> 5 === major ? source.bytes(Number(argumentOf(source, first))) : malformed(BAD_ITEM);
}

/** The integer or length that the first byte of an item holds, or that follows it in 1, 2, 4 or 8 bytes. */
function argumentOf(source: ArraySource, first: number): number | bigint {
  const form = first & 31;
  if (form < 24) return form;
  if (form > 27) malformed(BAD_ITEM);
  if (form === 27) return viewOf(source.bytes(8)).getBigUint64(0);
  return source.bytes(1 << (form - 24)).reduce((sum, byte) => sum * 256 + byte, 0);
}

/** Refuses a document as soon as it is too large. */
class Text {
  readonly writer = new ByteWriter(64);
  readonly #work: Work;

  constructor(work: Work) {
    this.#work = work;
  }

  /** A string must be ASCII. */
  add(piece: string | Uint8Array): void {
    this.#work.chargeBytes(piece.length);
    // A short payload can expand to a long text. The buffer grows by doubling, and the text is copied once
    // more.
    this.#work.hold(3 * piece.length);
    checkedSize(this.writer.length + piece.length);
    if (typeof piece === "string") this.writer.ascii(piece);
    else this.writer.append(piece);
  }

  /** JSON has no NaN and no infinities. Redis reads them as null. */
  addNumber(value: JsonNumber): void {
    this.add(typeof value === "bigint" || Number.isFinite(value) ? formatNumber(value) : "null");
  }
}
