/**
 * An edit of a document is a list of splices. They refer to the text before the edit, are in ascending order,
 * and do not overlap.
 */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { NO_BYTES } from "../tree/page.ts";
import type { Work } from "../work-meter.ts";
import type { Range } from "./text.ts";

export function replacing(start: number, end: number, value: Uint8Array): Splice {
  return { offset: start, length: end - start, value };
}

export function removing(start: number, end: number): Splice {
  return replacing(start, end, NO_BYTES);
}

/** The number of bytes that the splices add. Negative if they remove more. */
export function growthOf(splices: readonly Splice[]): number {
  let growth = 0;
  for (const { length, value } of splices) growth += value.length - length;
  return growth;
}

/** A copy of a range, with the splices applied. All of them must lie within the range. */
export function spliced({ text, start, end }: Range, splices: readonly Splice[], work: Work): Uint8Array {
  const result = new Uint8Array(end - start + growthOf(splices));
  work.chargeBytes(result.length);
  let from = start;
  let at = 0;
  for (const { offset, length, value } of splices) {
    copyBytes(result, at, text, from, offset);
    at += offset - from;
    copyBytes(result, at, value, 0, value.length);
    at += value.length;
    from = offset + length;
  }
  copyBytes(result, at, text, from, end);
  return result;
}

/** Joins the splices that are less than `gapMin` bytes apart. */
export function coalesced(
  text: Uint8Array,
  splices: readonly Splice[],
  gapMin: number,
  work: Work,
): Splice[] {
  const joined: Splice[] = [];
  let first = 0;
  for (const [i, splice] of splices.entries()) {
    const end = splice.offset + splice.length;
    if (i + 1 < splices.length && splices[i + 1]!.offset - end < gapMin) continue;
    const start = splices[first]!.offset;
    if (i === first) joined.push(splice);
    else joined.push(replacing(start, end, spliced({ text, start, end }, splices.slice(first, i + 1), work)));
    first = i + 1;
  }
  return joined;
}
