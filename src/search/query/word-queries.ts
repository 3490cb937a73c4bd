/** Turns the words, phrases and patterns of a query into conditions on the terms of text fields. */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import type { Definition, Field } from "../definition.ts";
import { shown, unsupported } from "../errors.ts";
import type { Language } from "../language.ts";
import { hasSpecialCharacters, PairTokenizer, pairedIn, tokenizerFor } from "../pair-tokenizer.ts";
import { folded } from "../text.ts";
import { expectEmpty } from "./conditions.ts";
import { affix, exact, fuzzy, wildcard } from "./patterns.ts";
import type { Pattern, Query } from "./query.ts";

/** The text fields that words apply to. */
export type Scope = readonly Field[];

export interface WordOptions {
  readonly dialect: 1 | 2 | 3;
  /** Stems the words of the query. The language of the index has stemmed those of the documents. */
  readonly language: Language;
  /** Whether words match only themselves, and not the other words with their stem. */
  readonly isVerbatim: boolean;
  readonly keepsStopWords: boolean;
}

/** A method returns `undefined` for a text that has only stop words. */
export class WordQueries {
  readonly #definition: Definition;
  readonly #options: WordOptions;
  /** Counts a condition toward the limits of the query. */
  readonly #counted: (query: Query) => Query;

  constructor(definition: Definition, options: WordOptions, counted: (query: Query) => Query) {
    this.#definition = definition;
    this.#options = options;
    this.#counted = counted;
  }

  /**
   * A word matches itself, its stem, and the other words with that stem. Each of the three is ranked apart.
   */
  word(text: string, scope: Scope, keepsStopWord = false): Query | undefined {
    if (this.#needsDividing(text)) return this.#divided(text, scope);
    const word = folded(text);
    if (!keepsStopWord && this.#isStopWord(bytesOfName(word))) return undefined;
    const itself = this.#terms(scope, [exact(word)]);
    const fields = this.#options.isVerbatim ? [] : scope.filter(({ flags }) => !flags.has("NOSTEM"));
    if (fields.length === 0) return itself;
    const stem = this.#options.language.stemOf(word);
    const patterns: Pattern[] = [{ kind: "stem", bytes: bytesOfName(stem) }];
    if (stem !== word) patterns.push(exact(stem));
    const others = patterns.map((pattern): Query => ({ kind: "terms", fields, patterns: [pattern] }));
    return { kind: "or", children: [itself, ...others] };
  }

  phrase(text: string, scope: Scope): Query | undefined {
    if (text === "") {
      expectEmpty(scope);
      return this.#terms(scope, [exact("")]);
    }
    // From dialect 2 on, Redis takes a dollar sign in a phrase for a letter, and not for a parameter.
    const keepsDollars = this.#options.dialect > 1;
    const escaped = keepsDollars
      ? text.replace(/\\[\s\S]|\$/g, (found) => (found === "$" ? "\\$" : found))
      : text;
    return this.#sequence(escaped, scope);
  }

  affix(text: string, hasStarBefore: boolean, hasStarAfter: boolean, scope: Scope): Query | undefined {
    if (this.#needsDividing(text)) return this.#divided(text, scope, hasStarBefore, hasStarAfter);
    return this.#terms(scope, affix(folded(text), hasStarBefore, hasStarAfter, true));
  }

  wildcard(text: string, scope: Scope): Query {
    return this.#terms(scope, [wildcard(this.#undivided(text), true)]);
  }

  fuzzy(text: string, edits: number, scope: Scope): Query {
    const patterns = [fuzzy(this.#undivided(text), edits)];
    // Only a field with INDEXEMPTY has the empty word.
    if (this.#options.dialect > 1 && text.length <= edits) patterns.push(exact(""));
    return this.#terms(scope, patterns);
  }

  /**
   * Divides a word as the documents are divided. Its ASCII punctuation was escaped, and divides nothing.
   * Other punctuation acts like a space.
   */
  #divided(word: string, scope: Scope, hasStarBefore = false, hasStarAfter = false): Query | undefined {
    const text = word.replace(/[^\w\x80-\xff]/g, "\\$&");
    const parts: (Query | undefined)[] = [];
    const token = new PairTokenizer();
    let [start, end] = [0, 0];
    for (token.begin(bytesOfName(text)); token.next(); end = token.end) {
      if (end === 0 || token.start <= end) continue;
      parts.push(this.#sequence(text.slice(start, end), scope, hasStarBefore && start === 0));
      start = token.start;
    }
    parts.push(this.#sequence(text.slice(start), scope, hasStarBefore && start === 0, hasStarAfter));
    const children = parts.filter((part) => part !== undefined);
    return children.length > 1 ? { kind: "and", children } : children[0];
  }

  #undivided(text: string): string {
    if (this.#needsDividing(text))
      throw unsupported(`wildcards and fuzzy words in Chinese text, as in ${shown(text)}`);
    return folded(text);
  }

  #needsDividing(text: string): boolean {
    return this.#definition.language.hasPairs && hasSpecialCharacters(bytesOfName(text));
  }

  /**
   * The words of a text, next to each other and in their order. The stars apply to the first and the last.
   */
  #sequence(text: string, scope: Scope, hasStarBefore = false, hasStarAfter = false): Query | undefined {
    const { language } = this.#definition;
    const children: Query[] = [];
    const token = tokenizerFor(language);
    token.begin(bytesOfName(text));
    for (let [isFirst, isLast, lastEnd] = [true, !token.next(), 0]; !isLast; isFirst = false) {
      const bytes = token.word.slice(0, token.length);
      const endsPair = token.end === lastEnd;
      lastEnd = token.end;
      isLast = !token.next();
      // In a document, the last run of characters may go on.
      if (isLast && endsPair) break;
      const paired = language.hasPairs ? pairedIn(bytes) : 0;
      const before = isFirst && paired === 0 && hasStarBefore;
      const after = isLast && (paired === 0 ? hasStarAfter : paired === 1);
      if (before || after) children.push(this.#terms(scope, affix(nameOfBytes(bytes), before, after, true)));
      else if (!this.#isStopWord(bytes)) children.push(this.#terms(scope, [{ kind: "exact", bytes }]));
    }
    return children.length > 1 ? { kind: "and", children, slop: 0, isOrdered: true } : children[0];
  }

  #isStopWord(word: Uint8Array): boolean {
    return !this.#options.keepsStopWords && this.#definition.stopWords.find(word) !== 0;
  }

  #terms(fields: Scope, patterns: readonly Pattern[]): Query {
    return this.#counted({ kind: "terms", fields, patterns });
  }
}
