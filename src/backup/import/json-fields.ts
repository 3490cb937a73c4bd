import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import { plainName } from "./csv.ts";
import { longValuesOf, refuseOversized } from "./json-size.ts";
import { fieldOf, membersOf } from "./json-text.ts";
import { DEPTHS, exactValue, isExact, unexpected } from "./json-values.ts";

/** The fields of one JSON record, by their `plainName`. The constructor and the methods throw `Refusal`. */
export class JsonFields {
  readonly names: readonly string[];
  /** Has an empty array in the place of each long value. */
  readonly #json: string;
  /** The texts of the long values, by the names of their fields. They are parsed only if they are used and not oversized. */
  #long: Map<string, string> | undefined;
  readonly #record: Readonly<Record<string, unknown>>;
  readonly #plainNames: readonly string[];

  /** `plain`: the names that are expected, and their plain forms. */
  constructor(json: string, plain: ReadonlyMap<string, string>) {
    if (json.length > VALUE_BYTES_MAX && !json.startsWith("{"))
      throw new Refusal(`expected an object, but found ${shorten(json, 40)}`);
    this.#json = json.length > VALUE_BYTES_MAX ? this.#withoutLongValues(json) : json;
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

  /** The `exactValue` of a field that holds a value of this Redis type. */
  exact(name: string, type: string): unknown {
    if (!this.has(name)) return undefined;
    const written = this.#nameOf(name);
    const depth = DEPTHS[type]!;
    const long = this.#long?.get(written);
    if (long !== undefined) refuseOversized(long, depth);
    const parsed = long === undefined ? this.#record[written] : parse(long);
    if (isExact(parsed, depth, type)) return parsed;
    const json =
      long ??
      membersOf(this.#json)
        .map(fieldOf)
        .findLast(([other]) => other === written)![1];
    return exactValue(json, depth);
  }

  #withoutLongValues(json: string): string {
    this.#long = new Map();
    let kept = "";
    let from = 0;
    for (const { label, json: text, at } of longValuesOf(json)) {
      const [name] = Object.keys(parse(`{${label}0}`) as object);
      // The consumer groups of a stream may have any size.
      if (plainName(name!) === "stream") continue;
      this.#long.set(name!, text);
      kept += `${json.slice(from, at)}[]`;
      from = at + text.length;
    }
    return kept + json.slice(from);
  }

  #nameOf(name: string): string {
    const at = this.#plainNames.indexOf(name);
    if (this.#plainNames.includes(name, at + 1)) throw new Refusal(`two fields have the name "${name}"`);
    return this.names[at]!;
  }
}

function parse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    throw new Refusal(shorten((error as Error).message));
  }
}
