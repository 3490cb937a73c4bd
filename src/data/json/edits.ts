/**
 * Computes the splices that set, merge and delete the values of a path. Nothing is written here, so an error
 * leaves the document unchanged.
 */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import type { Path } from "./path.ts";
import { addPart, type Part, rebuilt, removeMember } from "./rebuild.ts";
import { select } from "./select.ts";
import { checkedSize, growthOf, replacing, spliced } from "./splices.ts";
import {
  COLON,
  COMMA,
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
  rootOf,
  type Value,
} from "./text.ts";

/** The change of one value, and what the command replies for it. */
export interface Edit<Result> {
  readonly splices: readonly Splice[];
  readonly result: Result;
}

/** A member that JSON.DEL removes. */
interface Removal {
  readonly name: string;
  readonly isNumber: boolean;
  readonly part: Part;
}

/**
 * Edits each match. A match that is repeated, or that contains other matches, is edited after those others,
 * and sees their changes. The results are in the order of `matches`. `edit` returns `undefined` to skip a
 * match.
 */
export function editEach<Result>(
  matches: readonly Value[],
  work: Work,
  edit: (value: Value) => Edit<Result> | undefined,
): Edit<(Result | undefined)[]> {
  const result = new Array<Result | undefined>(matches.length);
  /** In descending order, so the splices within the next match are at the end. */
  const pending: Splice[] = [];
  let growth = 0;
  for (const index of indexesByOffset(matches, -1, work)) {
    const match = matches[index]!;
    const { start, end, nameStart, depth } = match;
    const inner: Splice[] = [];
    while (pending.length > 0 && pending.at(-1)!.offset < end) inner.push(pending.pop()!);
    const text = inner.length > 0 ? spliced(match, inner, work) : undefined;
    const value = text === undefined ? match : { ...rootOf(text), nameStart: nameStart - start, depth };
    const edited = edit(value);
    work.charge();
    result[index] = edited?.result;
    let splices = edited?.splices ?? inner;
    if (edited !== undefined && text !== undefined)
      splices = [replacing(start, end, spliced(value, splices, work))];
    // The remaining edits cannot remove more than the whole document, so this growth can no longer fit.
    growth = checkedSize(growth + growthOf(splices) - growthOf(inner));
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

/** Replaces each match with `text`. */
export function replaceAll(matches: readonly Value[], text: Uint8Array, work: Work): Splice[] {
  const added = depthOf(text);
  return outermost(matches, work).map(({ start, end, depth }) => {
    checkDepth(depth + added);
    return replacing(start, end, text);
  });
}

/**
 * Adds the member that the path names last. Returns no splice if the member exists, or if its object does
 * not. Throws `JsonError` if the path may match several values, or ends in a missing element.
 */
export function addMember(root: Value, path: Path, text: Uint8Array, work: Work): Splice[] {
  const { segments } = path;
  const isStatic = segments.every((segment) =>
    segment.kind === "names"
      ? segment.names.length === 1
      : segment.kind === "indexes" && segment.indexes.length === 1,
  );
  if (!isStatic) throw new JsonError("Err wrong static path");
  const last = segments.at(-1);
  if (last?.kind !== "names") {
    if (select(path, root, work).length === 0) throw new JsonError("ERR array index out of range");
    return [];
  }
  const name = last.names[0]!;
  const [parent] = select({ segments: segments.slice(0, -1) }, root, work);
  if (parent === undefined || kindOf(parent) !== "object" || memberNamed(parent, name, work)) return [];
  checkDepth(parent.depth + 1 + depthOf(text));
  return [appending(parent, concatBytes([name, Uint8Array.of(COLON), text]))];
}

/** Adds children after the last one. `text` has commas only between them. */
export function appending({ start, end }: Value, text: Uint8Array): Splice {
  return replacing(end - 1, end - 1, end - start === 2 ? text : concatBytes([Uint8Array.of(COMMA), text]));
}

/** Applies a JSON merge patch (RFC 7396) to `target`. */
export function merge(target: Value, patch: Value, work: Work): Splice[] {
  if (kindOf(patch) !== "object" || kindOf(target) !== "object")
    return [replacing(target.start, target.end, spliced(patch, withoutNulls(patch, work), work))];
  const changes = membersByName(patch, work);
  const parts: Part[] = [];
  const changed = new Map<string, readonly [Value, Part]>();
  for (let member = firstChild(target, work); member !== undefined; member = nextSibling(member, work)) {
    const name = latin1Of(nameOf(member));
    const part = addPart(parts, member);
    if (changes.has(name)) changed.set(name, [member, part]);
  }
  for (const [name, change] of changes) {
    const found = changed.get(name);
    work.charge();
    if (kindOf(change) === "null") {
      if (found !== undefined) removeMember(parts, found[1]);
    } else if (found === undefined) addPart(parts, change, withoutNulls(change, work));
    else found[1].splices = merge(found[0], change, work);
  }
  return rebuilt(target, parts, work);
}

/** Deletes values within `container`. `targets` is a result of `outermost`, reversed, and is emptied. */
export function deleteWithin(container: Value, targets: Value[], work: Work): Splice[] {
  const isObject = kindOf(container) === "object";
  const parts: Part[] = [];
  const removed: Removal[] = [];
  for (let child = firstChild(container, work); child !== undefined; child = nextSibling(child, work)) {
    const targetStart = targets.at(-1)?.start ?? container.end;
    if (targetStart === child.start) {
      targets.pop();
      if (isObject) removed.push(removalOf(child, addPart(parts, child)));
      continue;
    }
    // Elements never move, so adjacent ones share a part.
    const part = !isObject && parts.at(-1)?.end === child.start - 1 ? parts.at(-1)! : addPart(parts, child);
    part.end = child.end;
    if (targetStart < child.end)
      for (const splice of deleteWithin(child, targets, work)) part.splices.push(splice);
  }
  // Each removal moves a member, so their order decides the order of the remaining members. Redis removes
  // names in ascending order, and then names that are numbers in descending order.
  removed.sort((a, b) => {
    work.charge();
    if (a.isNumber !== b.isNumber) return a.isNumber ? 1 : -1;
    return a.isNumber ? Number(b.name) - Number(a.name) : a.name < b.name ? -1 : 1;
  });
  for (const { part } of removed) removeMember(parts, part);
  return rebuilt(container, parts, work);
}

function removalOf(member: Value, part: Part): Removal {
  const name = latin1Of(nameOf(member)).slice(1, -1);
  return { name, isNumber: /^\d{1,19}$/.test(name), part };
}

/** The splices that turn a patch into the result of merging it into an empty object. */
function withoutNulls(patch: Value, work: Work): Splice[] {
  if (kindOf(patch) !== "object") return [];
  const parts: Part[] = [];
  for (let change = firstChild(patch, work); change !== undefined; change = nextSibling(change, work))
    if (kindOf(change) !== "null") addPart(parts, change, withoutNulls(change, work));
  return rebuilt(patch, parts, work);
}

/** The indexes of `matches`, sorted by offset. Repeated matches keep their order. */
function indexesByOffset(matches: readonly Value[], direction: 1 | -1, work: Work): number[] {
  // The callers keep a splice and a result for each match.
  work.hold(matches.length * 3 * HELD_ITEM_BYTES);
  return matches
    .map((_, index) => index)
    .sort((a, b) => {
      work.charge();
      return direction * (matches[a]!.start - matches[b]!.start);
    });
}
