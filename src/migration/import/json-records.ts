/**
 * Turns JSON records into items. A large collection has several records, each but the last with `"more":
 * true`.
 */
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import {
  type CollectionType,
  KEY_TYPE_ROWS,
  KEY_TYPES,
  type KeyType,
  keyTypeNamed,
} from "../../../protocol/key-types.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import { equalBytes, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { uncheckedDocument } from "../../redis/rdb/module-codec.ts";
import { EXPORT_FORMAT, EXPORT_VERSIONS } from "../export/json-lines.ts";
import {
  type Collection,
  type IndexItem,
  type Item,
  type KeyItem,
  Refusal,
  type RefusedItem,
  type Value,
} from "../items.ts";
import { type Job, JobError } from "../job.ts";
import { plainName } from "./csv.ts";
import { DATABASE_COLUMN, DatabaseColumn } from "./database-column.ts";
import { expectedNames, JsonFields } from "./json-fields.ts";
import type { JsonRecord } from "./json-pages.ts";
import { JsonRules } from "./json-rules.ts";
import { Oversized } from "./json-size.ts";
import { arrayOf, bytesOf, collectionOf, integerOf, unexpected } from "./json-values.ts";
import { DUMP_STATISTICS, deadlineFieldOf, dumpedExpiryOf, GEM_FIELDS, isDumpRecord } from "./redis-dump.ts";
import { hasNamedColumns, type ItemPage, type SourceOptions } from "./source.ts";
import { badInput } from "./text-file.ts";
import { type Expiry, expiryOf } from "./time-to-live.ts";

const KNOWN_FIELDS = ["keyspace", "type", "expiresAtMs", "siblings", "stream", "more", DATABASE_COLUMN];
const DOCUMENT_TYPE = KEY_TYPE_ROWS.json.redisName;
const UNUSED_FIELDS_MAX = 20;
const CONTINUED = /"more"\s*:\s*true/i;

export class RecordReader {
  readonly #job: Job;
  readonly #rules: JsonRules;
  readonly #databases: DatabaseColumn;
  readonly #keeps = (value: unknown): boolean => this.#rules.keeps(value, this.#line);
  readonly #pages: AsyncIterator<readonly JsonRecord[]>;
  readonly #keyField: string;
  readonly #valueField: string;
  readonly #isForeign: boolean;
  readonly #hasTtlColumn: boolean;
  readonly #hasValueColumn: boolean;
  readonly #usedFields: ReadonlyMap<string, string>;
  readonly #unused = new Set<string>();
  #page: readonly JsonRecord[] = [];
  #at = 0;
  #line = 0;
  #expectsEnd = false;
  /** What is known of the latest record, so that the user can exclude it. */
  #subject: Pick<RefusedItem, "key" | "type"> | undefined;
  /** The collection whose next record must follow. */
  #continued: KeyItem | undefined;

  constructor(job: Job, pages: AsyncIterator<readonly JsonRecord[]>, options: SourceOptions) {
    const { keyColumn, valueColumn, ttlColumn } = options;
    this.#rules = new JsonRules(job, options);
    this.#databases = new DatabaseColumn(job);
    this.#job = job;
    this.#pages = pages;
    this.#keyField = plainName(keyColumn ?? "key");
    this.#valueField = plainName(valueColumn ?? "value");
    this.#isForeign = hasNamedColumns(options);
    this.#hasTtlColumn = ttlColumn !== undefined;
    this.#hasValueColumn = valueColumn !== undefined;
    const used = [this.#keyField, this.#valueField, ...(this.#isForeign ? [] : KNOWN_FIELDS)];
    this.#usedFields = expectedNames(ttlColumn === undefined ? used : [...used, ttlColumn]);
  }

  async *itemPages(): AsyncGenerator<ItemPage, void> {
    while (await this.#hasRecords()) {
      yield this.#items();
      // The importer does not read a collection that exists.
      while (this.#continued !== undefined) await this.#nextPart(this.#continued);
    }
    if (this.#expectsEnd) throw badInput(this.#line, "the export is incomplete: its last line is missing");
    this.#rules.finish();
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
        // The damaged line may be the first part of a collection, whose other parts would pass for all of it.
        const isPart = !this.#isForeign && CONTINUED.test(this.#page[this.#at - 1]!.json);
        if (this.#expectsEnd || isPart) throw badInput(this.#line, error.message);
        item = { kind: "refused", ...this.#subject, line: this.#line, reason: error.message };
      }
      if (item !== undefined) yield item;
    }
  }

  #nextFields(): JsonFields {
    const { json, line } = this.#page[this.#at++]!;
    this.#line = line;
    this.#subject = undefined;
    return new JsonFields(json, this.#usedFields);
  }

  #itemOf(fields: JsonFields): Item | undefined {
    if (!fields.has(this.#keyField)) return this.#otherItemOf(fields);
    const own = (name: string): unknown => (this.#isForeign ? undefined : fields.get(name));
    const isOfGem = GEM_FIELDS.every(fields.has, fields);
    const isDumped = isOfGem || (!this.#isForeign && isDumpRecord(fields));
    if (!fields.has(this.#valueField) && !isDumped) throw missing(this.#valueField, "--value-column", fields);
    const key = this.#rules.keyOf(fields, this.#keyField, this.#line);
    this.#subject = { key, type: own("type")?.toString() };
    if (!fields.has(this.#valueField))
      throw new Refusal(
        `the record has no field "${this.#valueField}"; import the RDB file or the server that the dump comes from`,
      );
    const deadlineField = isOfGem
      ? "ttl"
      : isDumped && !this.#hasTtlColumn
        ? deadlineFieldOf(fields)
        : undefined;
    this.#noteUnused(fields, isDumped, deadlineField);
    if (isDumped) this.#rules.noteDamage(key, this.#page[this.#at - 1]!);
    const type = own("type") === undefined ? "string" : typeOf(fields);
    const deadline = own("expiresatms");
    const isWhole = type === "string" || type === "json";
    const isContinued = !isWhole && own("more") === true;
    const hasParts = !isWhole && (isContinued || fields.isLong(this.#valueField));
    const keyspace = this.#isForeign && !isOfGem ? undefined : this.#keyspaceOf(fields);
    let content: unknown;
    try {
      // A dump has the text of a document as a string.
      if (own("type") === DOCUMENT_TYPE && typeof own("value") === "string") content = own("value");
      else if (type === "json") content = fields.text(this.#valueField);
      else if (!hasParts) content = fields.exact(this.#valueField, type);
    } catch (error) {
      if (!(error instanceof Oversized)) throw error;
      return { kind: "refused", keyspace, key, type, line: this.#line, reason: error.message };
    }
    if ((type === "string" || this.#rules.omitsNulls) && !this.#keeps(content)) return undefined;
    const { omittedNulls } = this.#rules;
    let value: Value;
    if (type === "string") value = { type, bytes: bytesOf(content) };
    else if (type === "json") value = uncheckedDocument(() => utf8(content as string));
    else if (hasParts) value = { type: "parts", parts: this.#parts(fields, type) };
    else value = collectionOf(type, content, own("stream"), this.#keeps);
    const isEmpty =
      "elements" in value &&
      !KEY_TYPE_ROWS[type].survivesEmpty &&
      (value.elements as readonly unknown[]).length === 0;
    if (isEmpty && this.#rules.omittedNulls > omittedNulls) return undefined;
    const item: KeyItem = {
      kind: "key",
      keyspace,
      key,
      value,
      ...(deadline === undefined
        ? this.#expiryOf(fields, isOfGem, deadlineField)
        : { expiresAtMs: integerOf(deadline) }),
      siblings:
        own("siblings") === undefined
          ? undefined
          : arrayOf(fields.exact("siblings", "list")).filter(this.#keeps).map(bytesOf),
      line: this.#line,
    };
    if (isContinued) this.#continued = item;
    return item;
  }

  /** Only in the records of the gem is a small `ttl` known to count seconds. */
  #expiryOf(fields: JsonFields, isOfGem: boolean, deadlineField: string | undefined): Expiry {
    if (this.#hasTtlColumn || deadlineField === undefined) return this.#rules.expiryOf(fields);
    return isOfGem ? dumpedExpiryOf(fields, this.#job) : expiryOf(fields.cell(deadlineField), this.#job);
  }

  #keyspaceOf(fields: JsonFields): string | undefined {
    return (
      keyspaceOf(fields.get("keyspace")) ??
      this.#databases.keyspaceOf(fields.get(DATABASE_COLUMN), this.#line)
    );
  }

  async *#parts(first: JsonFields, type: Exclude<CollectionType, "json">): AsyncGenerator<Collection, void> {
    let length = 0;
    for (let fields = first; ; fields = await this.#nextPart(this.#continued)) {
      for (const content of fields.exactParts("value", type)) {
        const part = collectionOf(type, content, fields.get("stream"), this.#keeps);
        length += (part.elements as readonly unknown[]).length;
        if (part.type !== "stream" || fields.has("stream")) yield part;
        else yield { ...part, state: () => ({ ...part.state(), entriesAdded: length }) };
      }
      if (this.#continued === undefined) return;
    }
  }

  async #nextPart({ key, keyspace, line }: KeyItem): Promise<JsonFields> {
    try {
      if (!(await this.#hasRecords())) throw new Refusal("the file ends");
      const fields = this.#nextFields();
      const isSame =
        equalBytes(bytesOf(fields.exact("key", "string")), key) && this.#keyspaceOf(fields) === keyspace;
      if (!isSame) throw new Refusal("the record has another key");
      if (fields.get("more") !== true) this.#continued = undefined;
      return fields;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      throw badInput(this.#line, `the collection of line ${line} is incomplete: ${error.message}`);
    }
  }

  #otherItemOf(fields: JsonFields): Item | undefined {
    if (fields.has("library")) return { kind: "library", code: bytesOf(fields.get("library")) };
    const name = keyspaceOf(fields.get("keyspace"));
    if (fields.has("index") && fields.has("args")) return indexOf(fields, name);
    if (name !== undefined && typeof fields.get("options") === "object")
      return { kind: "keyspace", name, options: fields.get("options") as KeyspaceOptions };
    if (fields.get("format") !== EXPORT_FORMAT) throw missing(this.#keyField, "--key-column", fields);
    const isEnd = fields.get("end") === true;
    if (typeof fields.get("version") === "string")
      throw new JobError("BAD_INPUT", "the export has its version as text; import the original file");
    if (!isEnd && !Object.values<unknown>(EXPORT_VERSIONS).includes(fields.get("version")))
      throw new JobError("BAD_INPUT", "the export has another version; import it with a newer Flotilla");
    this.#expectsEnd = !isEnd;
    return undefined;
  }

  /** With `--value-column`, the user has chosen to leave the other fields out. */
  #noteUnused(fields: JsonFields, isDumped: boolean, deadlineField: string | undefined): void {
    for (const name of fields.names) {
      if (this.#usedFields.has(name) || this.#unused.has(name) || this.#unused.size >= UNUSED_FIELDS_MAX)
        continue;
      const plain = plainName(name);
      if (this.#usedFields.has(plain) || plain === deadlineField) continue;
      if (isDumped && (plain === DATABASE_COLUMN || DUMP_STATISTICS.includes(plain))) continue;
      this.#unused.add(name);
      const reason = `the field "${shorten(name)}" is not imported`;
      const advice = "--whole-rows imports it, and --ttl-column reads expiry times from it";
      if (this.#hasValueColumn) this.#job.warn(`line ${this.#line}: ${reason}`);
      else this.#job.omissions.add("skipped", { line: this.#line }, `${reason}; ${advice}`);
      if (name === "mod_revision")
        this.#job.warn(
          "the records come from etcd, and are stored as they are; if they are still in base64, import the unchanged output of etcdctl",
        );
    }
  }
}

function indexOf(fields: JsonFields, keyspace: string | undefined): IndexItem {
  const wordOf = (word: unknown): string => nameOfBytes(bytesOf(word));
  const wordsOf = (words: unknown): string[] => arrayOf(words ?? []).map(wordOf);
  return {
    kind: "index",
    keyspace,
    name: wordOf(fields.get("index")),
    args: wordsOf(fields.get("args")),
    added: arrayOf(fields.get("added") ?? []).map(wordsOf),
    aliases: wordsOf(fields.get("aliases")),
  };
}

function typeOf(fields: JsonFields): KeyType {
  const type = fields.get("type");
  const name = typeof type === "string" ? plainName(type) : "";
  const known = KEY_TYPES.find((own) => own === name) ?? keyTypeNamed(String(type));
  return known ?? unexpected(`one of the types ${KEY_TYPES.join(", ")}`, type);
}

function keyspaceOf(value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== "string" && typeof value !== "number") unexpected("a keyspace", value);
  return String(value) === "0" ? DEFAULT_KEYSPACE : String(value);
}

function missing(name: string, flag: string, fields: JsonFields): Refusal {
  const found = shorten(JSON.stringify(fields.names));
  return new Refusal(`the record has no field "${name}", only ${found}; ${flag} names another field`);
}
