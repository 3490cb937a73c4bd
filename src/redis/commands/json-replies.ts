/** The forms in which commands reply with JSON values: as text, or as nested RESP values. */
import { isInt64 } from "../../data/integer.ts";
import { formatJson, type Layout } from "../../data/json/format.ts";
import { type JsonNumber, numberOf } from "../../data/json/number.ts";
import {
  bytesOf,
  CLOSE_ARRAY,
  COMMA,
  checkedReplySize,
  contentOf,
  countChildren,
  firstChild,
  isTrue,
  kindOf,
  latin1Of,
  nameOf,
  nextSibling,
  OPEN_ARRAY,
  type Range,
  type Value,
} from "../../data/json/text.ts";
import type { Work } from "../../data/work-meter.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { CommandError } from "../errors.ts";
import type { Reply } from "../reply.ts";

/**
 * The values of the option FORMAT, for RESP3. `EXPAND` converts a whole value to RESP. `EXPAND1` converts
 * only numbers, booleans and null, and leaves other values as text.
 */
export type Expansion = "EXPAND" | "EXPAND1";

export const FORMAT_NEEDS_RESP3 = "ERR FORMAT argument is not supported on RESP2";

/** Returns `undefined` for `textFormat`, the name of the command's default format. */
export function parseFormat(argument: Uint8Array, textFormat: "STRING" | "STRINGS"): Expansion | undefined {
  const format = fromUtf8(argument);
  if (format === "EXPAND" || format === "EXPAND1") return format;
  if (format !== textFormat) throw new CommandError("ERR wrong reply format");
  return undefined;
}

/** The size of the values as one JSON array. Throws `JsonError` if it is too large for a reply. */
export function sizeOfAll(values: readonly Range[]): number {
  let size = 1;
  for (const { start, end } of values) size += end - start + 1;
  return checkedReplySize(Math.max(2, size), values[0]?.text);
}

/** The text of a JSON array of the values. */
export function arrayOf(values: readonly Range[], work: Work): Uint8Array {
  const array = new Uint8Array(sizeOfAll(values));
  work.chargeBytes(array.length);
  let at = 0;
  for (const { text, start, end } of values) {
    array[at++] = COMMA;
    copyBytes(array, at, text, start, end);
    at += end - start;
  }
  array[0] = OPEN_ARRAY;
  array[array.length - 1] = CLOSE_ARRAY;
  return array;
}

/** `whole` is the text of the document. */
export function writeText(
  reply: Reply,
  text: Uint8Array,
  whole: Uint8Array,
  layout: Layout | undefined,
  work: Work,
): void {
  reply.bulk(layout === undefined ? text : formatJson(text, layout, work, whole));
}

export function writeLength(container: Value, reply: Reply, work: Work): void {
  reply.integer(countChildren(container, work));
}

export function writeNames(object: Value, reply: Reply, work: Work): void {
  reply.arrayHeader(countChildren(object, work));
  for (let member = firstChild(object, work); member !== undefined; member = nextSibling(member, work)) {
    // The reply grows with each repetition of a match. Its buffer needs up to twice its length.
    work.hold(2 * (member.start - member.nameStart));
    reply.bulk(contentOf(nameOf(member), work));
  }
}

/** An integer beyond 63 bits becomes a double. */
export function writeNumber(reply: Reply, value: JsonNumber): void {
  if (typeof value === "bigint" && isInt64(value)) reply.integer(value);
  else reply.double(Number(value));
}

/** `RESP` is the form of JSON.RESP, which marks an array with a leading `[` and an object with `{`. */
export function writeExpanded(
  reply: Reply,
  value: Value,
  form: Expansion | "RESP",
  layout: Layout | undefined,
  work: Work,
): void {
  const kind = kindOf(value);
  work.chargeBytes();
  if (kind === "null") reply.nullBulk();
  else if (kind === "number") writeNumber(reply, numberOf(value));
  else if (kind === "boolean" && form === "RESP") reply.simple(latin1Of(value));
  else if (kind === "boolean") reply.boolean(isTrue(value));
  else if (form === "EXPAND1") writeText(reply, bytesOf(value), value.text, layout, work);
  else if (kind === "string") reply.bulk(contentOf(value, work));
  else {
    const count = countChildren(value, work);
    if (form === "RESP") {
      reply.arrayHeader(1 + (kind === "object" ? 2 * count : count));
      reply.simple(kind === "object" ? "{" : "[");
    } else if (kind === "object") reply.mapHeader(count);
    else reply.arrayHeader(count);
    for (let child = firstChild(value, work); child !== undefined; child = nextSibling(child, work)) {
      if (kind === "object") reply.bulk(contentOf(nameOf(child), work));
      writeExpanded(reply, child, form, layout, work);
    }
  }
}
