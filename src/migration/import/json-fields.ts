import type { KeyType } from "../../../protocol/key-types.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import { plainName } from "./csv.ts";
import { isLong, refuseOversized } from "./json-size.ts";
import { fieldOf, membersOf, slicesOf, spansOf } from "./json-text.ts";
import { depthOf, exactValue, isExact, unexpected } from "./json-values.ts";

/** The name of a field, and its colon. */
const LABEL = /^\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:/;
const UNEXPECTED_FIELDS_MAX = 100;

/**
 * The fields of one JSON record, by their `plainName`. The constructor and the methods throw `Refusal`. A
 * long record may have millions of fields, so only the expected ones and the first others are kept.
 */
export class JsonFields {
  readonly names: readonly string[];
  /**
   * In a long record, has an empty array in the place of each long value and of each unexpected array or
   * object.
   */
  readonly #json: string;
  /**
   * The texts of the long values, by the names of their fields. They are parsed only if they are used and not
   * oversized.
   */
  #long: Map<string, string> | undefined;
  readonly #record: Readonly<Record<string, unknown>>;
  readonly #plainNames: readonly string[];

  /** `plain`: the names that are expected, and their plain forms. */
  constructor(json: string, plain: ReadonlyMap<string, string>) {
    if (json === "{") throw new Refusal("each record must be on one line; jq -c . converts the file");
    if (json.length > VALUE_BYTES_MAX && !json.startsWith("{"))
      throw new Refusal(`expected an object, but found ${shorten(json, 40)}`);
    this.#json = json.length > VALUE_BYTES_MAX ? this.#shortened(json, plain) : json;
    this.#record = parse(this.#json) as Record<string, unknown>;
    if (!json.startsWith("{")) unexpected("an object", this.#record);
    this.names = Object.keys(this.#record);
    this.#plainNames = this.names.map((name) => plain.get(name) ?? plainName(name));
  }

  has(name: string): boolean {
    return this.#plainNames.includes(name);
  }

  /** `undefined` also stands for null. */
  get(name: string): unknown {
    return this.has(name) ? (this.#record[this.#nameOf(name)] ?? undefined) : undefined;
  }

  /** The field as a cell of CSV would have it. It is empty if the field is missing or null. */
  cell(name: string): string {
    const value = this.get(name) ?? "";
    return typeof value === "string" ? value : JSON.stringify(value);
  }

  isLong(name: string): boolean {
    return this.#longText(name) !== undefined;
  }

  /** The `exactValue` of a field that holds a value of this Redis type. */
  exact(name: string, type: KeyType): unknown {
    if (!this.has(name)) return undefined;
    const long = this.#longText(name);
    if (long !== undefined) return exactValue(checkedValue(long), 0);
    const parsed = this.#record[this.#nameOf(name)];
    return isExact(parsed, depthOf(type), type) ? parsed : exactValue(this.text(name), depthOf(type));
  }

  /** The value of a field that exists, as it is written. A long one may be invalid. */
  text(name: string): string {
    const written = this.#nameOf(name);
    const isWanted = ([other]: readonly string[]): boolean => other === written;
    return this.#longText(name) ?? membersOf(this.#json).map(fieldOf).findLast(isWanted)![1];
  }

  /**
   * Like `exact` for a collection. A long one comes in several parts, because its elements need far more
   * memory than its text.
   */
  *exactParts(name: string, type: KeyType): Generator<unknown, void> {
    const long = this.#longText(name);
    if (long === undefined) return yield this.exact(name, type);
    const depth = depthOf(type);
    refuseOversized(long, depth);
    for (const slice of slicesOf(long)) {
      const parsed = parse(slice);
      yield isExact(parsed, depth, type) ? parsed : exactValue(slice, depth);
    }
  }

  #longText(name: string): string | undefined {
    return this.#long !== undefined && this.has(name) ? this.#long.get(this.#nameOf(name)) : undefined;
  }

  #shortened(json: string, plain: ReadonlyMap<string, string>): string {
    this.#long = new Map();
    const kept = new Map<string, string>();
    let last = 0;
    for (const [from, end] of spansOf(json)) {
      last = end;
      const [name, text] = checkedFieldOf(json.slice(from, end));
      if (!isLong(text)) parse(text);
      const expected = plain.get(plainName(name));
      if (expected === undefined && kept.size >= UNEXPECTED_FIELDS_MAX) continue;
      // The consumer groups of a stream may have any size.
      if (isLong(text) && expected !== "stream") this.#long.set(name, text);
      else this.#long.delete(name);
      const isLeftOut = this.#long.has(name) || (expected === undefined && "[{".includes(text[0]!));
      kept.set(name, `${JSON.stringify(name)}:${isLeftOut ? "[]" : text}`);
    }
    if (json.slice(last) !== "}") throw new Refusal("the record does not end with its closing brace");
    return `{${[...kept.values()].join()}}`;
  }

  #nameOf(name: string): string {
    const at = this.#plainNames.indexOf(name);
    if (this.#plainNames.includes(name, at + 1)) throw new Refusal(`two fields have the name "${name}"`);
    return this.names[at]!;
  }
}

/** Like `fieldOf`, for a member that may be invalid. The value is not checked. Throws `Refusal`. */
export function checkedFieldOf(member: string): [name: string, json: string] {
  const label = LABEL.exec(member);
  if (label === null)
    throw new Refusal(`expected a field, but found ${shorten(member.trim(), 40) || "nothing"}`);
  return [parse(label[1]!) as string, member.slice(label[0].length).trim()];
}

/**
 * The text of a field that is stored as one string. `JsonFields` does not check a long value, so this does.
 * Throws `Refusal`.
 */
export function checkedValue(json: string): string {
  if (!isLong(json)) return json;
  refuseOversized(json, 0);
  parse(json);
  return json;
}

/** The second argument of `JsonFields`. */
export function expectedNames(names: readonly string[]): ReadonlyMap<string, string> {
  return new Map(names.flatMap((name) => [name, plainName(name)].map((form) => [form, plainName(name)])));
}

function parse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    throw new Refusal(shorten((error as Error).message));
  }
}
