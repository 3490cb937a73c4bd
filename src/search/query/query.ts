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

/** The words and tags of a query that are not negated. */
export function termsIn(query: Query): readonly Terms[] {
  return query.kind === "terms" ? [query] : positivePartsOf(query).flatMap(termsIn);
}

/** Whether `test` holds for any of `termsIn`. */
export function hasTerms(query: Query, test: (terms: Terms) => boolean): boolean {
  return query.kind === "terms" ? test(query) : positivePartsOf(query).some((part) => hasTerms(part, test));
}

/** Only words have positions. */
export function isWord({ fields }: Terms): boolean {
  return fields[0]?.type === "TEXT";
}

export function wordsIn(query: Query): readonly Terms[] {
  return termsIn(query).filter(isWord);
}

/** Whether a tag has a weight or is optional. Neither would change anything unless tags count for scores. */
export function boostsTags(query: Query): boolean {
  return query.kind === "optional" || query.kind === "weighted"
    ? hasTerms(query, ({ fields }) => fields[0]?.type === "TAG")
    : positivePartsOf(query).some(boostsTags);
}

function positivePartsOf(query: Query): readonly Query[] {
  if (query.kind === "and" || query.kind === "or") return query.children;
  return query.kind === "optional" || query.kind === "weighted" ? [query.child] : [];
}
