/** JSON objects as rows of a table. Each becomes a hash. */
import { shorten } from "../../lib/printable-text.ts";
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import { areEncodedPairs, keysOfPairs } from "./etcd-reply.ts";
import { checkedFieldOf, checkedValue, expectedNames, JsonFields } from "./json-fields.ts";
import { type JsonRecord, type Pages, peekRecords } from "./json-pages.ts";
import { RecordReader } from "./json-records.ts";
import { JsonRules } from "./json-rules.ts";
import { fieldOf, spansOf } from "./json-text.ts";
import { bytesOf, exactValue } from "./json-values.ts";
import { hasNamedColumns, type ItemPage, mayHaveRows, type SourceOptions } from "./source.ts";
import { badInput } from "./text-file.ts";

/** The names of a row are all in memory, to find the repeated ones. */
const ROW_FIELDS_MAX = 1_250_000;
const VALUE_NAME = expectedNames(["value"]);
const HAS_VALUE =
  'this record has a field "value", unlike the first ones; import all records as hashes with --whole-rows, or that field with --value-column value';

/** Unless the options decide, the objects are rows if none of the first ones has a field `value`. */
export async function* recordsOrRows(
  job: Job,
  pages: Pages,
  options: SourceOptions,
): AsyncGenerator<ItemPage, void> {
  const [first, all] = await peekRecords(pages);
  if (options.hasWholeRows || (mayHaveRows(options) && !first.some(hasValue))) yield* rows(job, all, options);
  else if (!hasNamedColumns(options) && options.ttlColumn === undefined && areEncodedPairs(first)) {
    job.warn(
      "the records come from etcd, so the import decodes their base64; --value-column value prevents that",
    );
    yield* keysOfPairs(all, job);
  } else yield* new RecordReader(job, all, options).itemPages();
}

function hasValue({ json }: JsonRecord): boolean {
  try {
    return new JsonFields(json, VALUE_NAME).has("value");
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
}

/**
 * `hasNames`: the records are the fields of an object, whose names are the keys unless `--key-column` names
 * another field.
 */
export async function* rows(
  job: Job,
  pages: Pages,
  options: SourceOptions,
  hasNames = false,
): AsyncGenerator<ItemPage, void> {
  const rules = new JsonRules(job, options);
  for await (const page of pages) yield rowsOf(page, rules, options, hasNames);
  rules.finish();
}

function* rowsOf(
  page: readonly JsonRecord[],
  rules: JsonRules,
  options: SourceOptions,
  hasNames: boolean,
): ItemPage {
  const { keyColumn = "key", ttlColumn, hasWholeRows } = options;
  const expected = expectedNames([keyColumn, "value", ...(ttlColumn === undefined ? [] : [ttlColumn])]);
  for (const { json: member, line } of page) {
    let item: Item;
    try {
      const [name, json] = hasNames ? checkedFieldOf(member) : [undefined, member];
      if (json.length > ROW_FIELDS_MAX && !spansOf(json).drop(ROW_FIELDS_MAX).next().done)
        throw new Refusal(`the row has more than ${ROW_FIELDS_MAX} fields, which is the limit`);
      const fields = new JsonFields(json, expected);
      if (!hasWholeRows && fields.has("value")) throw badInput(line, HAS_VALUE);
      const key =
        name !== undefined && options.keyColumn === undefined
          ? bytesOf(name)
          : keyOf(fields, keyColumn, rules, line);
      if (key.length === 0) throw new Refusal("the key is empty");
      const value = { type: "hash", elements: elementsOf(json) } as const;
      item = {
        kind: "key",
        keyspace: undefined,
        key,
        value,
        ...rules.expiryOf(fields),
        line,
      };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      item = { kind: "refused", line, reason: error.message };
    }
    yield item;
  }
}

function keyOf(fields: JsonFields, column: string, rules: JsonRules, line: number): Uint8Array {
  const name = plainName(column);
  if (!fields.has(name))
    throw new Refusal(
      `the record has no field "${column}", only ${shorten(JSON.stringify(fields.names))}; --key-column names another field`,
    );
  return rules.keyOf(fields, name, line);
}

/** A null is left out. As in `JSON.parse`, the last value of a repeated name counts. */
function* elementsOf(json: string): Generator<[field: Uint8Array, value: Uint8Array], void> {
  const texts = new Map<string, string>();
  for (const [from, end] of spansOf(json)) {
    const member = json.slice(from, end).trim();
    if (member !== "") texts.set(...fieldOf(member));
  }
  for (const [name, text] of texts)
    if (text !== "null") yield [bytesOf(name), bytesOf(exactValue(checkedValue(text), 0))];
}
