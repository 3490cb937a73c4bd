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
import type { Definition, Field, FieldType } from "../definition.ts";
import { SearchError, shown, unsupported } from "../errors.ts";
import type { Distance } from "../vector/neighbors.ts";
import { numberOf } from "../words.ts";
import { type FindField, fieldFor, isSearchable, parseBrackets, parseComparison } from "./conditions.ts";
import { needsScan } from "./patterns.ts";
import { ALL, type Nearness, NONE, type Query } from "./query.ts";
import { Scanner, withoutEscapes } from "./scanner.ts";
import { parseTags } from "./tags.ts";
import { FIELD_NAMES, MARKED_WORD, NEGATIVE, PLAIN_WORD, QUOTED, SINGLY_QUOTED, STARRED } from "./tokens.ts";
import { type Nearest, VectorClauses } from "./vector-clauses.ts";
import { type Scope, type WordOptions, WordQueries } from "./word-queries.ts";

export const DEPTH_MAX = 256;
/** The most words and conditions of a query. A list of tags is one condition. */
export const CLAUSES_MAX = 10_000;
/** The most prefixes, suffixes, wildcards and fuzzy words. Each is compared with all terms of its fields. */
export const SCANS_MAX = 1000;

export interface QueryOptions extends Nearness, WordOptions {
  readonly parameters: ReadonlyMap<string, string>;
  /** The text fields in which words are searched; all by default. */
  readonly fields: readonly string[] | undefined;
}

const PHRASE = new RegExp(QUOTED, "y");
const SINGLY_QUOTED_PHRASE = new RegExp(String.raw`${SINGLY_QUOTED}(?![\w\x80-\xff])`, "y");

export interface ParsedQuery {
  readonly query: Query;
  /** Set if only the nearest of the query's matches are wanted. */
  readonly nearest: Nearest | undefined;
  readonly distances: ReadonlyMap<string, Distance>;
  readonly hasVectors: boolean;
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
  readonly #words: WordQueries;
  #depth = 0;
  /** The number of `@field:` around the current place. */
  #fieldDepth = 0;
  #clauses = 0;
  #scans = 0;
  #peekedAt = -1;

  constructor(text: string, definition: Definition, options: QueryOptions) {
    this.#scanner = new Scanner(text, options.parameters);
    this.#words = new WordQueries(definition, options, (query) => this.#counted(query));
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
    const nearest =
      this.#scanner.token(/=>\s*\[/y) &&
      this.#vectors.parseNearest((name, at) => this.#field(name, "VECTOR", at));
    if (this.#peek() !== "") this.#scanner.fail("the end of the query");
    const { distances, count } = this.#vectors;
    return { query: query ?? NONE, nearest, distances, hasVectors: count > 0 };
  }

  #expression(scope: Scope): Query | undefined {
    if (this.#options.dialect > 1) return this.#union(() => this.#intersection(() => this.#unary(scope)));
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
    const scanner = this.#scanner;
    this.#peek();
    const affix = scanner.match(STARRED)?.slice(-5);
    const number = affix ? undefined : scanner.match(NEGATIVE)?.[0];
    const operator = affix || number ? undefined : scanner.match(/[-~]/y)?.[0];
    let query: Query | undefined;
    if (affix !== undefined) {
      const text = scanner.unescaped(affix[1] ?? affix[2] ?? affix[3]!);
      query = this.#withAttributes(this.#words.affix(text, affix[0] === "*", affix[4] === "*", scope));
    } else if (number !== undefined) query = this.#withAttributes(this.#words.word(number, scope));
    else if (operator === undefined) query = this.#withAttributes(this.#primary(scope));
    else {
      const child =
        this.#options.dialect > 1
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
    const names = scanner.match(FIELD_NAMES);
    if (names !== undefined) return this.#counted(this.#condition(names[1]!, names.index, scope));
    if (scanner.match(/ismissing\s*\((?=\s*@)/iy)) return this.#counted(this.#missing());
    if (scanner.match(/\*(?![\w\x80-\xff\\$])/y)) return this.#counted(ALL);
    const words: (Query | undefined)[] = [];
    do {
      const word = scanner.match(PLAIN_WORD)?.[0];
      if (word === undefined) break;
      // As in Redis, a backslash before a letter or a digit divides words.
      const parts = word.includes("\\") ? word.match(/(?:[^\\]|\\[^a-z\d])+/gi)! : [word];
      for (const part of parts) words.push(this.#words.word(withoutEscapes(part), scope));
    } while (this.#options.dialect === 1 && this.#peek() !== "");
    return words.length === 0 ? this.#pattern(scope) : this.#all(words);
  }

  /** Parses what follows `@name` or `@name|other`, which begins at the offset `at`. */
  #condition(text: string, at: number, scope: Scope): Query | undefined {
    const scanner = this.#scanner;
    const names = text.match(/(?:[^|@\\\t-\r ]|\\[\s\S])+/g)!.map(withoutEscapes);
    const only: FindField = (type) =>
      names.length === 1 ? this.#field(names[0]!, type, at) : scanner.fail("words");
    const operator = scanner.token(/[<>]=?|[=!]=/y)?.[0];
    if (operator !== undefined) return parseComparison(scanner, only("NUMERIC"), operator);
    scanner.expect(/:/y, "a colon after the field's name");
    if (scanner.token(/\{/y)) return parseTags(scanner, only("TAG"));
    if (scanner.token(/\(\s*\{/y)) return this.#tagLists(only("TAG"));
    if (scanner.token(/\[(?=\s*(?:within|contains|intersects|disjoint)\b)/iy)) throw unsupported("shapes");
    if (scanner.token(/\[\s*vector_range\b/iy)) return this.#vectors.parseRange(only("VECTOR"));
    if (scanner.token(/\[/y)) return parseBrackets(scanner, only);
    const named = names.map((name) => this.#field(name, "TEXT", at));
    const fields = scope.filter((field) => named.includes(field));
    if (this.#options.dialect === 1) return this.#union(() => this.#unary(fields));
    // Redis refuses a field within another. The words would have to be in both.
    if (this.#fieldDepth++ > 0 && fields.length === 0)
      throw new SearchError(
        `Syntax error at offset ${at} near ${shown(text)}: words cannot be in two different fields`,
      );
    const query = this.#unary(fields);
    this.#fieldDepth--;
    return query;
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
    const scanner = this.#scanner;
    const { 1: text, index } = scanner.expect(FIELD_NAMES, "a field");
    scanner.expect(/\)/y, ")");
    const name = withoutEscapes(text!);
    const field = this.#definition.fieldsByName.get(name) ?? this.#field(name, "TEXT", index);
    if (field?.flags.has("INDEXMISSING")) return { kind: "missing", field };
    throw new SearchError(
      `'ismissing' requires field to be defined with 'INDEXMISSING', field: '${shown(name)}'`,
    );
  }

  #field(name: string, type: FieldType, at: number): Field | undefined {
    return fieldFor(this.#definition, this.#options.dialect, name, type, ` at offset ${at}`);
  }

  /** Parses a phrase, a wildcard, a fuzzy word, a prefix, a suffix or a parameter. */
  #pattern(scope: Scope): Query | undefined {
    const scanner = this.#scanner;
    const words = this.#words;
    const phrase = (scanner.match(PHRASE) ?? scanner.match(SINGLY_QUOTED_PHRASE))?.[1];
    if (phrase !== undefined) return words.phrase(phrase, scope);
    const glob = scanner.wildcard();
    if (glob !== undefined) return words.wildcard(glob, scope);
    const [marks] = scanner.match(/%{1,3}|\*?/y)!;
    const parameter = scanner.parameter();
    const word =
      parameter === undefined
        ? withoutEscapes(scanner.expect(MARKED_WORD, "a word or a condition")[0])
        : scanner.unescaped(parameter);
    if (marks.startsWith("%")) {
      if (scanner.token(/%{1,3}/y)?.[0] !== marks) scanner.fail(`${marks} after a fuzzy word`);
      return words.fuzzy(word, marks.length, scope);
    }
    const hasStarAfter = scanner.match(/\*/y) !== undefined;
    if (marks === "*" || hasStarAfter) return words.affix(word, marks === "*", hasStarAfter, scope);
    // As in Redis, a parameter is never left out as a stop word.
    return word === "" ? words.phrase("", scope) : words.word(word, scope, parameter !== undefined);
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
          : next === "'" &&
            (this.#options.dialect === 1 || followsWord || !scanner.match(SINGLY_QUOTED_PHRASE));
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
