/** The options that decide which documents a command finds, and how they are scored. */
import { bytesOfName } from "../lib/bytes.ts";
import { type Definition, expectEnglish } from "./definition.ts";
import { SearchError, shown, unsupported } from "./errors.ts";
import { type ParsedQuery, parseQuery, type QueryOptions } from "./query/parser.ts";
import type { Query } from "./query/query.ts";
import { SCORERS, type ScorerName } from "./query/scorer.ts";
import type { Words } from "./words.ts";

export interface Selection extends ParsedQuery {
  readonly scorer: ScorerName;
}

const REFUSED = ["SUMMARIZE", "EXPANDER", "PAYLOAD", "EXPLAINSCORE"];

/** Collects those options while a command is parsed. Methods throw `SearchError`. */
export class SelectionParser {
  /** Conditions that options add to the query. */
  readonly filters: Query[] = [];
  readonly #definition: Definition;
  readonly #text: string;
  readonly parameters = new Map<string, string>();
  #options: QueryOptions = {
    dialect: 1,
    parameters: this.parameters,
    isVerbatim: false,
    keepsStopWords: false,
    fields: undefined,
  };
  #scorer: ScorerName = "BM25STD";

  constructor(definition: Definition, text: string) {
    this.#definition = definition;
    this.#text = text;
  }

  /** Parses the arguments of an option that the command itself does not know. */
  parse(option: string, words: Words): void {
    if (option === "VERBATIM") this.#set({ isVerbatim: true });
    else if (option === "NOSTOPWORDS") this.#set({ keepsStopWords: true });
    else if (option === "INORDER") this.#set({ isOrdered: true });
    else if (option === "SLOP") this.#setSlop(words.integer(-1));
    else if (option === "INFIELDS") this.#set({ fields: words.list() });
    else if (option === "INKEYS") this.filters.push({ kind: "keys", keys: words.list().map(bytesOfName) });
    else if (option === "LANGUAGE") expectEnglish(words);
    else if (option === "DIALECT") this.#setDialect(words.integer(1, 4));
    else if (option === "PARAMS") this.#addParameters(words.nested());
    else if (option === "SCORER") this.#setScorer(words);
    // Results are never partial, so a timeout could only turn them into errors.
    else if (option === "TIMEOUT") words.integer();
    else if (option === "FORMAT") words.oneOf(["STRING"]);
    else throw REFUSED.includes(option) ? unsupported(`the option ${option}`) : words.unknownOption();
  }

  finish(): Selection {
    const parsed = parseQuery(this.#text, this.#definition, this.#options);
    const query: Query =
      this.filters.length > 0 ? { kind: "and", children: [parsed.query, ...this.filters] } : parsed.query;
    return { ...parsed, query, scorer: this.#scorer };
  }

  #set(options: Partial<QueryOptions>): void {
    this.#options = { ...this.#options, ...options };
  }

  #setSlop(slop: number): void {
    this.#set({ slop: slop < 0 ? undefined : slop });
  }

  #setDialect(dialect: number): void {
    if (dialect !== 1 && dialect !== 2) throw unsupported(`dialect ${dialect}, only 1 and 2`);
    this.#set({ dialect });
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
