/**
 * The regular expressions of filters. RE2 takes time in proportion to the length of the string times the size
 * of the compiled expression. The work meter cannot interrupt it, so both factors are checked beforehand.
 */
import type { RE2JS } from "re2js";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Work } from "../work-meter.ts";
import { contentOf, JsonError, type Value } from "./text.ts";

const PATTERN_BYTES_MAX = 512;
const INSTRUCTIONS_MAX = 10_000;
/** The limit on the bytes of one string times the instructions of its expression. */
const MATCH_STEPS_MAX = 2 * 1024 * 1024;
/** To ignore case, the library visits each character of a range, up to the last one that has a case. */
const FOLDED_CHARACTERS_MAX = 1024 * 1024;
const LAST_CASED_CHARACTER = 0x1e943;
/** A compiled expression may take more than a MiB. */
const KEPT_PATTERNS_MAX = 16;
/** What the work meter is charged for a step of a match, and for a compilation. */
const STEP_BYTES = 64;
const COMPILATION_BYTES = 1024 * 1024;
/**
 * A repetition with its largest count, a group's name, quoted text, an escape, a character class, or any
 * other character.
 */
const TOKEN =
  /\{(?:\d+,)?(\d+),?\}|\(\?P?<\w+>|\\Q(.*?)(?:\\E|$)|\\[pPx]\{\w*\}|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]?|./gs;
const IGNORES_CASE = /\(\?[a-z]*i/i;
/** The end of a range, if it may lie beyond ASCII. */
const RANGE_END = /-(?:\\x\{([\da-f]+)\}|\\?(\P{ASCII}))/giu;
/**
 * The start of a part that RE2 rejects and Redis accepts: a Unicode property or escape, a flag, or a name.
 */
const RUST_ONLY = /^(?:\\[pPuU]|\(\?(?:[imsU-]*[xuR]|P?<\w))/;
/** An escape or a named class such as `[:alpha:]`, within a class. */
const CLASS_ITEM = /\\.|\[:\^?\w+:\]/gs;
const RUST_BOUNDARY = /^\\(?:[<>]|b\{(?:start|end)(?:-half)?\})/;
const WORD = String.raw`\p{Alphabetic}\p{M}\p{Nd}\p{Pc}\x{200c}\x{200d}`;
/** What these escapes mean in Redis, as members of a class. In RE2, they concern only ASCII. */
const UNICODE_MEMBERS: Readonly<Record<string, string>> = {
  "\\d": "\\p{Nd}",
  "\\D": "\\P{Nd}",
  "\\s": "\\p{White_Space}",
  "\\S": "\\P{White_Space}",
  "\\w": WORD,
};
const WIDE_WORD_CHARACTER = /(?!\p{ASCII})[\p{Alphabetic}\p{M}\p{Nd}\p{Pc}\p{Join_Control}]/u;
/** The characters that RE2's `\d`, `\s` and `\w` may classify differently from Redis. */
const UNUSUAL_CHARACTER = /[\v\P{ASCII}]/u;

/** Compiles each expression once for the evaluation of one path. */
export class Patterns {
  readonly #compiled = new Map<string, RE2JS | undefined>();
  readonly #work: Work;

  constructor(work: Work) {
    this.#work = work;
  }

  /** Whether a part of `string` matches. As in Redis, an invalid expression matches nothing. */
  matches(string: Value, pattern: Value): boolean {
    const bytes = contentOf(pattern, this.#work);
    if (bytes.length > PATTERN_BYTES_MAX)
      throw new JsonError(`ERR a regular expression may have at most ${PATTERN_BYTES_MAX} bytes`);
    const source = fromUtf8(bytes);
    let expression = this.#expressionOf(source);
    if (expression === undefined) return false;
    const content = contentOf(string, this.#work);
    const text = fromUtf8(content);
    // The classes of Unicode are slow to compile, so only the strings that need them get them.
    if (UNUSUAL_CHARACTER.test(text)) expression = this.#expressionOf(withUnicodeClasses(source, text))!;
    const steps = (content.length + 1) * expression.programSize();
    if (steps > MATCH_STEPS_MAX)
      throw new JsonError(
        `ERR the regular expression is too complex for a string of ${content.length} bytes`,
      );
    this.#work.chargeBytes(steps * STEP_BYTES);
    // `test` is usually faster, but it builds an automaton, which can take far longer than these steps.
    return expression.matcher(text).find();
  }

  #expressionOf(source: string): RE2JS | undefined {
    if (!this.#compiled.has(source)) {
      // Charge first, because a compilation that ends in a refusal takes as long as any other.
      this.#work.chargeBytes(COMPILATION_BYTES);
      if (this.#compiled.size === KEPT_PATTERNS_MAX) this.#compiled.clear();
      this.#compiled.set(source, compile(source));
    }
    return this.#compiled.get(source);
  }
}

/** Throws `JsonError` if RE2 cannot express what the valid expression `source` means for `text`. */
function withUnicodeClasses(source: string, text: string): string {
  const membersOf = (item: string): string => {
    if (/^\\[WbB]$/.test(item) && WIDE_WORD_CHARACTER.test(text)) {
      throw new JsonError(
        "ERR \\b, \\B, and \\W within a class know only ASCII, but a string has other letters; use classes such as \\PL",
      );
    }
    return UNICODE_MEMBERS[item] ?? item;
  };
  return source.replace(TOKEN, (token) => {
    // A hyphen after such an escape is no range.
    if (token.startsWith("["))
      return token.replace(/(\\[dDsSw])-|\\./gs, (item, first) =>
        first ? `${membersOf(first)}\\-` : membersOf(item),
      );
    if (token === "\\W") return `(?-i:[^${WORD}])`;
    const members = membersOf(token);
    return members === token ? token : `(?-i:[${members}])`;
  });
}

/** Whether a filter can use the expression: RE2 accepts it, and it is within the limits. */
export function isUsablePattern(source: string): boolean {
  try {
    return Buffer.byteLength(source) <= PATTERN_BYTES_MAX && compile(source) !== undefined;
  } catch (error) {
    if (error instanceof JsonError) return false;
    throw error;
  }
}

/** Returns `undefined` if the expression is invalid. Throws `JsonError` if only Flotilla cannot use it. */
function compile(source: string): RE2JS | undefined {
  refuseAmbiguous(source);
  if (foldedCharacters(source) > FOLDED_CHARACTERS_MAX)
    throw new JsonError("ERR the ranges of a regular expression that ignores case are too wide");
  // Compiling 500 bytes of repetitions can take 150 MiB, so an estimate refuses the worst ones first.
  const isFarTooLarge = estimatedSize(source) > 2 * INSTRUCTIONS_MAX;
  const expression = isFarTooLarge ? undefined : compileWithLibrary(source);
  if (isFarTooLarge || (expression?.programSize() ?? 0) > INSTRUCTIONS_MAX)
    throw new JsonError(`ERR a regular expression may compile to at most ${INSTRUCTIONS_MAX} instructions`);
  return expression;
}

/** The number of tokens in an expression, with each repetition written out. */
function estimatedSize(source: string): number {
  const groupStarts: number[] = [];
  let size = 0;
  /** The size before the item that a repetition would repeat. */
  let itemStart = 0;
  for (const [token, count, quotedText] of source.matchAll(TOKEN)) {
    if (count !== undefined) {
      // `{0,}` needs one copy of its item, and the library expands the item of `{0}` before it drops it.
      size = itemStart + (size - itemStart) * Math.max(1, Number(count));
      continue;
    }
    if (token.startsWith("(")) groupStarts.push(size);
    itemStart = token === ")" ? (groupStarts.pop() ?? 0) : size;
    size += quotedText?.length ?? 1;
  }
  return size;
}

/** An upper bound on the characters in wide ranges, if the expression ignores case. */
function foldedCharacters(source: string): number {
  let count = 0;
  for (const [, hex, character] of IGNORES_CASE.test(source) ? source.matchAll(RANGE_END) : [])
    count += Math.min(character?.codePointAt(0) ?? Number.parseInt(hex!, 16), LAST_CASED_CHARACTER);
  return count;
}

function compileWithLibrary(source: string): RE2JS | undefined {
  // Most nodes never need the library, so they do not load it at their start.
  const library: typeof import("re2js") = require("re2js");
  try {
    return library.RE2JS.compile(source);
  } catch (error) {
    if (!(error instanceof library.RE2JSSyntaxException)) throw error;
    const part = error.getPattern() ?? "";
    if (error.getDescription() === "invalid repeat count") {
      const [least = 0, most = least] = part.match(/\d+/g)?.map(Number) ?? [];
      if (least > most) return undefined;
      throw new JsonError(
        "ERR a regular expression may repeat an item at most 1000 times, also with nested counts",
      );
    }
    if (error.getDescription() !== "invalid nested repetition operator" && !RUST_ONLY.test(part))
      return undefined;
    throw foreignSyntax(part);
  }
}

/**
 * Refuses the syntax of Redis that RE2 would take for ordinary characters: set operations, nested classes,
 * and the start and end of a word.
 */
function refuseAmbiguous(source: string): void {
  /** The start of a class with a `[` in it. That is a nested class only if a further `]` follows. */
  let outerStart: number | undefined;
  for (const { 0: token, index } of source.matchAll(TOKEN)) {
    const boundary = RUST_BOUNDARY.exec(source.slice(index));
    if (boundary !== null) throw foreignSyntax(boundary[0]);
    if (token === "]" && outerStart !== undefined) throw foreignSyntax(source.slice(outerStart, index + 1));
    if (!token.startsWith("[")) continue;
    const members = token.replace(/^\[\^?-*/, "").replace(CLASS_ITEM, "x");
    if (/&&|--|~~/.test(members)) throw foreignSyntax(token);
    if (members.includes("[")) outerStart ??= index;
  }
}

function foreignSyntax(part: string): JsonError {
  return new JsonError(
    `ERR a regular expression may only use the syntax of RE2, found ${JSON.stringify(part)}`,
  );
}
