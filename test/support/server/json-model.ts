/**
 * A simple model of JSON documents, and random edits for it. It shares no code with `src/data/json`: a
 * document is a tree of objects, and an edit changes that tree in place.
 */
import fc from "fast-check";

/** An integer is a `bigint`. The doubles are small multiples of a half, so that they are easy to print. */
export type Json = null | boolean | bigint | number | string | Json[] | Map<string, Json>;

/** The place of a value in the tree. */
interface Slot {
  readonly parent: Json[] | Map<string, Json>;
  readonly key: string | number;
  readonly ancestors: readonly Json[];
}

interface Step {
  readonly text: string;
  readonly select: (slot: Slot) => Slot[];
  /** Set if the step names one member or element. */
  readonly single?: string | number;
}

export interface RandomEdit {
  readonly name: keyof typeof EDITS;
  readonly steps: readonly Step[];
  readonly value: Json;
  readonly index: number;
  readonly stop: number;
}

export function print(value: Json): string {
  if (value instanceof Map)
    return `{${Array.from(value, ([name, member]) => `${print(name)}:${print(member)}`)}}`;
  if (Array.isArray(value)) return `[${value.map(print)}]`;
  if (typeof value === "number") return value.toFixed(1);
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

const read = ({ parent, key }: Slot): Json =>
  (parent instanceof Map ? parent.get(key as string) : parent[key as number]) as Json;

function write({ parent, key }: Slot, value: Json): void {
  if (parent instanceof Map) parent.set(key as string, structuredClone(value));
  else parent[key as number] = structuredClone(value);
}

function children(slot: Slot): Slot[] {
  const parent = read(slot);
  if (!(parent instanceof Map || Array.isArray(parent))) return [];
  return [...parent.keys()].map((key) => ({ parent, key, ancestors: [...slot.ancestors, parent] }));
}

const descendants = (slot: Slot): Slot[] => [slot, ...children(slot).flatMap(descendants)];

function outermost(slots: readonly Slot[]): Slot[] {
  const values = new Set(slots.map(read));
  return slots.filter(
    ({ parent, key, ancestors }, i) =>
      !ancestors.some((ancestor) => values.has(ancestor)) &&
      slots.findIndex((other) => other.parent === parent && other.key === key) === i,
  );
}

/** The last member moves into the gap. */
function removeMember(object: Map<string, Json>, name: string): void {
  const members = [...object];
  const at = members.findIndex(([other]) => other === name);
  if (at < 0) return;
  members[at] = members.at(-1)!;
  object.clear();
  for (const [key, member] of members.slice(0, -1)) object.set(key, member);
}

function merged(target: Json | undefined, patch: Json): Json {
  if (!(patch instanceof Map)) return patch;
  const object = target instanceof Map ? target : new Map<string, Json>();
  for (const [name, change] of patch) {
    if (change === null) removeMember(object, name);
    else object.set(name, merged(object.get(name), change));
  }
  return object;
}

const NAMES = ["a", "b", "c.d", 'e"\\', "é", "7", "10"];
/** Names come first. Numbers follow in descending order. */
const REMOVAL_ORDER = ["a", "b", "c.d", 'e"\\', "é", "10", "7"];
const name = fc.constantFrom(...NAMES);
const index = fc.integer({ min: -4, max: 4 });

export const randomJson: fc.Arbitrary<Json> = fc.letrec<{ value: Json }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3, depthSize: "large" },
    fc.constantFrom<Json>(null, null, true, false, 0n, 3n, 2n ** 60n, 1, -2.5, "", '],"\\', "é".repeat(40)),
    fc.array(tie("value"), { maxLength: 5 }),
    fc.array(fc.tuple(name, tie("value")), { maxLength: 7 }).map((members) => new Map(members)),
  ),
})).value;

const step: fc.Arbitrary<Step> = fc
  .tuple(
    fc.oneof(
      fc.constant<Step>({ text: "[*]", select: children }),
      fc.array(name, { minLength: 1, maxLength: 3 }).map(
        (names): Step => ({
          text: `[${names.map(print)}]`,
          select: (slot) => names.flatMap((each) => children(slot).filter(({ key }) => key === each)),
          ...(names.length === 1 && { single: names[0]! }),
        }),
      ),
      fc.array(index, { minLength: 1, maxLength: 3 }).map(
        (indexes): Step => ({
          text: `[${indexes}]`,
          select: (slot) => {
            const all = Array.isArray(read(slot)) ? children(slot) : [];
            return indexes.flatMap((each) => all.at(each < 0 ? Math.max(each, -all.length) : each) ?? []);
          },
          ...(indexes.length === 1 && { single: indexes[0]! }),
        }),
      ),
      fc.tuple(index, index).map(
        ([start, end]): Step => ({
          text: `[${start}:${end}]`,
          select: (slot) => (Array.isArray(read(slot)) ? children(slot).slice(start, end) : []),
        }),
      ),
      fc.constant<Step>({
        text: "[?(@.a || @ > 0)]",
        select: (slot) =>
          children(slot).filter((child) => {
            const value = read(child);
            return value instanceof Map ? value.has("a") : isNumber(value) && value > 0;
          }),
      }),
    ),
    fc.boolean(),
  )
  .map(([plain, descends]) =>
    descends ? { text: `..${plain.text}`, select: (slot) => descendants(slot).flatMap(plain.select) } : plain,
  );

const isNumber = (value: Json): value is bigint | number =>
  typeof value === "bigint" || typeof value === "number";
const bulk = (text: string): string => `$${Buffer.byteLength(text)}\r\n${text}`;
const NULL = "$-1";
const list = (items: readonly string[]): string => [`*${items.length}`, ...items].join("\r\n");

/** Edits the deepest slots first, and returns the results in the order of the slots. */
function each<Result>(slots: readonly Slot[], edit: (value: Json, slot: Slot) => Result): Result[] {
  const results: Result[] = [];
  for (const [i, slot] of [...slots.entries()].sort(
    ([, a], [, b]) => b.ancestors.length - a.ancestors.length,
  ))
    results[i] = edit(read(slot), slot);
  return results;
}

const eachArray = (slots: readonly Slot[], edit: (array: Json[]) => string): string =>
  list(each(slots, (value) => (Array.isArray(value) ? edit(value) : NULL)));

/** What JSON.SET and JSON.MERGE do if the path matches nothing. */
function add(root: Slot, { steps, value }: RandomEdit): string {
  if (steps.some(({ single }) => single === undefined)) throw new RangeError("Err wrong static path");
  const key = steps.at(-1)!.single!;
  if (typeof key === "number") throw new RangeError("ERR array index out of range");
  const parent = follow(root, steps.slice(0, -1)).map(read)[0];
  if (!(parent instanceof Map)) return NULL;
  parent.set(key, structuredClone(value));
  return "+OK";
}

const follow = (root: Slot, steps: readonly Step[]): Slot[] =>
  steps.reduce((slots, { select }) => slots.flatMap(select), [root]);

interface Operation {
  readonly words: (edit: RandomEdit) => string[];
  /** Returns the reply, or throws a `RangeError` with the error reply. */
  readonly apply: (slots: Slot[], edit: RandomEdit, root: Slot) => string;
}

const EDITS = {
  GET: { words: () => [], apply: (slots) => bulk(print(slots.map(read))) },
  SET: {
    words: ({ value }) => [print(value)],
    apply: (slots, edit, root) => {
      for (const slot of outermost(slots)) write(slot, edit.value);
      return slots.length > 0 ? "+OK" : add(root, edit);
    },
  },
  MERGE: {
    words: ({ value }) => [print(value)],
    apply: (slots, edit, root) => {
      each(slots, (value, slot) => write(slot, merged(value, edit.value)));
      return slots.length > 0 ? "+OK" : add(root, edit);
    },
  },
  DEL: {
    words: () => [],
    apply: (slots) => {
      const rank = ({ key }: Slot): number => (typeof key === "number" ? -key : REMOVAL_ORDER.indexOf(key));
      const removed = outermost(slots).sort((a, b) => rank(a) - rank(b));
      for (const { parent, key } of removed) {
        if (parent instanceof Map) removeMember(parent, key as string);
        else parent.splice(key as number, 1);
      }
      return `:${removed.length}`;
    },
  },
  CLEAR: {
    words: () => [],
    apply: (slots) => {
      const cleared = outermost(slots).filter((slot) =>
        isNumber(read(slot)) ? Number(read(slot)) !== 0 : children(slot).length > 0,
      );
      each(cleared, (value, slot) =>
        write(slot, isNumber(value) ? 0n : Array.isArray(value) ? [] : new Map()),
      );
      return `:${cleared.length}`;
    },
  },
  NUMINCRBY: {
    words: ({ index }) => [String(index)],
    apply: (slots, { index }) => {
      const sums = each(slots, (value, slot) => {
        if (!isNumber(value)) return null;
        write(slot, typeof value === "bigint" ? value + BigInt(index) : value + index);
        return read(slot);
      });
      return bulk(print(sums));
    },
  },
  TOGGLE: {
    words: () => [],
    apply: (slots) =>
      list(
        each(slots, (value, slot) => {
          if (typeof value !== "boolean") return NULL;
          write(slot, !value);
          return value ? ":0" : ":1";
        }),
      ),
  },
  STRAPPEND: {
    words: () => [print('"é')],
    apply: (slots) =>
      list(
        each(slots, (value, slot) => {
          if (typeof value !== "string") return NULL;
          write(slot, `${value}"é`);
          return `:${Buffer.byteLength(value) + 3}`;
        }),
      ),
  },
  ARRAPPEND: {
    words: ({ value }) => [print(value), "null"],
    apply: (slots, { value }) => eachArray(slots, (array) => `:${array.push(structuredClone(value), null)}`),
  },
  ARRINSERT: {
    words: ({ index, value }) => [String(index), print(value)],
    apply: (slots, { index, value }) =>
      eachArray(slots, (array) => {
        if (Math.abs(index) > array.length) throw new RangeError("ERR index out of bounds");
        array.splice(index, 0, structuredClone(value));
        return `:${array.length}`;
      }),
  },
  ARRPOP: {
    words: ({ index }) => [String(index)],
    apply: (slots, { index }) =>
      eachArray(slots, (array) =>
        array.length === 0 ? NULL : bulk(print(array.splice(Math.min(index, array.length - 1), 1)[0]!)),
      ),
  },
  ARRTRIM: {
    words: ({ index, stop }) => [String(index), String(stop)],
    apply: (slots, { index, stop }) =>
      eachArray(slots, (array) => {
        const kept = array.slice(index, (stop < 0 ? Math.max(0, array.length + stop) : stop) + 1);
        array.splice(0, array.length, ...kept);
        return `:${array.length}`;
      }),
  },
} as const satisfies Record<string, Operation>;

export const randomEdit: fc.Arbitrary<RandomEdit> = fc.record({
  name: fc.constantFrom(...(Object.keys(EDITS) as (keyof typeof EDITS)[])),
  steps: fc.oneof(fc.tuple(step), fc.array(step, { maxLength: 2 })),
  value: randomJson,
  index,
  stop: index,
});

export function commandOf(edit: RandomEdit, key: string): string[] {
  return [
    `JSON.${edit.name}`,
    key,
    `$${edit.steps.map(({ text }) => text).join("")}`,
    ...EDITS[edit.name].words(edit),
  ];
}

/** Returns the reply, and the document after the edit, which is `undefined` if the key is deleted. */
export function applyEdit(document: Json, edit: RandomEdit): [reply: string, after: Json | undefined] {
  const holder = [structuredClone(document)];
  const root: Slot = { parent: holder, key: 0, ancestors: [] };
  try {
    const reply = EDITS[edit.name].apply(follow(root, edit.steps), edit, root);
    const isEmptied = edit.name === "DEL" && reply !== ":0" && children(root).length === 0;
    return [reply, isEmptied ? undefined : holder[0]];
  } catch (error) {
    if (error instanceof RangeError) return [`-${error.message}`, document];
    throw error;
  }
}
