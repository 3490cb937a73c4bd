/** Turns JSON records into items. A large collection has several records, each but the last with `"more": true`. */
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { EXPORT_FORMAT, EXPORT_VERSION } from "../export/json-lines.ts";
import { type Collection, type Item, type KeyItem, Refusal } from "../items.ts";
import { type Job, JobError } from "../job.ts";
import { plainName } from "./csv.ts";
import { fieldOf, membersOf } from "./json-text.ts";
import { arrayOf, bytesOf, COLLECTION_TYPES, collectionOf, integerOf, unexpected } from "./json-values.ts";
import type { Batch, SourceOptions } from "./source.ts";
import { badInput } from "./text-file.ts";

export interface JsonRecord {
  readonly json: string;
  readonly line: number;
}

/** By `plainName`, the text of each field. */
type Fields = ReadonlyMap<string, string>;

const KNOWN_FIELDS = ["keyspace", "type", "expiresatms", "siblings", "stream", "more"];
const UNUSED_FIELDS_MAX = 20;

export class RecordReader {
  readonly #job: Job;
  readonly #pages: AsyncIterator<readonly JsonRecord[]>;
  readonly #keyField: string;
  readonly #valueField: string;
  /** With other names for key and value, a field such as `type` is the user's own data. */
  readonly #isForeign: boolean;
  readonly #usedFields: Set<string>;
  readonly #unused = new Set<string>();
  #page: readonly JsonRecord[] = [];
  #at = 0;
  #line = 0;
  #expectsEnd = false;
  /** The collection whose next record must follow. */
  #continued: KeyItem | undefined;

  constructor(
    job: Job,
    pages: AsyncIterator<readonly JsonRecord[]>,
    { keyColumn, valueColumn }: SourceOptions,
  ) {
    this.#job = job;
    this.#pages = pages;
    this.#keyField = plainName(keyColumn ?? "key");
    this.#valueField = plainName(valueColumn ?? "value");
    this.#isForeign = keyColumn !== undefined || valueColumn !== undefined;
    this.#usedFields = new Set([this.#keyField, this.#valueField, ...(this.#isForeign ? [] : KNOWN_FIELDS)]);
  }

  async *batches(): AsyncGenerator<Batch, void> {
    while (await this.#hasRecords()) {
      yield this.#items();
      // The importer does not read a collection that exists.
      while (this.#continued !== undefined) await this.#nextPart(this.#continued);
    }
    if (this.#expectsEnd) throw badInput(this.#line, "the export is incomplete: its last line is missing");
  }

  async #hasRecords(): Promise<boolean> {
    while (this.#at === this.#page.length) {
      const { done, value } = await this.#pages.next();
      if (done) return false;
      this.#page = value;
      this.#at = 0;
    }
    return true;
  }

  *#items(): Generator<Item, void> {
    while (this.#at < this.#page.length && this.#continued === undefined) {
      let item: Item | undefined;
      try {
        item = this.#itemOf(this.#nextFields());
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        // The damaged line of an export may be the first part of a collection, whose other parts would pass for all of it.
        if (this.#expectsEnd) throw badInput(this.#line, error.message);
        item = { kind: "refused", line: this.#line, reason: error.message };
      }
      if (item !== undefined) yield item;
    }
  }

  #nextFields(): Fields {
    const { json, line } = this.#page[this.#at++]!;
    this.#line = line;
    try {
      JSON.parse(json);
    } catch (error) {
      throw new Refusal(shorten((error as Error).message));
    }
    if (!json.startsWith("{")) unexpected("an object", json);
    const fields = new Map<string, string>();
    for (const member of membersOf(json)) {
      const [name, value] = fieldOf(member);
      const plain = this.#usedFields.has(name) ? name : plainName(name);
      if (fields.has(plain) && this.#usedFields.has(plain))
        throw new Refusal(`the field "${shorten(name)}" occurs twice`);
      fields.set(plain, value);
    }
    return fields;
  }

  #itemOf(fields: Fields): Item | undefined {
    const keyJson = fields.get(this.#keyField);
    if (keyJson === undefined) return this.#otherItemOf(fields);
    const valueJson = fields.get(this.#valueField);
    if (valueJson === undefined) throw missing(this.#valueField, "--value-column", fields);
    if (keyJson === "null") throw new Refusal("the key is null");
    this.#noteUnused(fields);
    const own = (name: string): unknown => (this.#isForeign ? undefined : parsed(fields, name));
    const type = String(own("type") ?? "string").toLowerCase();
    const deadline = own("expiresatms");
    const common = {
      kind: "key",
      keyspace: keyspaceOf(own("keyspace")),
      key: bytesOf(keyJson),
      expiresAtMs: deadline === undefined ? undefined : integerOf(deadline),
      line: this.#line,
    } as const;
    if (type === "string") {
      const siblings =
        own("siblings") === undefined ? undefined : arrayOf(fields.get("siblings")!).map(bytesOf);
      return { ...common, value: { type, bytes: bytesOf(valueJson) }, siblings };
    }
    if (!COLLECTION_TYPES.includes(type))
      unexpected(`the type string, ${COLLECTION_TYPES.join(", ")}`, fields.get("type"));
    if (own("more") !== true)
      return { ...common, value: collectionOf(type, valueJson, fields.get("stream")) };
    const item: KeyItem = { ...common, value: { type: "parts", parts: this.#parts(fields) } };
    this.#continued = item;
    return item;
  }

  async *#parts(first: Fields): AsyncGenerator<Collection, void> {
    const type = String(parsed(first, "type")).toLowerCase();
    let length = 0;
    for (let fields = first; ; fields = await this.#nextPart(this.#continued)) {
      const part = collectionOf(type, fields.get("value") ?? "nothing", fields.get("stream"));
      length += (part.elements as readonly unknown[]).length;
      if (part.type !== "stream" || fields.has("stream")) yield part;
      else yield { ...part, state: () => ({ ...part.state(), entriesAdded: length }) };
      if (this.#continued === undefined) return;
    }
  }

  async #nextPart({ key, keyspace, line }: KeyItem): Promise<Fields> {
    try {
      if (!(await this.#hasRecords())) throw new Refusal("the file ends");
      const fields = this.#nextFields();
      const isSame =
        equalBytes(bytesOf(fields.get("key") ?? "null"), key) &&
        keyspaceOf(parsed(fields, "keyspace")) === keyspace;
      if (!isSame) throw new Refusal("the record has another key");
      if (parsed(fields, "more") !== true) this.#continued = undefined;
      return fields;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      throw badInput(this.#line, `the collection of line ${line} is incomplete: ${error.message}`);
    }
  }

  #otherItemOf(fields: Fields): Item | undefined {
    if (fields.has("library")) return { kind: "library", code: bytesOf(fields.get("library")!) };
    const name = keyspaceOf(parsed(fields, "keyspace"));
    if (name !== undefined && fields.get("options")?.startsWith("{"))
      return { kind: "keyspace", name, options: parsed(fields, "options") as KeyspaceOptions };
    if (parsed(fields, "format") !== EXPORT_FORMAT) throw missing(this.#keyField, "--key-column", fields);
    const isEnd = parsed(fields, "end") === true;
    if (!isEnd && parsed(fields, "version") !== EXPORT_VERSION)
      throw new JobError("BAD_INPUT", "the export has another version; import it with a newer Flotilla");
    this.#expectsEnd = !isEnd;
    return undefined;
  }

  #noteUnused(fields: Fields): void {
    for (const name of fields.keys()) {
      if (this.#usedFields.has(name) || this.#unused.has(name) || this.#unused.size >= UNUSED_FIELDS_MAX)
        continue;
      this.#unused.add(name);
      this.#job.warn(`line ${this.#line}: the field "${shorten(name)}" is not imported`);
    }
  }
}

function parsed(fields: Fields, name: string): unknown {
  const json = fields.get(name);
  return json === undefined ? undefined : (JSON.parse(json) ?? undefined);
}

function keyspaceOf(value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== "string" && typeof value !== "number") unexpected("a keyspace", JSON.stringify(value));
  return String(value) === "0" ? DEFAULT_KEYSPACE : String(value);
}

function missing(name: string, flag: string, fields: Fields): Refusal {
  const found = shorten(JSON.stringify([...fields.keys()]));
  return new Refusal(`the record has no field "${name}", only ${found}; ${flag} names another field`);
}
