/** Shows the reply to a Redis command, in the notation of redis-cli. */
import { type BytesReply, numberText, replyAsJson } from "../../../protocol/resp/resp-reply.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { indentJson } from "../../lib/json-text.ts";
import { escapeControls, shorten } from "../../lib/printable-text.ts";
import { quoteWithin } from "../layout.ts";
import type { Look } from "../look.ts";
import { quote } from "../quoting.ts";
import type { Reply } from "../reply.ts";

type Scalar = Uint8Array | number | bigint | boolean | null | Error;

/** A terminal shows this many lines of a reply. A file or a pipe gets all of them. */
const TERMINAL_LINES = 1000;
const NEWLINE = Uint8Array.of(0x0a);
const SEE_ALL = "--json, --raw or a pipe prints all of it";

/**
 * The client returns integers and doubles alike as numbers. In the replies to these commands, each number is
 * a score.
 */
const RETURNS_SCORES = /^b?z(m?score|incrby|m?pop.*|(rev)?range(byscore)?|randmember|diff|inter|union)$/;

const SEARCHES = ["ft.search", "ft.aggregate", "ft.cursor"];
/** The entries that are the same in each reply of a search. */
const SEARCH_FRAME: readonly BytesReply[] = ["attributes", "format", "values", "warning"];

/** `command`: the name of the command, in lower case. */
export function redisReply(reply: BytesReply, command = ""): Reply {
  return {
    ok: reply !== null,
    isValue: true,
    text: (look) =>
      command === "json.get" && reply instanceof Uint8Array
        ? documentText(reply, look)
        : replyText(SEARCHES.includes(command) ? withoutFrame(reply) : reply, look, returnsScores(command)),
    json: () => ({ result: replyAsJson(reply) }),
    raw: () => rawBytes(reply),
  };
}

/** Also lists the fields of each result beside its id. Their names are bytes, so they never match a label. */
function withoutFrame(reply: BytesReply): BytesReply {
  if (Array.isArray(reply)) return reply.map(withoutFrame);
  if (!(reply instanceof Map)) return reply;
  const entries = [...reply].flatMap(([label, item]): [BytesReply, BytesReply][] => {
    if (label === "extra_attributes" && item instanceof Map) return [...item];
    return SEARCH_FRAME.includes(label) ? [] : [[label, withoutFrame(item)]];
  });
  return new Map(entries);
}

/** JSON text, without quotes. A terminal gets it indented, and a pipe as the node has sent it. */
export function documentText(json: Uint8Array, look: Look): string {
  const { tables, columns = Infinity, rows = Infinity } = look;
  const text = fromUtf8(json);
  const lines = ((tables ? indentJson(text) : undefined) ?? text).split("\n");
  const shown = lines.map((line) => (tables ? shorten(line, columns * Math.max(1, rows - 3)) : line));
  return replyText(shown.join("\n"), look, false);
}

/** `linesMax` applies only to a terminal. */
export function replyText(
  reply: BytesReply,
  { tables, columns, rows }: Look,
  hasScores: boolean,
  linesMax = TERMINAL_LINES,
): string {
  const bytesText = (bytes: Uint8Array): string =>
    columns === undefined || rows === undefined
      ? quote(bytes)
      : quoteWithin(bytes, columns * Math.max(1, rows - 3));
  const lines: string[] = [];
  for (const line of replyLines(reply, bytesText, hasScores)) {
    if (tables && lines.length === linesMax) {
      const whole = sizeOf(reply) === 0 ? "" : ` of a reply with ${counted(sizeOf(reply), "item")}`;
      lines.push(`(only the first ${linesMax} lines${whole}; ${SEE_ALL})`);
      break;
    }
    lines.push(line);
  }
  return lines.join("\n");
}

export function replyLines(
  reply: BytesReply,
  bytesText: (bytes: Uint8Array) => string,
  hasScores: boolean,
): Iterable<string> {
  return linesOf(reply, (item) =>
    item instanceof Uint8Array ? bytesText(item) : scalarText(item, hasScores),
  );
}

export const returnsScores = (command: string): boolean => RETURNS_SCORES.test(command);

function* linesOf(reply: BytesReply, itemText: (item: Scalar) => string): Generator<string> {
  if (typeof reply === "string") yield* reply.trimEnd().split(/\r?\n/).map(escapeControls);
  else if (!Array.isArray(reply) && !(reply instanceof Map)) yield itemText(reply);
  else {
    const isMap = reply instanceof Map;
    const count = sizeOf(reply);
    if (count === 0) yield isMap ? "(empty hash)" : "(empty array)";
    let position = 0;
    for (const [key, item] of reply.entries()) {
      const label = `${String(++position).padStart(String(count).length)}${isMap ? "#" : ")"} `;
      let prefix = isMap ? `${label}${[...linesOf(key, itemText)].join(" ")} => ` : label;
      // The items of an aggregate stand below each other, however long its key is.
      if (isMap && sizeOf(item) > 0) {
        yield prefix.trimEnd();
        prefix = " ".repeat(label.length);
      }
      for (const line of linesOf(item, itemText)) {
        yield prefix + line;
        prefix = " ".repeat(label.length);
      }
    }
  }
}

function sizeOf(reply: BytesReply): number {
  return Array.isArray(reply) ? reply.length : reply instanceof Map ? reply.size : 0;
}

function scalarText(reply: Exclude<Scalar, Uint8Array>, isScore: boolean): string {
  if (reply instanceof Error) return `(error) ${escapeControls(reply.message)}`;
  if (reply === null) return "(nil)";
  if (typeof reply === "boolean") return `(${reply})`;
  const isInteger = !isScore && (typeof reply === "bigint" || Number.isInteger(reply));
  return `(${isInteger ? "integer" : "double"}) ${numberText(reply)}`;
}

/** A single string is printed as it is, like the value of `get`. Each item of an aggregate gets a line. */
export function rawBytes(reply: BytesReply): Uint8Array {
  if (reply instanceof Uint8Array) return reply;
  if (reply instanceof Error) return utf8(reply.message);
  if (!Array.isArray(reply) && !(reply instanceof Map))
    return utf8(typeof reply === "number" ? numberText(reply) : String(reply ?? ""));
  const parts: Uint8Array[] = [];
  const add = (item: BytesReply): void => {
    if (Array.isArray(item) || item instanceof Map) for (const inner of item) add(inner);
    else parts.push(rawBytes(item), NEWLINE);
  };
  add(reply);
  return Buffer.concat(parts);
}
