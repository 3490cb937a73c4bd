/** JSON objects as rows of a table. Each becomes a hash. */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { shorten } from "../../lib/printable-text.ts";
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import { JsonFields } from "./json-fields.ts";
import { type JsonRecord, RecordReader } from "./json-records.ts";
import { fieldOf, membersOf } from "./json-text.ts";
import { bytesOf, exactValue } from "./json-values.ts";
import { type Batch, mayHaveRows, type SourceOptions } from "./source.ts";
import { badInput, startingWith } from "./text-file.ts";

type Pages = AsyncGenerator<readonly JsonRecord[], void>;

const NO_NAMES: ReadonlyMap<string, string> = new Map();
const HAS_VALUE =
  'this record has a field "value", unlike the first ones; import all records as hashes with --whole-rows, or that field with --value-column value';

/** Unless the options decide, the objects are rows if none of the first ones has a field `value`. */
export async function* recordsOrRows(
  job: Job,
  pages: Pages,
  options: SourceOptions,
): AsyncGenerator<Batch, void> {
  let first: readonly JsonRecord[] | undefined = [];
  while (first?.length === 0) first = (await pages.next()).value ?? undefined;
  if (first === undefined) return;
  const all = startingWith(first, pages);
  if (options.hasWholeRows || (mayHaveRows(options) && !first.some(hasValue)))
    for await (const page of all) yield rowsOf(page, options);
  else yield* new RecordReader(job, all, options).batches();
}

function hasValue({ json }: JsonRecord): boolean {
  try {
    return new JsonFields(json, NO_NAMES).has("value");
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
}

function* rowsOf(page: readonly JsonRecord[], { keyColumn = "key", hasWholeRows }: SourceOptions): Batch {
  for (const { json, line } of page) {
    let item: Item;
    try {
      const fields = new JsonFields(json, NO_NAMES);
      if (!hasWholeRows && fields.has("value")) throw badInput(line, HAS_VALUE);
      const key = keyOf(fields, keyColumn);
      const value = { type: "hash", elements: elementsOf(json, fields) } as const;
      item = { kind: "key", keyspace: undefined, key, value, expiresAtMs: undefined, line };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      item = { kind: "refused", line, reason: error.message };
    }
    yield item;
  }
}

function keyOf(fields: JsonFields, column: string): Uint8Array {
  const name = plainName(column);
  if (!fields.has(name))
    throw new Refusal(
      `the record has no field "${column}", only ${shorten(JSON.stringify(fields.names))}; --key-column names another field`,
    );
  if (fields.get(name) === undefined) throw new Refusal("the key is null");
  const key = bytesOf(fields.exact(name, "string"));
  if (key.length === 0) throw new Refusal("the key is empty");
  return key;
}

/** A null is left out. As in `JSON.parse`, the last value of a repeated name counts. */
function elementsOf(json: string, fields: JsonFields): [field: Uint8Array, value: Uint8Array][] {
  // `JsonFields` checks the size and the syntax of a long value only when it is read.
  if (json.length > VALUE_BYTES_MAX) for (const name of fields.names) fields.exact(plainName(name), "string");
  return [...new Map(membersOf(json).map(fieldOf))]
    .filter(([, text]) => text !== "null")
    .map(([name, text]) => [bytesOf(name), bytesOf(exactValue(text, 0))]);
}
