/** Parses `=>[KNN ...]` and `@field:[VECTOR_RANGE ...]`. */
import { bytesOfName } from "../../lib/bytes.ts";
import type { Definition, Field } from "../definition.ts";
import { SearchError, shown } from "../errors.ts";
import { RESULTS_MAX } from "../hits.ts";
import type { Distance } from "../vector/neighbors.ts";
import { blobBytesOf, vectorOf } from "../vector/space.ts";
import { numberOf } from "../words.ts";
import type { Query } from "./query.ts";
import { type Scanner, withoutEscapes } from "./scanner.ts";
import { WORD } from "./tokens.ts";

/** Each clause scans all vectors of its field. */
export const VECTOR_CLAUSES_MAX = 16;

const VALUE = /[^\t-\r ;\]}]+/y;
/** The attributes that only tune an approximate search. */
const TUNING =
  /^(ef_runtime|epsilon|hybrid_policy|batch_size|shard_k_ratio|search_window_size|use_search_history|search_buffer_capacity)$/;

export interface Nearest {
  readonly distance: Distance;
  readonly count: number;
}

export class VectorClauses {
  /** The distances that the query has given names, for replies and for SORTBY. */
  readonly distances = new Map<string, Distance>();
  count = 0;
  readonly #scanner: Scanner;
  readonly #definition: Definition;

  constructor(scanner: Scanner, definition: Definition) {
    this.#scanner = scanner;
    this.#definition = definition;
  }

  /** Parses what follows `=>[`. */
  parseNearest(find: (name: string, at: number) => Field | undefined): Nearest {
    const scanner = this.#scanner;
    scanner.expect(/knn\b/iy, "KNN");
    const count = this.#number("the number of neighbors");
    if (!Number.isInteger(count) || count > RESULTS_MAX)
      throw new SearchError(
        `Invalid KNN: the number of neighbors must be a whole number up to ${RESULTS_MAX}`,
      );
    scanner.expect(/@/y, "a field");
    const at = scanner.at - 1;
    const name = withoutEscapes(scanner.expect(WORD, "a field")[0]);
    const distance = this.#distance(find(name, at), Number.POSITIVE_INFINITY);
    let alias: string | undefined;
    while (!scanner.token(/\]/y)) {
      const attribute = scanner.expect(/\w+/y, "AS or ]")[0].toLowerCase();
      alias = this.#attribute(attribute === "as" ? "yield_distance_as" : attribute) ?? alias;
    }
    this.#name(this.#attributes() ?? alias ?? `__${name}_score`, distance);
    return { distance, count };
  }

  /** Parses what follows `[VECTOR_RANGE`. */
  parseRange(field: Field | undefined): Query {
    const distance = this.#distance(field, this.#number("a radius"));
    this.#scanner.expect(/\]/y, "]");
    const alias = this.#attributes();
    if (alias !== undefined) this.#name(alias, distance);
    return { kind: "near", distance };
  }

  #number(expected: string): number {
    const text = this.#scanner.value(VALUE, expected);
    const number = numberOf(text) ?? -1;
    if (number < 0) throw new SearchError(`Syntax error: \`${shown(text)}\` is invalid as ${expected}`);
    return number;
  }

  #distance(field: Field | undefined, radius: number): Distance {
    if (field?.space === undefined) return this.#scanner.fail("a VECTOR field before this");
    if (++this.count > VECTOR_CLAUSES_MAX)
      throw new SearchError(`ERR a query may have at most ${VECTOR_CLAUSES_MAX} vectors`);
    const blob = this.#scanner.parameter(true) ?? this.#scanner.fail("a parameter with the vector");
    return distanceOf(field, blob, radius);
  }

  /** Parses `=>{$name: value; ...}` if that follows. Returns the name that it gives the distance. */
  #attributes(): string | undefined {
    const scanner = this.#scanner;
    let alias: string | undefined;
    if (scanner.token(/=>\s*\{/y))
      while (!scanner.token(/\}/y)) {
        alias =
          this.#attribute(scanner.expect(/\$(\w+)\s*:/y, "an attribute, or }")[1]!.toLowerCase()) ?? alias;
        scanner.token(/;/y);
      }
    return alias;
  }

  #attribute(name: string): string | undefined {
    const value = this.#scanner.value(VALUE, "a value");
    if (name === "yield_distance_as") return value;
    // Only words have scores, so the weight of a vector changes nothing.
    if (TUNING.test(name) || name === "weight") return undefined;
    throw new SearchError(`Invalid attribute ${shown(name)}`);
  }

  #name(name: string, distance: Distance): void {
    if (this.distances.has(name) || this.#definition.fieldsByName.has(name))
      throw new SearchError(`Property \`${shown(name)}\` already exists in schema`);
    this.distances.set(name, distance);
  }
}

/** The distance from the vector of a query. `field` must be a vector field. Throws `SearchError`. */
export function distanceOf(field: Field, blob: string, radius: number): Distance {
  const expected = blobBytesOf(field.space!);
  if (blob.length !== expected)
    throw new SearchError(
      `Error parsing vector similarity query: query vector blob size (${blob.length}) does not match index's expected size (${expected}).`,
    );
  return { field, vector: vectorOf(bytesOfName(blob), field.space!).slice(), radius };
}
