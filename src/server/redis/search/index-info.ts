/** FT.INFO. Programs read the description of an index by position, so its order is that of Redis. */

import { isUtf8 } from "node:buffer";
import type { SearchIndex } from "../../../../protocol/client/search-indexes.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName, fromUtf8 } from "../../../lib/bytes.ts";
import { definitionOf, type Field, type FieldFlag } from "../../../search/definition.ts";
import { ENGLISH } from "../../../search/language.ts";
import type { IndexFigures } from "../../../search/results.ts";
import type { Space } from "../../../search/vector/space.ts";
import type { CommandContext } from "../context.ts";
import { CURSORS_MAX, type CursorCounts } from "./cursors.ts";
import { searchGroups } from "./fan-out.ts";
import type { GroupSearch } from "./group-search.ts";
import { findIndex } from "./index-lookup.ts";

/** A string is a byte string, and a number an integer. `flags` follow the entries of a map in RESP2. */
type Item =
  | string
  | number
  | readonly Item[]
  | { readonly double: number }
  | { readonly pairs: Readonly<Record<string, Item>>; readonly flags?: readonly string[] };

const MIB = 1024 * 1024;
const FLAG_ORDER: readonly FieldFlag[] = [
  "CASESENSITIVE",
  "SORTABLE",
  "UNF",
  "NOSTEM",
  "NOINDEX",
  "WITHSUFFIXTRIE",
  "INDEXEMPTY",
  "INDEXMISSING",
];

/** These describe Redis' own data structures. They are always zero, and only keep later entries in place. */
const REDIS_STATISTICS: Readonly<Record<string, Item>> = {
  max_doc_id: 0,
  num_terms: 0,
  num_records: 0,
  inverted_sz_mb: { double: 0 },
  vector_index_sz_mb: { double: 0 },
  total_inverted_index_blocks: 0,
  offset_vectors_sz_mb: { double: 0 },
  doc_table_size_mb: { double: 0 },
  sortable_values_size_mb: { double: 0 },
  key_table_size_mb: { double: 0 },
  records_per_doc_avg: { double: 0 },
  bytes_per_record_avg: { double: 0 },
  offsets_per_term_avg: { double: 0 },
  offset_bits_per_record_avg: { double: 0 },
};

export function info(context: CommandContext, [name]: readonly string[], position: number): Promise<void> {
  const find = (): Promise<SearchIndex> => findIndex(context, name!, "Unknown index name");
  return searchGroups(context, find, async ({ index, open }) => {
    const figures = await Promise.all(open("info").map(figuresOf));
    const cursors = context.server.searchCursors.count(index.id);
    const pairs = { ...descriptionOf(index), ...progressOf(figures, cursors), ...detailsOf(index, figures) };
    writeItem(context.begin(position), { pairs });
    context.end(position);
  });
}

/** Waits for a short build, and reports the progress of a longer one. */
async function figuresOf(group: GroupSearch): Promise<IndexFigures> {
  do await group.fetch();
  while (!group.isDone && !group.figures!.isBuilding);
  return group.isDone ? { ...group.figures!, documents: group.total, isBuilding: false } : group.figures!;
}

function descriptionOf(index: SearchIndex): Record<string, Item> {
  const { type, prefixes, defaultScore, scoreSource, tuning, fields, filter, language } = definitionOf(index);
  const definition = {
    key_type: type.toUpperCase(),
    prefixes,
    ...(filter && { filter: filter.text }),
    ...(language !== ENGLISH && { default_language: language.name }),
    default_score: { double: defaultScore },
    ...(scoreSource && { score_field: scoreSource.identifier }),
  };
  return {
    index_name: index.name,
    index_options: tuning,
    index_definition: { pairs: definition },
    attributes: fields.map(attributeOf),
  };
}

function attributeOf({ identifier, name, type, weight, separator, flags, space }: Field): Item {
  const pairs = {
    identifier,
    attribute: name,
    type,
    ...(type === "TEXT" && { WEIGHT: { double: weight } }),
    ...(type === "TAG" && { SEPARATOR: separator === undefined ? "" : String.fromCharCode(separator) }),
    ...(space && describeSpace(space)),
  };
  // Redis reports UNF for every sortable value that it does not convert to lower case.
  const isRaw = flags.has("SORTABLE") && (type === "NUMERIC" || flags.has("CASESENSITIVE"));
  return { pairs, flags: FLAG_ORDER.filter((flag) => flags.has(flag) || (flag === "UNF" && isRaw)) };
}

function describeSpace({ algorithm, numberType, dimensions, metric, tuning }: Space): Record<string, Item> {
  const setting = (name: string, standard: number): number =>
    Number.parseInt(tuning.get(name) ?? "", 10) || standard;
  return {
    algorithm,
    data_type: numberType,
    dim: dimensions,
    distance_metric: metric,
    ...(algorithm === "HNSW" && { M: setting("M", 16), ef_construction: setting("EF_CONSTRUCTION", 200) }),
  };
}

/**
 * Version 4 of node-redis reads these entries by position, and throws if the reply ends before them. go-redis
 * reads the values of `cursor_stats` by position, and panics if one is missing.
 */
function progressOf(groups: readonly IndexFigures[], cursors: CursorCounts): Record<string, Item> {
  const documents = sumOf(groups, (group) => group.documents);
  const pending = sumOf(groups, (group) => (group.isBuilding ? Math.max(1, group.pendingDocuments) : 0));
  return {
    num_docs: documents,
    ...REDIS_STATISTICS,
    hash_indexing_failures: sumOf(groups, (group) => group.failures),
    indexing: Number(pending > 0),
    percent_indexed: { double: pending === 0 ? 1 : documents / (documents + pending) },
    gc_stats: { pairs: {} },
    cursor_stats: {
      // A cursor holds finished rows, so it is always idle.
      pairs: {
        global_idle: cursors.all,
        global_total: cursors.all,
        index_capacity: CURSORS_MAX,
        index_total: cursors.ofIndex,
      },
    },
  };
}

/** Optional entries come after those of `progressOf`, so that they shift none of them. */
function detailsOf(index: SearchIndex, groups: readonly IndexFigures[]): Record<string, Item> {
  const { givenStopWords } = definitionOf(index);
  const { message = "N/A", key = "N/A" } = groups.find(({ lastFailure }) => lastFailure)?.lastFailure ?? {};
  const errors = {
    "indexing failures": sumOf(groups, (group) => group.failures),
    "last indexing error": Buffer.from(message).toString("latin1"),
    "last indexing error key": key,
    "background indexing status": "OK",
  };
  return {
    ...(givenStopWords && { stopwords_list: givenStopWords }),
    ...(index.aliases?.[0] !== undefined && { aliases: index.aliases }),
    total_index_memory_sz_mb: { double: sumOf(groups, (group) => group.bytes) / MIB },
    missing_index_memory_sz_mb: { double: sumOf(groups, (group) => group.missingBytes) / MIB },
    "Index Errors": { pairs: errors },
  };
}

function sumOf(groups: readonly IndexFigures[], figure: (group: IndexFigures) => number): number {
  return groups.reduce((total, group) => total + figure(group), 0);
}

function writeItem(writer: RespWriter, item: Item): void {
  if (typeof item === "string") writeName(writer, item);
  else if (typeof item === "number") writer.integer(item);
  else if ("double" in item) writer.double(item.double);
  else if ("pairs" in item) {
    const { pairs, flags } = item;
    const hasMap = writer.protocolVersion === 3;
    const items = Object.entries(hasMap && flags !== undefined ? { ...pairs, flags } : pairs).flat(1);
    if (!hasMap) writeItem(writer, [...items, ...(flags ?? [])]);
    else {
      writer.mapHeader(items.length / 2);
      for (const each of items) writeItem(writer, each);
    }
  } else {
    writer.arrayHeader(item.length);
    for (const each of item) writeItem(writer, each);
  }
}

/** Redis sends names as simple strings. A name that cannot be one is sent as a bulk string. */
export function writeName(writer: RespWriter, name: string): void {
  const bytes = bytesOfName(name);
  if (isUtf8(bytes) && !/[\r\n]/.test(name)) writer.simple(fromUtf8(bytes));
  else writer.bulk(bytes);
}
