/** Removes, adds and moves the children of an array or object, with splices that log little. */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Work } from "../work-meter.ts";
import { replacing, spliced } from "./splices.ts";
import { COMMA, type Value } from "./text.ts";

/** Adjacent children of a container, or a new child from another text. A member includes its name. */
export interface Part {
  readonly text: Uint8Array;
  readonly start: number;
  end: number;
  /** The edits within the part. */
  splices: Splice[];
  /** The part's index in its list. */
  position: number;
}

const SEPARATOR = Uint8Array.of(COMMA);

export function addPart(parts: Part[], { text, nameStart, end }: Value, splices: Splice[] = []): Part {
  const part = { text, start: nameStart, end, splices, position: parts.length };
  parts.push(part);
  return part;
}

/** As in Redis, the last member of an object takes the place of the removed one. */
export function removeMember(parts: Part[], member: Part): void {
  const last = parts.pop()!;
  if (last === member) return;
  last.position = member.position;
  parts[member.position] = last;
}

/**
 * The splices after which `container` consists of `parts`. Most parts stay where they are, and the others are
 * written again. The largest part always stays.
 */
export function rebuilt(container: Value, parts: readonly Part[], work: Work): Splice[] {
  const sizeOf = (part?: Part): number => (part?.text === container.text ? part.end - part.start : 0);
  let largest = 0;
  for (const [i, part] of parts.entries()) if (sizeOf(part) > sizeOf(parts[largest])) largest = i;
  const splices: Splice[] = [];
  let from = container.start + 1;
  /** The new text after `from`. */
  let gap: Uint8Array[] = [];
  const closeGap = (to: number): void => {
    const isSame =
      gap.length === 0 ? to === from : gap.length === 1 && gap[0] === SEPARATOR && to === from + 1;
    if (!isSame) splices.push(replacing(from, to, concatBytes(gap)));
  };
  for (const [i, part] of parts.entries()) {
    work.charge();
    if (i > 0) gap.push(SEPARATOR);
    const next = parts[i + 1];
    const isInOrder =
      (sizeOf(next) === 0 || next!.start > part.start) && (i > largest || part.start < parts[largest]!.start);
    if (sizeOf(part) === 0 || part.start < from || !(i === largest || isInOrder)) {
      gap.push(spliced(part, part.splices, work));
      continue;
    }
    closeGap(part.start);
    for (const splice of part.splices) splices.push(splice);
    from = part.end;
    gap = [];
  }
  closeGap(container.end - 1);
  return splices;
}
