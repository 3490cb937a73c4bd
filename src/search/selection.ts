/** The options that decide which documents a command finds, and how they are scored. */
import { bytesOfName } from "../lib/bytes.ts";
import type { Definition, Field, FieldType } from "./definition.ts";
import { SearchError, shown, unsupported } from "./errors.ts";
import { parseLanguage } from "./language.ts";
import { fieldFor } from "./query/conditions.ts";
import { type ParsedQuery, parseQuery, type QueryOptions } from "./query/parser.ts";
import { boostsTags, type Query, termsIn, wordsIn } from "./query/query.ts";
import { type Ranking, SCORERS, type ScorerName } from "./query/scorer.ts";
import type { Words } from "./words.ts";

export interface Selection extends ParsedQuery, Ranking {
  readonly dialect: QueryOptions["dialect"];
  /** The option TIMEOUT; 0: none. */
  readonly timeoutMs: number;
}

const REFUSED = ["SUMMARIZE", "EXPANDER", "PAYLOAD", "EXPLAINSCORE"];

/** Collects those options while a command is parsed. Methods throw `SearchError`. */
export class SelectionParser {
  /** Conditions that options add to the query. They are built last, because they depend on the dialect. */
  readonly #filters: (() => Query)[] = [];
  readonly #definition: Definition;
  readonly #text: string;
  readonly parameters = new Map<string, string>();
  timeoutMs = 0;
  #options: QueryOptions;
  #scorer: ScorerName = "BM25STD";

  constructor(definition: Definition, text: string) {
    this.#definition = definition;
    this.#text = text;
    this.#options = {
      dialect: 1,
      language: definition.language,
      parameters: this.parameters,
      isVerbatim: false,
      keepsStopWords: false,
      fields: undefined,
    };
  }

  /** Adds a condition on a field. */
  addFilter(name: string, type: FieldType, build: (field: Field | undefined) => Query): void {
    this.#filters.push(() => build(fieldFor(this.#definition, this.#options.dialect, name, type)));
  }

  /** Parses the arguments of an option that the command itself does not know. */
  parse(option: string, words: Words): void {
    if (option === "VERBATIM") this.#set({ isVerbatim: true });
    else if (option === "NOSTOPWORDS") this.#set({ keepsStopWords: true });
    else if (option === "INORDER") this.#set({ isOrdered: true });
    else if (option === "SLOP") this.#setSlop(words.integer(-1));
    else if (option === "INFIELDS") this.#set({ fields: words.list() });
    else if (option === "INKEYS") this.#addKeys(words.list().map(bytesOfName));
    else if (option === "LANGUAGE") this.#setLanguage(words);
    else if (option === "DIALECT") this.#setDialect(words.integer(1, 4));
    else if (option === "PARAMS") this.#addParameters(words.nested());
    else if (option === "SCORER") this.#setScorer(words);
    else if (option === "TIMEOUT") this.timeoutMs = words.integer();
    else if (option === "FORMAT") words.oneOf(["STRING"]);
    else throw REFUSED.includes(option) ? unsupported(`the option ${option}`) : words.unknownOption();
  }

  finish(): Selection {
    const parsed = parseQuery(this.#text, this.#definition, this.#options);
    const filters = this.#filters.map((build) => build());
    const query: Query =
      filters.length > 0 ? { kind: "and", children: [parsed.query, ...filters] } : parsed.query;
    const scored = boostsTags(query) ? termsIn(query) : wordsIn(query);
    const { timeoutMs } = this;
    return { ...parsed, query, scorer: this.#scorer, scored, dialect: this.#options.dialect, timeoutMs };
  }

  #set(options: Partial<QueryOptions>): void {
    this.#options = { ...this.#options, ...options };
  }

  #setSlop(slop: number): void {
    this.#set({ slop: slop < 0 ? undefined : slop });
  }

  #setDialect(dialect: number): void {
    if (dialect !== 1 && dialect !== 2 && dialect !== 3)
      throw unsupported(`dialect ${dialect}, only 1, 2 and 3`);
    this.#set({ dialect });
  }

  #setLanguage(words: Words): void {
    const language = parseLanguage(words);
    if (language.hasPairs && !this.#definition.language.hasPairs)
      throw unsupported("a query in Chinese on an index that was created without LANGUAGE chinese");
    this.#set({ language });
  }

  #addKeys(keys: readonly Uint8Array[]): void {
    this.#filters.push(() => ({ kind: "keys", keys }));
  }

  #setScorer(words: Words): void {
    const scorer = SCORERS.find((name) => words.take(name));
    if (scorer === undefined)
      throw unsupported(`the scorer ${shown(words.next())}, only ${SCORERS.join(", ")}`);
    this.#scorer = scorer;
  }

  #addParameters(pairs: Words): void {
    while (!pairs.isDone) {
      const name = pairs.next();
      if (this.parameters.has(name)) throw new SearchError(`Duplicate parameter \`${shown(name)}\``);
      this.parameters.set(name, pairs.next());
    }
  }
}
