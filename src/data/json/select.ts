/**
 * Evaluates paths. Each segment turns a list of values into the next list. The work meter is charged for all
 * skipped text, and holds the memory of the lists, because a short path can select a value very many times.
 */
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import { isEqual, orderOf } from "./compare.ts";
import type { Condition, Operand, Operator, Path, Segment } from "./path.ts";
import { Patterns } from "./patterns.ts";
import {
  countChildren,
  elementAt,
  firstChild,
  isContainer,
  kindOf,
  memberNamed,
  nextSibling,
  type Value,
} from "./text.ts";

/** The memory of a `Value`, and of its place in a list that grows by copying. */
const MATCH_BYTES = 2 * HELD_ITEM_BYTES;

/**
 * The values that a path matches, in the order of Redis. A value may occur several times. Their memory does
 * not stay held, so a caller must drop them before its next path, or hold them itself.
 */
export function select({ segments }: Pick<Path, "segments">, root: Value, work: Work): Value[] {
  return segments.length === 0 ? [root] : new Selection(root, work).run(segments);
}

class Selection {
  readonly #root: Value;
  readonly #work: Work;
  /** The values of the operands that begin with `$`, which are the same for every candidate of a filter. */
  #constants: Map<Operand, readonly Value[]> | undefined;
  #patterns: Patterns | undefined;

  constructor(root: Value, work: Work) {
    this.#root = root;
    this.#work = work;
  }

  run(segments: readonly Segment[]): Value[] {
    const matches = this.#follow(segments, this.#root);
    for (const values of [matches, ...(this.#constants?.values() ?? [])]) this.#release(values);
    return matches;
  }

  /** The memory of the result stays held. */
  #follow(segments: readonly Segment[], start: Value): Value[] {
    let values: Value[] = [];
    this.#add(values, start);
    for (let i = 0; i < segments.length && values.length > 0; i++) {
      const found: Value[] = [];
      for (const value of values) if (isContainer(value)) this.#apply(segments[i]!, value, found);
      this.#release(values);
      values = found;
    }
    return values;
  }

  #apply(segment: Segment, parent: Value, found: Value[]): void {
    const work = this.#work;
    switch (segment.kind) {
      case "names":
        for (const name of segment.names) this.#add(found, memberNamed(parent, name, work));
        return;
      case "indexes":
        if (kindOf(parent) === "array") this.#addIndexes(segment.indexes, parent, found);
        return;
      case "slice":
        if (kindOf(parent) === "array") this.#addSlice(segment, parent, found);
        return;
      case "descendants":
        this.#add(found, parent);
        for (let child = firstChild(parent, work); child !== undefined; child = nextSibling(child, work))
          if (isContainer(child)) this.#apply(segment, child, found);
        return;
      case "children":
      case "filter":
        for (let child = firstChild(parent, work); child !== undefined; child = nextSibling(child, work))
          if (segment.kind === "children" || this.#holds(segment.condition, child)) this.#add(found, child);
    }
  }

  #addIndexes(indexes: readonly number[], array: Value, found: Value[]): void {
    const work = this.#work;
    const positions = this.#positionsOf(indexes, array);
    if (positions.length === 1) {
      this.#add(found, elementAt(array, positions[0]!, work));
      return;
    }
    const missing = new Set(positions);
    const elements = new Map<number, Value>();
    let child = firstChild(array, work);
    for (let i = 0; child !== undefined; child = nextSibling(child, work), i++) {
      if (missing.delete(i)) elements.set(i, child);
      if (missing.size === 0) break;
    }
    for (const position of positions) this.#add(found, elements.get(position));
  }

  #addSlice({ start, end, step }: Segment & { kind: "slice" }, array: Value, found: Value[]): void {
    const work = this.#work;
    const [from, to] = this.#positionsOf([start, end], array) as [number, number];
    let child = firstChild(array, work);
    for (let i = 0; child !== undefined && i < to; child = nextSibling(child, work), i++)
      if (i >= from && (i - from) % step === 0) this.#add(found, child);
  }

  /** As in Redis, a negative index before the first element means the first element. */
  #positionsOf(indexes: readonly number[], array: Value): readonly number[] {
    if (indexes.every((index) => index >= 0)) return indexes;
    const length = countChildren(array, this.#work);
    return indexes.map((index) => (index < 0 ? Math.max(0, length + index) : index));
  }

  #holds(condition: Condition, current: Value): boolean {
    switch (condition.kind) {
      case "or":
        return condition.conditions.some((part) => this.#holds(part, current));
      case "and":
        return condition.conditions.every((part) => this.#holds(part, current));
      case "exists":
        return this.#someValue(condition.operand, current, () => true);
      case "compare": {
        const { left, operator, right } = condition;
        const hasPair = this.#someValue(left, current, (a) =>
          this.#someValue(right, current, (b) => this.#compare(a, operator, b)),
        );
        // `!=` is the negation of `==`, so it also holds if an operand matches nothing.
        return hasPair !== (operator === "!=");
      }
    }
  }

  #someValue(operand: Operand, current: Value, test: (value: Value) => boolean): boolean {
    this.#work.chargeBytes();
    if (operand.kind === "literal") return test(operand.value);
    if (operand.kind === "$") {
      this.#constants ??= new Map();
      if (!this.#constants.has(operand))
        this.#constants.set(operand, this.#follow(operand.segments, this.#root));
      return this.#constants.get(operand)!.some(test);
    }
    const values = this.#follow(operand.segments, current);
    const result = values.some(test);
    this.#release(values);
    return result;
  }

  #compare(a: Value, operator: Operator, b: Value): boolean {
    const work = this.#work;
    work.chargeBytes();
    switch (operator) {
      case "==":
      case "!=":
        return isEqual(a, b, "byValue", work);
      case "<":
        return orderOf(a, b, work) < 0;
      case "<=":
        return orderOf(a, b, work) <= 0;
      case ">":
        return orderOf(a, b, work) > 0;
      case ">=":
        return orderOf(a, b, work) >= 0;
      case "=~":
        this.#patterns ??= new Patterns(work);
        return kindOf(a) === "string" && kindOf(b) === "string" && this.#patterns.matches(a, b);
    }
  }

  #add(values: Value[], value: Value | undefined): void {
    this.#work.chargeBytes();
    if (value === undefined) return;
    this.#work.hold(MATCH_BYTES);
    values.push(value);
  }

  #release(values: readonly Value[]): void {
    this.#work.hold(-values.length * MATCH_BYTES);
  }
}
