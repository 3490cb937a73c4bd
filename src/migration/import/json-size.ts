/**
 * Finds oversized values in JSON text before it is parsed: `JSON.parse` needs seconds and gigabytes for
 * millions of small arrays.
 */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { Refusal } from "../items.ts";
import { spansOf } from "./json-text.ts";
import { BASE64 } from "./json-values.ts";

/** A value is too large. Unlike damage, that says nothing about the following records. */
export class Oversized extends Refusal {}

/** Whether the text is an array or object, and longer than a value may be. */
export function isLong(json: string): boolean {
  return json.length > VALUE_BYTES_MAX && "[{".includes(json[0]!);
}

/** The long values among the members of an array or object. The text need not be valid. */
export function* longValuesOf(json: string): Generator<string, void> {
  if (json.length <= VALUE_BYTES_MAX) return;
  for (const [from, end] of spansOf(json)) {
    if (end - from <= VALUE_BYTES_MAX) continue;
    const member = json.slice(from, end);
    const start = startOfBracket(member);
    if (start >= 0) yield member.slice(start).trimEnd();
  }
}

/**
 * Throws `Oversized` if the `exactValue` of an array or object would have a text that is longer than a value
 * may be.
 */
export function refuseOversized(json: string, depth: number, what = "the value"): void {
  if (depth > 0) {
    for (const inner of longValuesOf(json))
      refuseOversized(inner, depth - (json.startsWith("[") ? 1 : 2), "an element");
  } else if (!BASE64.test(json) && isTooLong(json))
    throw new Oversized(`${what} has more than ${VALUE_BYTES_MAX} bytes, which is the limit`);
}

/** The index of the first opening bracket outside of strings, or -1. */
function startOfBracket(text: string): number {
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === "[" || character === "{") return at;
    if (character === '"') for (at++; at < text.length && text[at] !== '"'; at++) if (text[at] === "\\") at++;
  }
  return -1;
}

/** White space is not counted, even in strings, so a text that passes may still be too long. */
function isTooLong(json: string): boolean {
  let length = 0;
  for (let at = 0; at < json.length && length <= VALUE_BYTES_MAX; at++)
    if (json.charCodeAt(at) > 0x20) length++;
  return length > VALUE_BYTES_MAX;
}
