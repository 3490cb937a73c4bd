/** The tokens of queries, as sticky patterns. */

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

export const FIELD_NAMES = new RegExp(String.raw`@(${NAME}(?:${SPACES}\|${SPACES}@?${NAME})*)`, "y");
/** A negative number is a word, and no negation. */
export const NEGATIVE = new RegExp(String.raw`-(?:${DECIMAL}|\d+|inf)${WORD_END}`, "iy");
/** A word that no operator follows. A run of these is one operand in dialect 1. */
export const PLAIN_WORD = new RegExp(
  String.raw`(?!w["']|ismissing\s*\(|${DECIMAL}\*)(?:${DECIMAL}|(?:${LETTER})+)${WORD_END}`,
  "iy",
);
/** The word between the marks of a fuzzy match, a prefix or a suffix. */
export const MARKED_WORD = new RegExp(String.raw`-?${DECIMAL}|-\d+|(?:${LETTER})+`, "y");

const STARRABLE = String.raw`(?:${QUOTED}|${SINGLY_QUOTED}|(-?${DECIMAL}|-\d+(?![\w\x80-\xff\\])))`;
/**
 * A quoted text or a number with a star before or after it. The last five groups are the first star, the
 * three forms of the text, and the second star.
 */
export const STARRED = new RegExp(String.raw`(?=\*|${STARRABLE}\*)(\*?)${STARRABLE}(\*?)`, "y");
export const WILDCARD = new RegExp(`w(?:${SINGLY_QUOTED}|${QUOTED})`, "y");
/** A number in a range or a comparison. */
export const BOUND = /[^\t-\r ,\])|@=]+/y;
