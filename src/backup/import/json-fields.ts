import { shorten } from "../../lib/printable-text.ts";
import { Refusal } from "../items.ts";
import { plainName } from "./csv.ts";
import { fieldOf, membersOf } from "./json-text.ts";
import { DEPTHS, exactValue, isExact, unexpected } from "./json-values.ts";

/** The fields of one JSON record, by their `plainName`. The constructor and the methods throw `Refusal`. */
export class JsonFields {
  readonly names: readonly string[];
  readonly #json: string;
  readonly #record: Readonly<Record<string, unknown>>;
  readonly #plainNames: readonly string[];

  /** `plain`: the names that are expected, and their plain forms. */
  constructor(json: string, plain: ReadonlyMap<string, string>) {
    this.#json = json;
    try {
      this.#record = JSON.parse(json);
    } catch (error) {
      throw new Refusal(shorten((error as Error).message));
    }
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
    if (isExact(this.#record[written], depth, type === "zset")) return this.#record[written];
    const fields = membersOf(this.#json).map(fieldOf);
    return exactValue(fields.findLast(([other]) => other === written)![1], depth);
  }

  #nameOf(name: string): string {
    const at = this.#plainNames.indexOf(name);
    if (this.#plainNames.includes(name, at + 1)) throw new Refusal(`two fields have the name "${name}"`);
    return this.names[at]!;
  }
}
