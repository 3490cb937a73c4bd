/** Builds the patterns of a query, and finds the terms of a segment that match them. */
import { isAscii } from "node:buffer";
import { distance } from "fastest-levenshtein";
import { bytesOfName, fromUtf8 } from "../../lib/bytes.ts";
import { escapeGlob, globMatches } from "../../lib/glob.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError } from "../errors.ts";
import type { TermColumn } from "../segment/term-column.ts";
import type { Pattern } from "./query.ts";
import { withoutEscapes } from "./scanner.ts";

/** The longest prefix, suffix, wildcard or fuzzy word. */
export const PATTERN_BYTES_MAX = 1024;
/** As in Redis, a shorter prefix or suffix matches nothing. */
const AFFIX_BYTES_MIN = 2;
const TERMS_PER_STEP = 2048;
const TERM_US = 0.005;
/** ς or σ in UTF-8. */
const SIGMA = /\xcf[\x82\x83]/;
const NO_BYTES = new Uint8Array(0);

export function exact(text: string): Pattern {
  return { kind: "exact", bytes: bytesOfName(text) };
}

/** `text*`, `*text` or `*text*`. See `wildcard` for `joinsSigmas`. */
export function affix(
  text: string,
  hasStarBefore: boolean,
  hasStarAfter: boolean,
  joinsSigmas: boolean,
): readonly Pattern[] {
  if (checked(text).length < AFFIX_BYTES_MIN) return [];
  if (joinsSigmas && SIGMA.test(text)) {
    const literal = text.replace(/[*?\\]/g, "\\$&");
    return [wildcard(`${hasStarBefore ? "*" : ""}${literal}${hasStarAfter ? "*" : ""}`, true)];
  }
  const bytes = bytesOfName(text);
  const isInfix = hasStarBefore && hasStarAfter;
  const glob = isInfix ? Uint8Array.of(0x2a, ...escapeGlob(bytes), 0x2a) : undefined;
  const [prefix, suffix] = [hasStarBefore ? NO_BYTES : bytes, hasStarAfter ? NO_BYTES : bytes];
  return [{ kind: "wildcard", prefix, suffix, glob }];
}

/**
 * The content of `w'...'`, which has `*`, `?` and escapes, but no classes. With `joinsSigmas`, σ and ς match
 * each other, because the lower case of Σ depends on whether it ends a word.
 */
export function wildcard(text: string, joinsSigmas: boolean): Pattern {
  const parts = joinsSigmas ? checked(text).split(SIGMA) : [checked(text)];
  const prefix = bytesOfName(withoutEscapes(/^(?:[^*?\\]|\\[\s\S])*/.exec(parts[0]!)![0]));
  const escaped = parts.map((part) =>
    part.replace(/\\[\s\S]|\[/g, (found) => (found === "[" ? "\\[" : found)),
  );
  const glob = bytesOfName(escaped.join("[\xcf\x82\xcf\x83]"));
  if (parts.length === 1 && !text.includes("?")) return { kind: "wildcard", prefix, suffix: NO_BYTES, glob };
  const alphabet = [...new Set(fromUtf8(glob))].filter((character) => character > "\x7f");
  if (alphabet.length > 127)
    throw new SearchError("ERR a wildcard may have at most 127 different characters beyond ASCII");
  return { kind: "wildcard", prefix, suffix: NO_BYTES, glob: narrowed(glob, alphabet), alphabet };
}

/**
 * Gives each character one byte, so that `?` matches a whole one. Those outside of `alphabet` share a byte.
 */
function narrowed(text: Uint8Array, alphabet: readonly string[] | undefined): Uint8Array {
  if (alphabet === undefined || isAscii(text)) return text;
  return Uint8Array.from([...fromUtf8(text)], (each) =>
    each > "\x7f" ? 0x81 + alphabet.indexOf(each) : each.charCodeAt(0),
  );
}

export function fuzzy(text: string, edits: number): Pattern {
  return { kind: "fuzzy", text: fromUtf8(bytesOfName(checked(text))), distance: edits };
}

function checked(text: string): string {
  if (text.length <= PATTERN_BYTES_MAX) return text;
  throw new SearchError(`ERR a pattern may have at most ${PATTERN_BYTES_MAX} bytes`);
}

/** Whether all terms must be visited to find the matches. */
export function needsScan({ kind }: Pattern): boolean {
  return kind === "wildcard" || kind === "fuzzy";
}

/** Adds the terms that match to `found`. Unlike in Redis, their number has no limit. */
export function* expand(pattern: Pattern, column: TermColumn, found: number[], charge: Charge): Job {
  const { terms } = column;
  if (pattern.kind === "exact") {
    const term = terms.find(pattern.bytes);
    if (term !== 0) found.push(term);
  } else if (pattern.kind === "stem") for (const term of column.wordsOf(pattern.bytes)) found.push(term);
  if (pattern.kind !== "wildcard" && pattern.kind !== "fuzzy") return;
  const work = { chargeBytes: (steps: number): void => charge(steps * TERM_US) };
  for (let first = 1, { count } = terms; first <= count; first += TERMS_PER_STEP) {
    const end = Math.min(count + 1, first + TERMS_PER_STEP);
    for (let term = first; term < end; term++) {
      if (pattern.kind === "fuzzy") {
        if (isNear(pattern, column, term)) found.push(term);
        continue;
      }
      term = terms.nextBetween(pattern.prefix, pattern.suffix, term, end);
      if (term === end) break;
      if (
        pattern.glob === undefined ||
        globMatches(pattern.glob, narrowed(terms.bytesOf(term), pattern.alphabet), work)
      )
        found.push(term);
    }
    yield (end - first) * (pattern.kind === "fuzzy" ? 20 * TERM_US : TERM_US);
  }
}

function isNear(pattern: Pattern & { kind: "fuzzy" }, { terms }: TermColumn, term: number): boolean {
  const { text, distance: edits } = pattern;
  // A UTF-16 unit has one to three bytes.
  const bytes = terms.lengthOf(term);
  if (bytes < text.length - edits || bytes > 3 * (text.length + edits)) return false;
  const raw = terms.textOf(term);
  const word = /[\x80-\xff]/.test(raw) ? fromUtf8(terms.bytesOf(term)) : raw;
  return word !== "" && Math.abs(word.length - text.length) <= edits && distance(text, word) <= edits;
}
