/** A Redis command whose sender has no connection of its own, as in the client library and the HTTP API. */
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { ByteWriter } from "../cbor.ts";
import { type ErrorName, ProtocolError } from "../errors.ts";
import { type RespCommand, RespWriter } from "./resp.ts";
import type { RespLimits } from "./resp-limits.ts";

/** Commands that only affect later commands of their connection, or that do not have exactly one reply. */
const NEEDS_CONNECTION =
  /^(auth|hello|quit|reset|select|multi|exec|discard|(un)?watch|[ps]?(un)?subscribe|monitor|readonly|readwrite|asking|client (reply|[gs]etname|setinfo|no-touch|no-evict|tracking|caching))(?= |$)/;
/** A node takes these words for HTTP, and closes the connection. */
const HTTP_WORDS = ["post", "host:"];
const SCRIPTS = ["eval", "evalsha", "fcall"];
const BLOCKING = /^(b[lr]pop|brpoplpush|blmove|b[lz]mpop|bzpop(min|max)|wait(aof)?)$/;

/** Enough for the header and the line ends of an argument. */
const FRAMING_BYTES = 24;

/** By the first word of a Redis error. */
const ERROR_CODES: ReadonlyMap<string, ErrorName> = new Map([
  ["CLUSTERDOWN", "UNAVAILABLE"],
  ["LOADING", "UNAVAILABLE"],
  ["TIMEOUT", "TIMEOUT"],
  ["TRYAGAIN", "OVERLOADED"],
  ["MISCONF", "READ_ONLY"],
  ["OOM", "KEYSPACE_FULL"],
  ["READONLY", "READ_ONLY_COPY"],
  ["NOAUTH", "UNAUTHENTICATED"],
  ["WRONGPASS", "UNAUTHENTICATED"],
  ["DENIED", "UNAUTHENTICATED"],
  ["NOPERM", "DENIED"],
  ["CROSSSLOT", "CROSS_SHARD"],
  ["WRONGTYPE", "WRONG_TYPE"],
]);

/**
 * The `lib-name` of the client library, which has deadlines of its own, and so gets the errors of an outage
 * at once. The library sends it as the SETNAME of HELLO, because a user may lack the permission for CLIENT
 * SETINFO.
 */
export const LIBRARY_NAME = "flotilla-library";

export const INTERNAL_MESSAGE = "the request failed because of an internal error; see the log of the node";

/** Throws `ProtocolError` if the command needs a connection, or would make a node close one. */
export function encodeSingleCommand(args: RespCommand, limits: RespLimits): Uint8Array {
  const name = wordOf(args[0]);
  const refused = connectionCommandIn(args);
  if (refused !== undefined) {
    const message = `${refused.toUpperCase()} needs a Redis connection; use a Redis client on the main port`;
    throw new ProtocolError("BAD_REQUEST", message);
  }
  if (name === "" || HTTP_WORDS.includes(name))
    throw new ProtocolError("BAD_REQUEST", "the first argument must be the name of a Redis command");
  expectRespLimits(args, limits);
  return encodeCommand(args);
}

/** Throws `ProtocolError` unless the command fits. */
export function expectRespLimits(args: RespCommand, limits: RespLimits): void {
  if (fitsRespLimits(args, limits)) return;
  const { argumentsMax, bulkBytesMax, commandBytesMax, remedy = "" } = limits;
  throw new ProtocolError(
    "TOO_LARGE",
    `a command may have ${commandBytesMax} bytes and ${argumentsMax} arguments, and each argument ${bulkBytesMax} bytes${remedy}`,
  );
}

export function fitsRespLimits(args: RespCommand, limits: RespLimits): boolean {
  let encodedBytes = headerBytes(args.length);
  for (const { length } of args) {
    if (length > limits.bulkBytesMax) return false;
    encodedBytes += headerBytes(length) + length + "\r\n".length;
  }
  return args.length <= limits.argumentsMax && encodedBytes <= limits.commandBytesMax;
}

/** The length of a line such as `$12\r\n`. */
function headerBytes(count: number): number {
  let bytes = "$0\r\n".length;
  for (let next = 10; next <= count; next *= 10) bytes++;
  return bytes;
}

/** The name of the command, if it needs a connection of its own. */
export function connectionCommandIn(args: RespCommand): string | undefined {
  return NEEDS_CONNECTION.exec(`${wordOf(args[0])} ${wordOf(args[1])}`)?.[0];
}

export function encodeCommand(args: RespCommand): Uint8Array {
  return encodeCommands([args]);
}

export function encodeCommands(commands: readonly RespCommand[]): Uint8Array {
  // A writer that has to grow takes at least 64 KiB.
  let size = commands.length * FRAMING_BYTES;
  for (const args of commands) for (const { length } of args) size += length + FRAMING_BYTES;
  const bytes = new ByteWriter(size);
  const writer = new RespWriter(bytes);
  for (const args of commands) {
    writer.arrayHeader(args.length);
    for (const arg of args) writer.bulk(arg);
  }
  return bytes.view();
}

/** A script that fails keeps the writes that it has made, and it may return an error with any code. */
export function isWritingScript(args: RespCommand): boolean {
  return SCRIPTS.includes(wordOf(args[0]));
}

/** Whether the node may hold the reply back for as long as the command asks. */
export function mayBlock(args: RespCommand): boolean {
  const name = wordOf(args[0]);
  if (name !== "xread" && name !== "xreadgroup") return BLOCKING.test(name);
  return args.some((arg) => wordOf(arg) === "block");
}

/** The code for the text of an error reply; `undefined`: an error of the command itself. */
export function errorCodeOf(error: string): ErrorName | undefined {
  if (error.endsWith(INTERNAL_MESSAGE)) return "INTERNAL";
  return ERROR_CODES.get(error.split(" ", 1)[0]!);
}

function wordOf(arg: Uint8Array | undefined): string {
  return arg === undefined ? "" : fromUtf8(arg.subarray(0, 32)).toLowerCase();
}
