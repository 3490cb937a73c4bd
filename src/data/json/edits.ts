/**
 * Computes the splices that set, merge and delete the values of a path. Nothing is written here, so an error
 * leaves the document unchanged.
 */
import type { Splice } from "../../../protocol/log/mutations.ts";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import { concatBytes, nameOfBytes } from "../../lib/bytes.ts";
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import { isStatic, type Path } from "./path.ts";
import { type Change, rebuilt } from "./rebuild.ts";
import { select } from "./select.ts";
import { growthOf, replacing, spliced } from "./splices.ts";
import {
  COLON,
  checkedSize,
  contentOf,
  DEPTH_MAX,
  depthOf,
  firstChild,
  JsonError,
  kindOf,
  latin1Of,
  memberNamed,
  membersByName,
  nameOf,
  nextSibling,
  SEPARATOR,
  Value,
} from "./text.ts";

/** The change of one value, and what the command replies for it. */
export interface Edit<Result> {
  readonly splices: readonly Splice[];
  readonly result: Result;
}

/**
 * Where JSON.SET writes: in place of `values`, or, if there is a `name`, into a new member of `values[0]`.
 */
export interface Places {
  readonly values: readonly Value[];
  readonly name?: Uint8Array;
}

/** The measured memory of a match that is edited, with its splice and its result. */
const EDITED_MATCH_BYTES = 8 * HELD_ITEM_BYTES;

/**
 * Edits each match. A match that is repeated, or that contains other matches, is edited after those others,
 * and sees their changes. The results are in the order of `matches`. `edit` returns `undefined` to skip a
 * match.
 */
export function editEach<Result>(
  matches: readonly Value[],
  { work, limits }: { readonly work: Work; readonly limits: StepLimits },
  edit: (value: Value) => Edit<Result> | undefined,
): Edit<(Result | undefined)[]> {
  const result = new Array<Result | undefined>(matches.length);
  /** In descending order, so the splices within the next match are at the end. */
  const pending: Splice[] = [];
  let growth = 0;
  for (const index of indexesByOffset(matches, -1, work)) {
    const match = matches[index]!;
    const { start, nameStart, depth } = match;
    const inner: Splice[] = [];
    while (pending.length > 0 && pending.at(-1)!.offset < match.end) inner.push(pending.pop()!);
    const text = inner.length > 0 ? spliced(match, inner, work) : undefined;
    const value = text === undefined ? match : new Value(text, nameStart - start, 0, depth, text.length);
    const edited = edit(value);
    work.chargeBytes();
    result[index] = edited?.result;
    let splices = edited?.splices ?? inner;
    if (edited !== undefined && text !== undefined)
      splices = [replacing(start, match.end, spliced(value, splices, work))];
    // The remaining edits cannot remove more than the whole document, so this growth can no longer fit.
    growth = checkedSize(growth + growthOf(splices) - growthOf(inner), limits);
    for (let i = splices.length - 1; i >= 0; i--) pending.push(splices[i]!);
  }
  return { splices: pending.reverse(), result };
}

/** The matches in the order of the text, without repetitions and without those inside another match. */
export function outermost(matches: readonly Value[], work: Work): Value[] {
  const outer: Value[] = [];
  for (const index of indexesByOffset(matches, 1, work))
    if (matches[index]!.start >= (outer.at(-1)?.end ?? 0)) outer.push(matches[index]!);
  return outer;
}

/** Throws `JsonError` if `depth` arrays and objects would be nested too deeply. */
export function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new JsonError("ERR recursion limit exceeded");
}

/**
 * The place of the member that a path names last. Throws `JsonError` if the path may match several values, or
 * ends in a missing element.
 */
export function placeOfMember(root: Value, path: Path, work: Work): Places {
  const { segments } = path;
  if (!isStatic(path)) throw new JsonError("Err wrong static path");
  const last = segments.at(-1);
  if (last?.kind === "names")
    return { values: select({ segments: segments.slice(0, -1) }, root, work), name: last.names[0]! };
  if (select(path, root, work).length === 0) throw new JsonError("ERR array index out of range");
  return { values: [] };
}

/** Writes `text` to the places. Adds no member if it exists, or if its object does not. */
export function assign({ values, name }: Places, text: Uint8Array, work: Work): Splice[] {
  const added = depthOf(text);
  if (name === undefined) {
    return outermost(values, work).map(({ start, end, depth }) => {
      checkDepth(depth + added);
      return replacing(start, end, text);
    });
  }
  const [parent] = values;
  if (parent === undefined || kindOf(parent) !== "object" || memberNamed(parent, name, work)) return [];
  checkDepth(parent.depth + 1 + added);
  return [appending(parent, concatBytes([name, Uint8Array.of(COLON), text]))];
}

/**
 * The values within `after` that have the same names and indexes as `targets` have within `before`. `targets`
 * is a result of `outermost`, reversed, and is emptied.
 */
export function counterparts(before: Value, after: Value | undefined, targets: Value[], work: Work): Value[] {
  if (after === undefined || targets.at(-1)?.start === before.start) {
    while (hasTarget(before, targets)) targets.pop();
    return after === undefined ? [] : [after];
  }
  const found: Value[][] = [];
  const members = kindOf(after) === "object" ? membersByName(after, work) : undefined;
  let element = kindOf(after) === "array" ? firstChild(after, work) : undefined;
  for (let child = firstChild(before, work); child !== undefined; child = nextSibling(child, work)) {
    if (hasTarget(child, targets)) {
      const other = kindOf(before) === "array" ? element : members?.get(latin1Of(nameOf(child)));
      found.push(counterparts(child, other, targets, work));
    }
    element &&= nextSibling(element, work);
  }
  return found.flat();
}

/** Adds children after the last one. `text` has commas only between them. */
export function appending({ start, end }: Value, text: Uint8Array): Splice {
  return replacing(end - 1, end - 1, end - start === 2 ? text : concatBytes([SEPARATOR, text]));
}

/** Applies a JSON merge patch (RFC 7396) to `target`. */
export function merge(target: Value, patch: Value, work: Work): Splice[] {
  if (kindOf(patch) !== "object" || kindOf(target) !== "object")
    return [replacing(target.start, target.end, spliced(patch, withoutNulls(patch, work), work))];
  const patched = membersByName(patch, work);
  const members = new Map<string, Value>();
  for (let member = firstChild(target, work); member !== undefined; member = nextSibling(member, work)) {
    const name = latin1Of(nameOf(member));
    if (patched.has(name)) members.set(name, member);
    if (members.size === patched.size) break;
  }
  const changes: Change[] = [];
  for (const [name, value] of patched) {
    const child = members.get(name);
    const isNull = kindOf(value) === "null";
    work.chargeBytes();
    if (child !== undefined || !isNull) work.hold(EDITED_MATCH_BYTES);
    if (child !== undefined) changes.push({ child, splices: isNull ? undefined : merge(child, value, work) });
    else if (!isNull) changes.push({ child: value, splices: withoutNulls(value, work) });
  }
  return rebuilt(target, changes, true, work);
}

/** The splices that turn a patch into the result of merging it into an empty object. */
function withoutNulls(patch: Value, work: Work): Splice[] {
  if (kindOf(patch) !== "object") return [];
  const changes: Change[] = [];
  for (let child = firstChild(patch, work); child !== undefined; child = nextSibling(child, work)) {
    const splices = kindOf(child) === "null" ? undefined : withoutNulls(child, work);
    if (splices?.length !== 0) changes.push({ child, splices });
  }
  // These members were never in the document, so no other member moves into their places.
  return changes.length === 0 ? [] : rebuilt(patch, changes, false, work);
}

/** Deletes values within `container`. `targets` is a result of `outermost`, reversed, and is emptied. */
export function deleteWithin(container: Value, targets: Value[], work: Work): Splice[] {
  const changes: Change[] = [];
  for (let child = firstChild(container, work); child !== undefined; child = nextSibling(child, work)) {
    const { start } = targets.at(-1)!;
    if (start === child.start) changes.push({ child: targets.pop()!, splices: undefined });
    else if (child.endsAfter(start)) changes.push({ child, splices: deleteWithin(child, targets, work) });
    if (targets.length === 0) break;
  }
  const isObject = kindOf(container) === "object";
  return rebuilt(container, isObject ? inOrderOfRemoval(changes, work) : changes, isObject, work);
}

/** Whether the next target, which is the last of the list, begins before the end of `value`. */
function hasTarget(value: Value, targets: readonly Value[]): boolean {
  return targets.length > 0 && targets.at(-1)!.start < value.end;
}

/**
 * Each removal moves a member, so their order decides the order of the remaining members. Redis removes names
 * in ascending order, and then names that are numbers in descending order.
 */
function inOrderOfRemoval(changes: readonly Change[], work: Work): Change[] {
  const ranked = changes.map((change) => {
    const name = nameOfBytes(contentOf(nameOf(change.child), work));
    return { change, rank: /^\d{1,19}$/.test(name) ? -BigInt(name) : name };
  });
  ranked.sort(({ rank: a }, { rank: b }) => {
    work.chargeBytes();
    if (typeof a !== typeof b) return typeof a === "string" ? -1 : 1;
    return a < b ? -1 : Number(a > b);
  });
  return ranked.map(({ change }) => change);
}

/** The indexes of `matches`, sorted by offset. Repeated matches keep their order. */
function indexesByOffset(matches: readonly Value[], direction: 1 | -1, work: Work): number[] {
  work.hold(matches.length * EDITED_MATCH_BYTES);
  return matches
    .map((_, index) => index)
    .sort((a, b) => {
      work.chargeBytes();
      return direction * (matches[a]!.start - matches[b]!.start);
    });
}
