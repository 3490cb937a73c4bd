/** The tokens of queries that depend on the grammar (`../grammar.ts`). */
import type { Grammar } from "../grammar.ts";

/** A character of a word. Any other character needs a backslash. */
const LETTER = String.raw`[\w\x80-\xff]|\\[\s\S]`;
/** Holds where neither a word nor a star follows. */
const WORD_END = String.raw`(?![\w\x80-\xff\\*])`;
/** A dot needs no backslash, because LangChain sends names such as `@metadata.author` without one. */
const NAME = String.raw`(?:[\w.\x80-\xff]|\\[\s\S])+`;
const SPACES = String.raw`[\t-\r ]*`;
/** As in Redis, `3.14` is one word. `1.2.3` has three, because Redis would find nothing at all. */
const DECIMAL = String.raw`(?<!\d\.)\d+\.\d+(?!\d|\.\d)`;
/** Each has the content as its only group. */
export const QUOTED = String.raw`"([^"\\]*(?:\\[\s\S][^"\\]*)*)"`;
export const SINGLY_QUOTED = String.raw`'([^'\\]*(?:\\[\s\S][^'\\]*)*)'`;

export const WORD = new RegExp(`(?:${LETTER})+`, "y");

export interface Tokens {
  readonly fieldNames: RegExp;
  /** A negative number is a word, and no negation. */
  readonly negative: RegExp;
  /** A word that no operator follows. A run of these is one operand in dialect 1. */
  readonly plainWord: RegExp;
  /** The word between the marks of a fuzzy match, a prefix or a suffix. */
  readonly markedWord: RegExp;
  /**
   * A quoted text or a number with a star before or after it. The last five groups are the first star, the
   * three forms of the text, and the second star.
   */
  readonly starred: RegExp | undefined;
  readonly wildcard: RegExp;
  /** A number in a range or a comparison. */
  readonly bound: RegExp;
}

const STARRABLE = String.raw`(?:${QUOTED}|${SINGLY_QUOTED}|(-?${DECIMAL}|-\d+(?![\w\x80-\xff\\])))`;

export const TOKENS: Readonly<Record<Grammar, Tokens>> = {
  1: {
    fieldNames: new RegExp(String.raw`@(${NAME}(?:\|@?${NAME})*)`, "y"),
    negative: new RegExp(String.raw`-\d+${WORD_END}`, "y"),
    plainWord: new RegExp(String.raw`(?!w'|ismissing\s*\()(?:${LETTER})+${WORD_END}`, "iy"),
    markedWord: WORD,
    starred: undefined,
    wildcard: new RegExp(`w${SINGLY_QUOTED}`, "y"),
    bound: /[^\t-\r ,\])]+/y,
  },
  2: {
    fieldNames: new RegExp(String.raw`@(${NAME}(?:${SPACES}\|${SPACES}@?${NAME})*)`, "y"),
    negative: new RegExp(String.raw`-(?:${DECIMAL}|\d+|inf)${WORD_END}`, "iy"),
    plainWord: new RegExp(
      String.raw`(?!w["']|ismissing\s*\(|${DECIMAL}\*)(?:${DECIMAL}|(?:${LETTER})+)${WORD_END}`,
      "iy",
    ),
    markedWord: new RegExp(String.raw`-?${DECIMAL}|-\d+|(?:${LETTER})+`, "y"),
    starred: new RegExp(String.raw`(?=\*|${STARRABLE}\*)(\*?)${STARRABLE}(\*?)`, "y"),
    wildcard: new RegExp(`w(?:${SINGLY_QUOTED}|${QUOTED})`, "y"),
    bound: /[^\t-\r ,\])|@=]+/y,
  },
};
