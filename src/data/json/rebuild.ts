/** Removes, adds and moves the children of an array or object, with splices that log little. */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Work } from "../work-meter.ts";
import { replacing, spliced } from "./splices.ts";
import { countChildren, firstChild, nextSibling, SEPARATOR, type Value } from "./text.ts";

/**
 * Edits, removes or adds one child of an array or object. If `child` points into another JSON text than the
 * container does, such as the patch of `JSON.MERGE`, it is a new member, and is added after the last child.
 */
export interface Change {
  readonly child: Value;
  /** The edits within the child, or `undefined` to remove it. */
  readonly splices: readonly Splice[] | undefined;
}

/** A changed child, or adjacent unchanged ones. A member includes its name. */
interface Part extends Pick<Change, "splices"> {
  readonly text: Uint8Array;
  readonly start: number;
  end: number;
  /** The part's index in its list. */
  position: number;
}

/**
 * The splices that apply the changes in their order. Most children stay where they are, and the others are
 * written again. The largest part always stays. `fillsGaps`: as in an object of Redis, the last child takes
 * the place of a removed one. Without it, the changes must be in the order of the text, and add no child.
 */
export function rebuilt(
  container: Value,
  changes: readonly Change[],
  fillsGaps: boolean,
  work: Work,
): Splice[] {
  // If no child moves, the rest of the container need not be read.
  if (changes.every(({ child, splices }) => splices !== undefined && child.text === container.text))
    return changes.toSorted((a, b) => a.child.start - b.child.start).flatMap(({ splices }) => splices!);
  const { parts, end } = partsAfter(container, changes, fillsGaps, work);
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
    work.chargeBytes();
    if (i > 0) gap.push(SEPARATOR);
    const next = parts[i + 1];
    const isInOrder =
      (sizeOf(next) === 0 || next!.start > part.start) && (i > largest || part.start < parts[largest]!.start);
    if (sizeOf(part) === 0 || part.start < from || !(i === largest || isInOrder)) {
      gap.push(spliced(part, part.splices!, work));
      continue;
    }
    closeGap(part.start);
    for (const splice of part.splices!) splices.push(splice);
    from = part.end;
    gap = [];
  }
  closeGap(end);
  return splices;
}

/** The parts that replace the children up to the offset `end`. The later children stay as they are. */
function partsAfter(
  container: Value,
  changes: readonly Change[],
  fillsGaps: boolean,
  work: Work,
): { parts: Part[]; end: number } {
  const changed = changes.map(partOf);
  const byStart = new Map<number, Part>();
  let removals = 0;
  for (const part of changed) {
    work.chargeBytes();
    if (part.text === container.text) byStart.set(part.start, part);
    if (part.splices === undefined) removals++;
  }
  // A removal moves only the last member. So the earlier children can share parts, however many they are.
  let fixed =
    fillsGaps && removals > 0 ? countChildren(container, work) - removals : Number.POSITIVE_INFINITY;
  const parts: Part[] = [];
  const add = (part: Part): void => {
    part.position = parts.push(part) - 1;
  };
  let isOpen = false;
  let end = container.start + 1;
  for (let child = firstChild(container, work); child !== undefined; child = nextSibling(child, work)) {
    const part = byStart.get(child.nameStart);
    if (fixed-- > 0 && isOpen && part === undefined) parts.at(-1)!.end = child.end;
    else add(part ?? partOf({ child, splices: [] }));
    isOpen = part === undefined;
    end = child.end;
    if (!fillsGaps && child.start > changes.at(-1)!.child.start) break;
  }
  if (!fillsGaps) return { parts: parts.filter(({ splices }) => splices !== undefined), end };
  for (const part of changed) {
    if (part.text !== container.text) add(part);
    else if (part.splices === undefined) {
      const last = parts.pop()!;
      last.position = part.position;
      if (last !== part) parts[part.position] = last;
    }
  }
  return { parts, end };
}

function partOf({ child: { text, nameStart, end }, splices }: Change): Part {
  return { text, start: nameStart, end, splices, position: 0 };
}
