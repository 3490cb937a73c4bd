/** Reads the definitions of search indexes with FT._LIST and FT.INFO, from Flotilla or Redis. */
import { quoteKey } from "../../protocol/quote-key.ts";
import type { Client } from "../client/cluster-client.ts";
import { bytesOfName, nameOfBytes, utf8 } from "../lib/bytes.ts";
import { shorten } from "../lib/printable-text.ts";
import { type IndexItem, Refusal, type RefusedItem } from "./items.ts";
import type { Job } from "./job.ts";
import { isRejection, retrying } from "./retries.ts";

/**
 * A reply in the form of RESP2, in which a map is a list of names and values. Each value is a byte string.
 */
export type Plain = string | readonly Plain[];

/** Runs a command whose words are byte strings. Throws `Refusal` with the text of an error reply. */
export type Ask = (...words: readonly string[]) => Promise<Plain>;

/** The options of FT.CREATE by their names in FT.INFO, each with the value that Redis reports without it. */
const OPTIONS: Readonly<Record<string, readonly [option: string, standard?: string]>> = {
  key_type: ["ON"],
  filter: ["FILTER", ""],
  default_language: ["LANGUAGE", "english"],
  language_field: ["LANGUAGE_FIELD", "__language"],
  default_score: ["SCORE", "1"],
  score_field: ["SCORE_FIELD"],
  payload_field: ["PAYLOAD_FIELD", "__payload"],
};
const VECTOR_OPTIONS = ["data_type", "dim", "distance_metric", "M", "ef_construction"];
/** FT.CREATE would take a field with such a name for an option of the previous field. */
const FIELD_OPTION =
  /^(CASESENSITIVE|INDEX(EMPTY|MISSING)|NO(INDEX|STEM)|PHONETIC|SEPARATOR|SORTABLE|UNF|WEIGHT|WITHSUFFIXTRIE)$/i;
/** The second wording is that of Upstash. */
const UNKNOWN_COMMAND = /^ERR (unknown|command (is )?not available)/i;
/** The settings of an index of valkey-search that Flotilla lacks, each with its option and its default. */
const VALKEY_OPTIONS = [
  ["punctuation", "PUNCTUATION", ",.<>{}[]\"':;!@#$%^&*()-+=~/\\|?"],
  ["min_stem_size", "MINSTEMSIZE", "4"],
] as const;
/** By their names in FT.INFO, where they have the value 0 or 1. */
const VALKEY_FLAGS = {
  CASESENSITIVE: "CASESENSITIVE",
  NO_STEM: "NOSTEM",
  WITH_SUFFIX_TRIE: "WITHSUFFIXTRIE",
};

export async function readIndexes(
  ask: Ask,
  keyspace: string | undefined,
): Promise<(IndexItem | RefusedItem)[]> {
  const items: (IndexItem | RefusedItem)[] = [];
  try {
    for (const name of await indexNames(ask)) {
      const index = await readIndex(ask, name);
      if (index === undefined) continue;
      // Kvrocks describes the fields in a form of its own.
      const reason = `${describeIndex(name)}: FT.INFO does not describe its fields; run FT.CREATE again`;
      const hasFields = index.args.at(-1) !== "SCHEMA";
      items.push(
        hasFields ? { ...index, keyspace } : { kind: "refused", keyspace, omission: "indexes", reason },
      );
    }
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    const reason = `search indexes, if there are any: ${shorten(error.message)}`;
    items.push({ kind: "refused", keyspace, omission: "indexes", reason });
  }
  return items;
}

/** A server or a keyspace without search has no indexes. */
export async function indexNames(ask: Ask): Promise<readonly string[]> {
  const names = ask("FT._LIST")
    .catch(ignoring(UNKNOWN_COMMAND))
    .catch(ignoring(/^ERR search /));
  return listOf(await names).map(String);
}

/** Whether an error reply says that the server lacks the command. */
export function isUnknownCommand(error: string): boolean {
  return UNKNOWN_COMMAND.test(error);
}

/** `name` may be an alias. Returns `undefined` if there is no such index. */
export async function readIndex(ask: Ask, name: string): Promise<IndexItem | undefined> {
  const reply = await ask("FT.INFO", name).catch(
    ignoring(/unknown index name|no such index|index (with name .* )?not found/is),
  );
  if (reply === undefined) return undefined;
  const info = mapOf(reply);
  const definition = mapOf(info.get("index_definition"));
  const groups = [[...optionsOf(definition), ...listOf(info.get("index_options")).map(String)]];
  for (const [setting, option, standard] of VALKEY_OPTIONS)
    if ((info.get(setting) ?? standard) !== standard) groups[0]!.push(option, String(info.get(setting)));
  groups[0]!.push(...withCount("STOPWORDS", info.get("stopwords_list") ?? info.get("stop_words")), "SCHEMA");
  const attributes = listOf(info.get("attributes"));
  const fields = (info.has("backfill_in_progress") ? attributes.map(fromValkey) : attributes).map(fieldOf);
  for (const [at, field] of fields.entries()) {
    if (at > 0 && FIELD_OPTION.test(field[0]!)) groups.push([]);
    groups.at(-1)!.push(...field);
  }
  return {
    kind: "index",
    keyspace: undefined,
    name: String(info.get("index_name")),
    args: groups[0]!,
    added: groups.slice(1),
    aliases: listOf(info.get("aliases")).map(String),
  };
}

function optionsOf(definition: ReadonlyMap<Plain, Plain>): string[] {
  const options = Object.entries(OPTIONS).flatMap(([name, [option, standard]]) => {
    const value = definition.get(name);
    return value === undefined || value === standard ? [] : [option, String(value)];
  });
  return [...options, ...withCount("PREFIX", definition.get("prefixes"))];
}

function fieldOf(attribute: Plain): string[] {
  const all = mapOf(attribute);
  const [identifier, name, type] = ["identifier", "attribute", "type"].map((key) => String(all.get(key)));
  const head = [identifier!, ...(name === identifier ? [] : ["AS", name!]), type!];
  // The options follow the type as in FT.CREATE, but RESP3 has the flags in a list of their own.
  const options = listOf(attribute).slice(6).flat().map(String);
  if (type !== "VECTOR")
    return head.concat(
      options.filter((word, at) => word !== "flags" && word !== "" && options[at + 1] !== ""),
    );
  const space = VECTOR_OPTIONS.filter((key) => all.has(key)).flatMap((key) => [
    key.replace("data_", "").toUpperCase(),
    String(all.get(key)),
  ]);
  const flags = options.filter((word) => word === "INDEXMISSING");
  return [...head, ...withCount(String(all.get("algorithm") ?? "FLAT"), space), ...flags];
}

/** Brings a field of valkey-search into the form of RediSearch, and drops its statistics. */
function fromValkey(attribute: Plain): Plain {
  const all = mapOf(attribute);
  const space = mapOf(all.get("index"));
  const algorithm = mapOf(space.get("algorithm"));
  const settings = {
    ...Object.fromEntries(
      ["identifier", "attribute", "type", "SEPARATOR", "WEIGHT"].map((key) => [key, all.get(key)]),
    ),
    algorithm: algorithm.get("name"),
    data_type: space.get("data_type"),
    dim: space.get("dimensions"),
    distance_metric: space.get("distance_metric"),
    M: algorithm.get("m"),
    ef_construction: algorithm.get("ef_construction"),
  };
  return [
    ...Object.entries(settings).flatMap(([key, value]) => (value === undefined ? [] : [key, value])),
    // Before version 1.2, a flag had no value.
    ...Object.entries(VALKEY_FLAGS).flatMap(([key, flag]) =>
      all.has(key) && all.get(key) !== "0" ? [flag] : [],
    ),
  ];
}

function withCount(option: string, words: Plain | undefined): string[] {
  return words === undefined ? [] : [option, `${listOf(words).length}`, ...listOf(words).map(String)];
}

function listOf(reply: Plain | undefined): readonly Plain[] {
  return typeof reply === "object" ? reply : [];
}

function mapOf(reply: Plain | undefined): ReadonlyMap<Plain, Plain> {
  return new Map(listOf(reply).flatMap((key, at, all) => (at % 2 === 0 ? [[key, all[at + 1] ?? ""]] : [])));
}

/** Returns a handler for the failure of an `Ask`, which accepts the error replies that match `pattern`. */
export function ignoring(pattern: RegExp): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof Refusal && pattern.test(error.message))) throw error;
  };
}

export function askerOf(job: Job, client: Client): Ask {
  return async (...words) => {
    try {
      return plainOf(await retrying(job, () => client.commandBytes(words.map(bytesOfName))), utf8);
    } catch (error) {
      throw isRejection(error) ? new Refusal(error.message) : error;
    }
  };
}

/** `encode` turns a simple string back into its bytes. */
export function plainOf(reply: unknown, encode: (text: string) => Uint8Array): Plain {
  const items = reply instanceof Map ? [...reply].flat() : reply;
  if (Array.isArray(items)) return items.map((item) => plainOf(item, encode));
  return nameOfBytes(reply instanceof Uint8Array ? reply : encode(String(reply)));
}

/** For messages: `the search index "books"`. */
export function describeIndex(name: string): string {
  return `the search index ${quoteKey(bytesOfName(name))}`;
}
