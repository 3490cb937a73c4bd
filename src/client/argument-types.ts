/** Parsers for the kinds of arguments that the client takes. */
import { ProtocolError } from "../../protocol/errors.ts";
import { isNodeId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX, LARGE_VALUE_BYTES_MAX, REPLICAS_MAX } from "../../protocol/limits.ts";
import { numberText } from "../../protocol/resp/resp-reply.ts";
import { parseAddress } from "../lib/address.ts";
import {
  ArgumentError,
  describeValue,
  integer,
  nullable,
  oneOf,
  type Parser,
  text,
  typeName,
} from "../lib/arguments.ts";
import { utf8 } from "../lib/bytes.ts";

/** A `Uint8Array` of another realm, such as a Jest sandbox, fails `instanceof`. */
const BYTE_ARRAYS = ["Uint8Array", "Uint8ClampedArray", "Int8Array"];

/** Text, or any array that converts to bytes without loss. */
export function bytes(given: unknown, name: string): Uint8Array {
  if (typeof given === "string") return utf8(given);
  if (given instanceof Uint8Array) {
    if (given.length > 0 || !isDetached(given)) return given;
    throw new ArgumentError(name, "a string or a Uint8Array", "a Uint8Array whose buffer was transferred");
  }
  const isLossless = Array.isArray(given) ? given.every(isByte) : BYTE_ARRAYS.includes(typeName(given));
  if (isLossless) return new Uint8Array(given as ArrayLike<number>);
  throw new ArgumentError(name, "a string or a Uint8Array", typeName(given));
}

/** Node 20 lacks `ArrayBuffer.detached`. */
function isDetached(array: Uint8Array): boolean {
  try {
    array.subarray();
    return false;
  } catch {
    return true;
  }
}

const isByte = (item: unknown): boolean => typeof item === "number" && item === (item & 0xff);

function bytesUpTo(lengthMax: number): Parser<Uint8Array> {
  return (given, name) => {
    const parsed = bytes(given, name);
    if (parsed.length <= lengthMax) return parsed;
    throw new ProtocolError(
      "TOO_LARGE",
      `${name} has ${parsed.length} bytes, at most ${lengthMax} are allowed`,
    );
  };
}

export const key = bytesUpTo(KEY_BYTES_MAX);
export const value = bytesUpTo(LARGE_VALUE_BYTES_MAX);

export const entry: Parser<[Uint8Array, Uint8Array]> = (given, name, method) => {
  if (!Array.isArray(given)) throw new ArgumentError(name, "a [key, value] pair", typeName(given));
  if (given.length > 2) throw new ArgumentError(name, "a [key, value] pair", `${given.length} items`);
  return [key(given[0], `the key of ${name}`, method), value(given[1], `the value of ${name}`, method)];
};

export const commandArgument: Parser<Uint8Array> = (given, name) => {
  if (typeof given === "bigint" || (typeof given === "number" && !Number.isNaN(given)))
    return utf8(numberText(given));
  if (typeof given === "string" || ArrayBuffer.isView(given)) return bytes(given, name);
  throw new ArgumentError(name, "a string, a number or a Uint8Array", describeValue(given));
};

export const signal: Parser = (given, name) => {
  if (typeof (given as AbortSignal | null)?.addEventListener === "function") return given;
  throw new ArgumentError(name, "an AbortSignal", typeName(given));
};

/** A signed 64-bit integer. Decimal text counts, since `getText` returns counters as text. */
export const int64: Parser<bigint> = (given, name) => {
  const isDecimal = typeof given === "string" && /^[-+]?\d{1,20}$/.test(given.trim());
  if (typeof given === "bigint" || Number.isSafeInteger(given) || isDecimal) {
    const parsed = BigInt(given as bigint | number | string);
    if (BigInt.asIntN(64, parsed) === parsed) return parsed;
  }
  throw new ArgumentError(name, "a safe integer or a bigint of 64 bits", describeValue(given));
};

/** The name of a keyspace, a user or a node. A name of digits may be given as a number. */
export const identifier: Parser<string> = (given, name, method) =>
  Number.isSafeInteger(given) ? String(given) : text(given, name, method);

export const node: Parser<string> = (given, name, method) => {
  const id = identifier(given, name, method);
  if (isNodeId(id)) return id;
  throw new ArgumentError(name, "a node id", describeValue(given));
};

export const address: Parser<string> = (given, name) => {
  if (typeof given === "string" && parseAddress(given) !== undefined) return given;
  throw new ArgumentError(name, "host:port", describeAddress(given));
};

/** Describes a malformed address without quoting a URL, which may contain a password. */
export function describeAddress(given: unknown): string {
  return typeof given === "string" && /[@/=]/.test(given) ? "a string of another form" : describeValue(given);
}

/** A duration. Environment variables supply it as text. */
export function milliseconds(min: number): Parser<number> {
  return (given, name) => {
    const parsed = typeof given === "string" ? Number(given) : given;
    if (typeof parsed === "number" && parsed >= min) return parsed;
    throw new ArgumentError(name, `a number of milliseconds of at least ${min}`, describeValue(given));
  };
}

function levelOf(...names: readonly string[]): Parser {
  const [named, replicas] = [oneOf(...names), integer(1, REPLICAS_MAX)];
  return nullable((given, name, method) =>
    (typeof given === "number" ? replicas : named)(given, name, method),
  );
}

export const quorumLevel = levelOf("one", "quorum", "all");
export const consistency = levelOf("linearizable", "lease", "stale", "one", "quorum", "all");
