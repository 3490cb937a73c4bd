/** Parses the arguments of FT.CREATE. The cluster stores these arguments, and each node parses them again. */
import { ADDED_FIELDS, INDEX_PREFIXES_MAX, type SearchIndex } from "../../protocol/client/search-indexes.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { type Path, parsePath } from "../data/json/path.ts";
import { JsonError } from "../data/json/text.ts";
import { UNMETERED } from "../data/work-meter.ts";
import { bytesOfName } from "../lib/bytes.ts";
import { compileExpression, type Expression } from "./aggregate/expression.ts";
import { SearchError, shown, unsupported } from "./errors.ts";
import { ENGLISH, type Language, parseLanguage } from "./language.ts";
import { Dictionary } from "./segment/dictionary.ts";
import { DEFAULT_STOP_WORDS, folded } from "./text.ts";
import { parseSpace, type Space } from "./vector/space.ts";
import { Words } from "./words.ts";

export const FIELDS_MAX = 1024;

export interface Definition {
  readonly type: "hash" | "json";
  /** As the client gave them. */
  readonly prefixes: readonly string[];
  /** The same in ascending order, without those that another prefix includes. */
  readonly keyPrefixes: readonly Uint8Array[];
  readonly fields: readonly Field[];
  readonly fieldsByName: ReadonlyMap<string, Field>;
  /** The factor of each document's score, unless the document has a value in `scoreSource`. */
  readonly defaultScore: number;
  readonly scoreSource: Source | undefined;
  readonly language: Language;
  /** `undefined` stands for the default list. */
  readonly givenStopWords: readonly string[] | undefined;
  readonly stopWords: Dictionary;
  /** The options that only tune Redis. FT.INFO repeats them. */
  readonly tuning: readonly string[];
  readonly filter: Filter | undefined;
}

/** The condition that a key must meet to belong to the index. */
export interface Filter {
  readonly text: string;
  readonly expression: Expression;
  /** The properties that it uses, except for `__key`. */
  readonly sources: ReadonlyMap<string, Source | Field>;
}

/** Where a document has a value: in a field of a hash, or at a path of a JSON document. */
export interface Source {
  readonly identifier: string;
  readonly bytes: Uint8Array;
  readonly path: Path | undefined;
  /** If set, a reply has a JSON array of all values at the path, as in dialect 3. */
  readonly selectsAll?: boolean;
  /** If set, `NUMBER_MARK` precedes a number or a boolean of JSON, so that expressions know its type. */
  readonly marksNumbers?: boolean;
}

/** The key of a document, which RETURN can ask for like a field. */
export const KEY_SOURCE: Source = { identifier: "__key", bytes: new Uint8Array(0), path: undefined };

export type FieldType = (typeof FIELD_TYPES)[number];
export type FieldFlag = (typeof FIELD_FLAGS)[FieldType][number];

export interface Field extends Source {
  /** The position in `Definition.fields`. */
  readonly number: number;
  /** The name in queries. */
  readonly name: string;
  readonly type: FieldType;
  readonly flags: ReadonlySet<FieldFlag>;
  /** For text: how often each word counts. */
  readonly weight: number;
  /** Only for text: the language of the index. */
  readonly language: Language | undefined;
  /** For tags: the byte between two tags of one value. */
  readonly separator: number | undefined;
  /** Only for vectors. */
  readonly space: Space | undefined;
}

const FIELD_TYPES = ["TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"] as const;
const COMMON_FLAGS = ["SORTABLE", "UNF", "NOINDEX", "INDEXMISSING"] as const;
const FIELD_FLAGS = {
  TEXT: [...COMMON_FLAGS, "NOSTEM", "WITHSUFFIXTRIE", "INDEXEMPTY"],
  TAG: [...COMMON_FLAGS, "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY"],
  NUMERIC: COMMON_FLAGS,
  GEO: COMMON_FLAGS,
  VECTOR: ["INDEXMISSING"],
} as const;
const TUNING = ["MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"];
const REFUSED_OPTIONS = ["TEMPORARY", "SKIPINITIALSCAN", "LANGUAGE_FIELD", "PAYLOAD_FIELD"];
const COMMA = 0x2c;

const PARSED = new WeakMap<SearchIndex, Definition>();

/** `parseDefinition` for a stored index. All users of the same object share the result. */
export function definitionOf(index: SearchIndex): Definition {
  if (!PARSED.has(index)) PARSED.set(index, parseDefinition(index.args));
  return PARSED.get(index)!;
}

/** `args` are the arguments after the name of the index. Throws `SearchError`. */
export function parseDefinition(args: readonly string[]): Definition {
  const words = new Words(args, "FT.CREATE");
  let type: Definition["type"] = "hash";
  let prefixes: readonly string[] = [];
  let defaultScore = 1;
  let language = ENGLISH;
  let scoreField: string | undefined;
  let filter: string | undefined;
  let givenStopWords: readonly string[] | undefined;
  const tuning: string[] = [];
  while (!words.take("SCHEMA")) {
    if (words.isDone) throw new SearchError("No schema found");
    const option = words.option();
    if (option === "ON") type = words.oneOf(["HASH", "JSON"]) === "HASH" ? "hash" : "json";
    else if (option === "PREFIX") prefixes = words.list();
    else if (option === "SCORE") defaultScore = words.number();
    else if (option === "SCORE_FIELD") scoreField = words.next();
    else if (option === "FILTER") filter = words.next();
    else if (option === "STOPWORDS") givenStopWords = words.list().map(folded);
    else if (option === "LANGUAGE") language = parseLanguage(words);
    // This only tunes Redis.
    else if (option === "INDEXALL") words.oneOf(["ENABLE", "DISABLE"]);
    else if (TUNING.includes(option)) tuning.push(option);
    else throw REFUSED_OPTIONS.includes(option) ? unsupported(`the option ${option}`) : words.unknownOption();
  }
  if (prefixes.length > INDEX_PREFIXES_MAX)
    throw new SearchError(`ERR an index may have at most ${INDEX_PREFIXES_MAX} prefixes`);
  if (prefixes.some(({ length }) => length > KEY_BYTES_MAX))
    throw new SearchError(`ERR a prefix may have at most ${KEY_BYTES_MAX} bytes`);
  if (!(defaultScore >= 0 && defaultScore <= 1))
    throw new SearchError("Bad arguments for SCORE: it must be from 0 to 1");
  if (prefixes.length === 0) prefixes = [""];
  const fieldsByName = parseFields(words, { type, language });
  return {
    type,
    prefixes,
    keyPrefixes: withoutNested(prefixes).map(bytesOfName),
    fields: [...fieldsByName.values()],
    fieldsByName,
    defaultScore,
    scoreSource: scoreField === undefined ? undefined : sourceOf(scoreField, type),
    language,
    givenStopWords,
    stopWords: Dictionary.of(givenStopWords ?? DEFAULT_STOP_WORDS),
    tuning,
    filter: filter === undefined ? undefined : parseFilter(filter, fieldsByName, type),
  };
}

/** Like `parseDefinition`, but the FILTER must have the strict syntax. Throws `SearchError`. */
export function parseNewDefinition(args: readonly string[]): Definition {
  const definition = parseDefinition(args);
  if (definition.filter !== undefined) compileExpression(definition.filter.text, { use() {} });
  return definition;
}

function parseFilter(text: string, fields: ReadonlyMap<string, Field>, type: Definition["type"]): Filter {
  const sources = new Map<string, Source | Field>();
  const use = (name: string): void => {
    if (name === "__key") return;
    const source = fields.get(name) ?? sourceOf(name, type);
    sources.set(name, type === "json" ? { ...source, marksNumbers: true } : source);
  };
  return { text, expression: compileExpression(text, { use, isOfIndex: true }), sources };
}

/** Throws `SearchError` for an invalid JSON path. */
export function sourceOf(identifier: string, type: Definition["type"]): Source {
  const bytes = bytesOfName(identifier);
  try {
    return { identifier, bytes, path: type === "json" ? pathOf(identifier) : undefined };
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    throw new SearchError(`Invalid JSONPath \`${shown(identifier)}\`: ${error.message}`);
  }
}

/**
 * As in Redis, `$name` is short for `$.name` here. In JSON.GET, it is a name that begins
 * with a dollar sign.
 */
function pathOf(identifier: string): Path {
  if (/^\$[^.[]/.test(identifier))
    try {
      return parsePath(bytesOfName(`$.${identifier.slice(1)}`), UNMETERED);
    } catch (error) {
      // A stored definition must still open.
      if (!(error instanceof JsonError)) throw error;
    }
  return parsePath(bytesOfName(identifier), UNMETERED);
}

type FieldContext = Pick<Definition, "type" | "language">;

function parseFields(words: Words, context: FieldContext): ReadonlyMap<string, Field> {
  const fields = new Map<string, Field>();
  if (words.isDone) throw new SearchError("Fields arguments are missing");
  while (!words.isDone) {
    words.take(ADDED_FIELDS);
    if (fields.size === FIELDS_MAX) throw new SearchError(`Schema is limited to ${FIELDS_MAX} fields`);
    const field = parseField(words, context, fields.size);
    if (fields.has(field.name)) throw new SearchError(`Duplicate field in schema - ${shown(field.name)}`);
    fields.set(field.name, field);
  }
  return fields;
}

function parseField(words: Words, { type: keyType, language }: FieldContext, number: number): Field {
  const source = sourceOf(words.next(), keyType);
  const name = words.take("AS") ? words.next() : source.identifier;
  if (words.take("GEOSHAPE")) throw unsupported("the field type GEOSHAPE");
  const type = FIELD_TYPES.find((known) => words.take(known));
  if (type === undefined) throw new SearchError(`Invalid field type for field \`${shown(name)}\``);
  const space = type === "VECTOR" ? parseSpace(words) : undefined;
  const flags = new Set<FieldFlag>();
  let weight = 1;
  let separator = type === "TAG" && keyType === "hash" ? COMMA : undefined;
  for (;;) {
    const option = words.peek();
    const flag = (FIELD_FLAGS[type] as readonly FieldFlag[]).find((known) => known === option);
    if (flag !== undefined) flags.add(words.option() as FieldFlag);
    else if (type === "TEXT" && option === "WEIGHT") weight = parseWeight(words);
    else if (type === "TEXT" && option === "PHONETIC") throw unsupported("the option PHONETIC");
    else if (type === "TAG" && option === "SEPARATOR") separator = parseSeparator(words);
    else
      return {
        ...source,
        number,
        name,
        type,
        flags,
        weight,
        separator,
        space,
        language: type === "TEXT" ? language : undefined,
      };
  }
}

function parseWeight(words: Words): number {
  words.option();
  const weight = words.number();
  return weight >= 0 && weight <= 1e6 ? weight : words.fail("it must be from 0 to 1000000");
}

function parseSeparator(words: Words): number {
  words.option();
  const separator = words.next();
  return separator.length === 1 ? separator.charCodeAt(0) : words.fail("it must be a single character");
}

function withoutNested(prefixes: readonly string[]): readonly string[] {
  const kept: string[] = [];
  for (const prefix of prefixes.toSorted())
    if (kept.length === 0 || !prefix.startsWith(kept.at(-1)!)) kept.push(prefix);
  return kept;
}
