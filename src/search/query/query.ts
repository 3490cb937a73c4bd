/**
 * A query is a tree of conditions. `parser.ts` builds it, `matcher.ts` finds the rows of a segment that match
 * it, and `scorer.ts` ranks them. For example, `@title:roses -@year:[2000 inf]` becomes:
 *
 *     and
 *       or
 *         terms   the word "roses" in title
 *         terms   the words with the stem "rose" in title
 *         terms   the word "rose" in title
 *       not
 *         range   year from 2000 on
 */
import type { Coordinates } from "../../data/geo/geohash.ts";
import type { Field } from "../definition.ts";
import type { Distance } from "../vector/neighbors.ts";

export type Query =
  | { readonly kind: "all" | "none" }
  | And
  | { readonly kind: "or"; readonly children: readonly Query[] }
  /** An optional part matches every document, but raises the score of some. */
  | { readonly kind: "not" | "optional"; readonly child: Query }
  | { readonly kind: "weighted"; readonly child: Query; readonly weight: number }
  | Terms
  /** Both bounds are included. */
  | { readonly kind: "range"; readonly field: Field; readonly low: number; readonly high: number }
  | { readonly kind: "radius"; readonly field: Field; readonly center: Coordinates; readonly meters: number }
  | { readonly kind: "near"; readonly distance: Distance }
  | { readonly kind: "missing"; readonly field: Field }
  | { readonly kind: "keys"; readonly keys: readonly Uint8Array[] };

export interface And extends Nearness {
  readonly kind: "and";
  readonly children: readonly Query[];
}

/** Conditions on the positions of the words that the children of an `And` match. */
export interface Nearness {
  /** How many other words may stand between them. */
  readonly slop?: number | undefined;
  readonly isOrdered?: boolean | undefined;
}

/** Any term that matches any of the patterns, in any of the fields. */
export interface Terms {
  readonly kind: "terms";
  readonly fields: readonly Field[];
  readonly patterns: readonly Pattern[];
}

export type Pattern =
  | { readonly kind: "exact" | "stem"; readonly bytes: Uint8Array }
  /**
   * A term must have `prefix` and `suffix`, which is cheap to check, and must match `glob` if that is set.
   */
  | {
      readonly kind: "wildcard";
      readonly prefix: Uint8Array;
      readonly suffix: Uint8Array;
      readonly glob: Uint8Array | undefined;
      /** If set, `glob` has one byte for each of these characters. */
      readonly alphabet?: readonly string[];
    }
  | { readonly kind: "fuzzy"; readonly text: string; readonly distance: number };

export const ALL: Query = { kind: "all" };
export const NONE: Query = { kind: "none" };

/** Whether the query has words that count for scores and positions. Tags and negated words do not. */
export function hasWords(query: Query): boolean {
  switch (query.kind) {
    case "and":
    case "or":
      return query.children.some(hasWords);
    case "optional":
    case "weighted":
      return hasWords(query.child);
    default:
      return query.kind === "terms" && query.fields[0]?.type === "TEXT";
  }
}
