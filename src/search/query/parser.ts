/**
 * Parses Redis' query language by recursive descent. The dialects differ in how tightly operators bind:
 *
 * | query | dialect 1 | dialect 2 |
 * |---|---|---|
 * | `@f:a b` | `@f:(a b)` | `(@f:a) b` |
 * | `-a b` | `-(a b)` | `(-a) b` |
 * | `@x:{1} @y:{2} \| @z:{3}` | `@x:{1} (@y:{2} \| @z:{3})` | `(@x:{1} @y:{2}) \| @z:{3}` |
 *
 * A function returns `undefined` for a part that has only stop words. Such a part is left out.
 */
import { bytesOfName } from "../../lib/bytes.ts";
import type { Definition, Field } from "../definition.ts";
import { SearchError, shown, unsupported } from "../errors.ts";
import { folded, stemOf, Tokenizer } from "../text.ts";
import type { Distance } from "../vector/neighbors.ts";
import { numberOf } from "../words.ts";
import {
  expectEmpty,
  isSearchable,
  parseBrackets,
  parseComparison,
  parseTags,
  WILDCARD,
} from "./conditions.ts";
import { affix, exact, fuzzy, needsScan, wildcard } from "./patterns.ts";
import { ALL, type Nearness, NONE, type Pattern, type Query } from "./query.ts";
import { Scanner, WORD, withoutEscapes } from "./scanner.ts";
import { type Nearest, VectorClauses } from "./vector-clauses.ts";

export const DEPTH_MAX = 256;
/** The most words and conditions of a query. A list of tags is one condition. */
export const CLAUSES_MAX = 10_000;
/** The most prefixes, suffixes, wildcards and fuzzy words. Each is compared with all terms of its fields. */
export const SCANS_MAX = 1000;

export interface QueryOptions extends Nearness {
  readonly dialect: 1 | 2;
  readonly parameters: ReadonlyMap<string, string>;
  /** Whether words match only themselves, and not the other words with their stem. */
  readonly isVerbatim: boolean;
  readonly keepsStopWords: boolean;
  /** The text fields in which words are searched; all by default. */
  readonly fields: readonly string[] | undefined;
}

/** The text fields that words apply to. */
type Scope = readonly Field[];

/** A dot needs no backslash, because LangChain sends names such as `@metadata.author` without one. */
const FIELD_NAMES = /@((?:[\w.\x80-\xff]|\\[\s\S])+(?:\|@?(?:[\w.\x80-\xff]|\\[\s\S])+)*)/y;
/** A negative number is a word, and no negation. */
const NEGATIVE = /-\d+(?![\w\x80-\xff\\*])/y;
/** A word that no operator follows. A run of these is one operand in dialect 1. */
const PLAIN_WORD = /(?!w'|ismissing\s*\()(?:[\w\x80-\xff]|\\[\s\S])+(?![\w\x80-\xff\\*])/iy;
const PHRASE = /"((?:[^"\\]|\\[\s\S])*)"/y;
const SINGLY_QUOTED = /'((?:[^'\\]|\\[\s\S])*)'(?![\w\x80-\xff])/y;

export interface ParsedQuery {
  readonly query: Query;
  /** Set if only the nearest of the query's matches are wanted. */
  readonly nearest: Nearest | undefined;
  readonly distances: ReadonlyMap<string, Distance>;
}

/** Throws `SearchError`. */
export function parseQuery(text: string, definition: Definition, options: QueryOptions): ParsedQuery {
  return new Parser(text, definition, options).run();
}

class Parser {
  readonly #scanner: Scanner;
  readonly #definition: Definition;
  readonly #options: QueryOptions;
  readonly #vectors: VectorClauses;
  #depth = 0;
  #clauses = 0;
  #scans = 0;
  #peekedAt = -1;

  constructor(text: string, definition: Definition, options: QueryOptions) {
    this.#scanner = new Scanner(text, options.parameters);
    this.#definition = definition;
    this.#options = options;
    this.#vectors = new VectorClauses(this.#scanner, definition);
  }

  run(): ParsedQuery {
    const { fields } = this.#definition;
    const names = this.#options.fields;
    const scope = fields.filter(
      (field) => isSearchable(field, "TEXT") && (names?.includes(field.name) ?? true),
    );
    const query = this.#peek() === "" ? undefined : this.#expression(scope);
    const nearest = this.#scanner.token(/=>\s*\[/y) && this.#vectors.parseNearest();
    if (this.#peek() !== "") this.#scanner.fail("the end of the query");
    return { query: query ?? NONE, nearest, distances: this.#vectors.distances };
  }

  #expression(scope: Scope): Query | undefined {
    if (this.#options.dialect === 2) return this.#union(() => this.#intersection(() => this.#unary(scope)));
    return this.#intersection(() => this.#union(() => this.#unary(scope)));
  }

  #union(operand: () => Query | undefined): Query | undefined {
    const parts = [operand()];
    while (this.#peek() === "|" && this.#scanner.match(/\|/y)) parts.push(operand());
    const children = parts.filter((part) => part !== undefined);
    return children.length > 1 ? { kind: "or", children } : children[0];
  }

  /** Ends before a character of `ends`. */
  #intersection(operand: () => Query | undefined, ends = ""): Query | undefined {
    const parts = [operand()];
    while (!`)|=${ends}`.includes(this.#peek())) parts.push(operand());
    return this.#all(parts);
  }

  #all(parts: readonly (Query | undefined)[]): Query | undefined {
    const { slop, isOrdered } = this.#options;
    const children = parts.filter((part) => part !== undefined);
    return children.length > 1 ? { kind: "and", children, slop, isOrdered } : children[0];
  }

  #unary(scope: Scope): Query | undefined {
    if (this.#depth++ > DEPTH_MAX)
      throw new SearchError(`ERR a query may be nested at most ${DEPTH_MAX} levels deep`);
    this.#peek();
    const negative = this.#scanner.match(NEGATIVE)?.[0];
    const operator = negative === undefined ? this.#scanner.match(/[-~]/y)?.[0] : undefined;
    let query: Query | undefined;
    if (negative !== undefined) query = this.#word(negative, scope);
    else if (operator === undefined) query = this.#withAttributes(this.#primary(scope));
    else {
      const child =
        this.#options.dialect === 2
          ? this.#unary(scope)
          : this.#intersection(() => this.#union(() => this.#unary(scope)), operator === "-" ? '-~"' : "~");
      query = child && { kind: operator === "-" ? "not" : "optional", child };
    }
    this.#depth--;
    return query;
  }

  #primary(scope: Scope): Query | undefined {
    const scanner = this.#scanner;
    if (scanner.match(/\(/y)) {
      const query = this.#expression(scope);
      if (this.#peek() !== ")") scanner.fail(")");
      scanner.at++;
      return query;
    }
    const names = scanner.match(FIELD_NAMES)?.[1];
    if (names !== undefined) return this.#counted(this.#condition(names, scope));
    if (scanner.match(/ismissing\s*\((?=\s*@)/iy)) return this.#counted(this.#missing());
    if (scanner.match(/\*(?![\w\x80-\xff\\$])/y)) return this.#counted(ALL);
    const word = scanner.match(PLAIN_WORD)?.[0];
    if (word === undefined) return this.#pattern(scope);
    const words = [this.#word(withoutEscapes(word), scope)];
    while (this.#options.dialect === 1 && this.#peek() !== "") {
      const next = scanner.match(PLAIN_WORD)?.[0];
      if (next === undefined) break;
      words.push(this.#word(withoutEscapes(next), scope));
    }
    return this.#all(words);
  }

  /** Parses what follows `@name` or `@name|other`. */
  #condition(names: string, scope: Scope): Query | undefined {
    const scanner = this.#scanner;
    const named = names.match(/(?:[^|@\\]|\\[\s\S])+/g)!.map((name) => this.#field(withoutEscapes(name)));
    const only = (): Field | undefined => (named.length === 1 ? named[0] : scanner.fail("words"));
    const operator = scanner.token(/[<>]=?|[=!]=/y)?.[0];
    if (operator !== undefined) return parseComparison(scanner, only(), operator);
    scanner.expect(/:/y, "a colon after the field's name");
    if (scanner.token(/\{/y)) return parseTags(scanner, only());
    if (scanner.token(/\(\s*\{/y)) return this.#tagLists(only());
    if (scanner.token(/\[(?=\s*(?:within|contains|intersects|disjoint)\b)/iy)) throw unsupported("shapes");
    if (scanner.token(/\[\s*vector_range\b/iy)) return this.#vectors.parseRange(only());
    if (scanner.token(/\[/y)) return parseBrackets(scanner, only());
    const fields = scope.filter((field) => named.includes(field));
    return this.#options.dialect === 2 ? this.#unary(fields) : this.#union(() => this.#unary(fields));
  }

  /**
   * Parses what follows the first brace of `@field:({a}|{b})`, which is how LangChain asks for either tag.
   */
  #tagLists(field: Field | undefined): Query {
    const children = [parseTags(this.#scanner, field)];
    while (this.#scanner.token(/\|\s*\{/y)) children.push(this.#counted(parseTags(this.#scanner, field)));
    this.#scanner.expect(/\)/y, ")");
    return children.length > 1 ? { kind: "or", children } : children[0]!;
  }

  #missing(): Query {
    const name = withoutEscapes(this.#scanner.expect(FIELD_NAMES, "a field")[1]!);
    this.#scanner.expect(/\)/y, ")");
    const field = this.#field(name);
    if (field?.flags.has("INDEXMISSING")) return { kind: "missing", field };
    throw new SearchError(
      `'ismissing' requires field to be defined with 'INDEXMISSING', field: '${shown(name)}'`,
    );
  }

  #field(name: string): Field | undefined {
    return this.#definition.fieldsByName.get(name);
  }

  /** Parses a phrase, a wildcard, a fuzzy word, a prefix, a suffix or a parameter. */
  #pattern(scope: Scope): Query | undefined {
    const scanner = this.#scanner;
    const phrase = (scanner.match(PHRASE) ?? scanner.match(SINGLY_QUOTED))?.[1];
    if (phrase !== undefined) return this.#phrase(phrase, scope);
    const glob = scanner.match(WILDCARD)?.[1];
    if (glob !== undefined) return this.#terms(scope, [wildcard(folded(glob))]);
    const [marks] = scanner.match(/%{1,3}|\*?/y)!;
    const word = folded(scanner.value(WORD, "a word or a condition"));
    if (marks.startsWith("%")) {
      if (scanner.token(/%{1,3}/y)?.[0] !== marks) scanner.fail(`${marks} after a fuzzy word`);
      return this.#terms(scope, [fuzzy(word, marks.length)]);
    }
    const hasStarAfter = scanner.match(/\*/y) !== undefined;
    if (marks === "" && !hasStarAfter) return word === "" ? this.#phrase("", scope) : this.#word(word, scope);
    return this.#terms(scope, affix(word, marks === "*", hasStarAfter));
  }

  #phrase(text: string, scope: Scope): Query | undefined {
    if (text === "") {
      expectEmpty(scope);
      return this.#terms(scope, [exact("")]);
    }
    const children: Query[] = [];
    const token = new Tokenizer();
    for (token.begin(bytesOfName(text)); token.next(); ) {
      const bytes = token.word.slice(0, token.length);
      if (!this.#isStopWord(bytes)) children.push(this.#terms(scope, [{ kind: "exact", bytes }]));
    }
    return children.length > 1 ? { kind: "and", children, slop: 0, isOrdered: true } : children[0];
  }

  /**
   * A word matches itself, its stem, and the other words with that stem. Each of the three is ranked apart.
   */
  #word(text: string, scope: Scope): Query | undefined {
    const word = folded(text);
    if (this.#isStopWord(bytesOfName(word))) return undefined;
    const itself = this.#terms(scope, [exact(word)]);
    const fields = this.#options.isVerbatim ? [] : scope.filter(({ flags }) => !flags.has("NOSTEM"));
    if (fields.length === 0) return itself;
    const stem = stemOf(word);
    const patterns: Pattern[] = [{ kind: "stem", bytes: bytesOfName(stem) }];
    if (stem !== word) patterns.push(exact(stem));
    const others = patterns.map((pattern): Query => ({ kind: "terms", fields, patterns: [pattern] }));
    return { kind: "or", children: [itself, ...others] };
  }

  #isStopWord(word: Uint8Array): boolean {
    return !this.#options.keepsStopWords && this.#definition.stopWords.find(word) !== 0;
  }

  #terms(fields: Scope, patterns: readonly Pattern[]): Query {
    return this.#counted({ kind: "terms", fields, patterns });
  }

  #counted<Part extends Query | undefined>(query: Part): Part {
    if (++this.#clauses > CLAUSES_MAX)
      throw new SearchError(`ERR a query may have at most ${CLAUSES_MAX} words and conditions`);
    if (query?.kind === "terms") this.#scans += query.patterns.filter(needsScan).length;
    if (this.#scans > SCANS_MAX)
      throw new SearchError(`ERR a query may have at most ${SCANS_MAX} prefixes, wildcards and fuzzy words`);
    return query;
  }

  /** Parses `=> { $weight: 2; $slop: 1; $inorder: true }`, if that follows. */
  #withAttributes(plain: Query | undefined): Query | undefined {
    const scanner = this.#scanner;
    if (!scanner.token(/=>\s*\{/y)) return plain;
    let [query, weight] = [plain, 1];
    while (!scanner.token(/\}/y)) {
      const name = scanner.expect(/\$(\w+)\s*:/y, "an attribute such as $weight, or }")[1]!.toLowerCase();
      const value = scanner.value(/[^\t-\r ;}]+/y, "a value").toLowerCase();
      scanner.token(/;/y);
      if (name === "phonetic" && value === "false") continue;
      if (name === "phonetic") throw unsupported("phonetic matching");
      if (name === "weight") weight = attributeNumber(name, value, 0);
      else {
        const nearness = nearnessOf(name, value);
        if (query?.kind === "and") query = { ...query, ...nearness };
      }
    }
    return query && weight !== 1 ? { kind: "weighted", child: query, weight } : query;
  }

  /**
   * Skips separators, and returns the next character. An apostrophe separates words unless it opens a phrase.
   */
  #peek(): string {
    const scanner = this.#scanner;
    for (; scanner.at !== this.#peekedAt; scanner.at++) {
      scanner.skipSeparators();
      const { at, next, followsWord } = scanner;
      const isSeparator =
        next === "="
          ? scanner.match(/=>/y) === undefined
          : next === "'" && (this.#options.dialect === 1 || followsWord || !scanner.match(SINGLY_QUOTED));
      scanner.at = at;
      if (isSeparator) continue;
      this.#peekedAt = at;
      break;
    }
    return scanner.next;
  }
}

function nearnessOf(name: string, value: string): Nearness {
  if (name === "slop") {
    const slop = attributeNumber(name, value, -1);
    return { slop: slop < 0 ? undefined : slop };
  }
  if (name !== "inorder") throw new SearchError(`Invalid attribute ${shown(name)}`);
  if (!/^(true|false|1|0)$/.test(value)) throw invalidAttribute(name, value);
  return { isOrdered: value === "true" || value === "1" };
}

function attributeNumber(name: string, value: string, min: number): number {
  const number = numberOf(value) ?? Number.NaN;
  if (number >= min && Number.isFinite(number)) return number;
  throw invalidAttribute(name, value);
}

function invalidAttribute(name: string, value: string): SearchError {
  return new SearchError(`Invalid value (${shown(value)}) for \`${name}\``);
}
