/** Finds oversized values in JSON text before it is parsed: `JSON.parse` needs seconds and gigabytes for millions of small arrays. */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { Refusal } from "../items.ts";
import { MemberScanner } from "./json-text.ts";
import { BASE64 } from "./json-values.ts";

/** A value is too large. Unlike damage, that says nothing about the following records. */
export class Oversized extends Refusal {}

/** An array or object whose text is longer than a value may be. */
export interface LongValue {
  /** The text before it in its member: in an object, the name and the colon. */
  readonly label: string;
  readonly json: string;
  /** Its offset in the enclosing text. */
  readonly at: number;
}

/** The long values among the members of an array or object. The text need not be valid. */
export function* longValuesOf(json: string): Generator<LongValue, void> {
  if (json.length <= VALUE_BYTES_MAX) return;
  const scanner = new MemberScanner();
  for (
    let from = 1, end = scanner.next(json, from);
    end >= 0;
    from = end + 1, end = scanner.next(json, from)
  ) {
    if (end - from <= VALUE_BYTES_MAX) continue;
    const member = json.slice(from, end);
    const start = startOfBracket(member);
    if (start >= 0)
      yield { label: member.slice(0, start), json: member.slice(start).trimEnd(), at: from + start };
  }
}

/** Throws `Oversized` if the `exactValue` of an array or object would have a text that is longer than a value may be. */
export function refuseOversized(json: string, depth: number, what = "the value"): void {
  if (depth > 0) {
    for (const inner of longValuesOf(json))
      refuseOversized(inner.json, depth - (json.startsWith("[") ? 1 : 2), "an element");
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
