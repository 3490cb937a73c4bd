/**
 * The JSON of tools that dump Redis. The Ruby gem redis-dump writes records, which `RecordReader` reads.
 * RIOT, redis-rdb-cli and the Go program `rdb` write similar ones:
 *
 *     {"db":0,"key":"u","ttl":60,"type":"hash","value":{"a":"b"},"size":2}
 *
 * The npm package redis-dump and Python's redis-dump-load write one object, whose fields describe keys:
 *
 *     {"u":{"type":"hash","value":{"a":"b"},"ttl":60}}
 */
import { type Collection, type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import { checkedFieldOf, expectedNames, JsonFields } from "./json-fields.ts";
import type { JsonRecord } from "./json-pages.ts";
import type { JsonRules } from "./json-rules.ts";
import { arrayOf, bytesOf, collectionOf, integerOf, unexpected } from "./json-values.ts";
import type { ItemPage } from "./source.ts";
import { type Expiry, expiryAfter, isUnambiguous, NO_EXPIRY } from "./time-to-live.ts";

/** The start of a record of the gem. */
export const GEM_START =
  /^\s*\{\s*"db"\s*:\s*\d+\s*,\s*"key"\s*:\s*".*?"\s*,\s*"ttl"[^,]*,\s*"type"[^,]*,\s*"value"/;
export const GEM_FIELDS = ["db", "ttl", "type", "size"];
/** What the tools add to a record, although it is no part of the key. */
export const DUMP_STATISTICS = ["size", "encoding", "event", "time", "timestamp", "memoryusage"];
const DEADLINE_FIELDS = ["ttl", "expiry", "expiration"];
/** An export of Flotilla has none of these. */
const DUMP_SIGNS = ["db", "ttl", "event", "memoryusage"];

const DESCRIPTION_FIELDS = expectedNames(["type", "value", "ttl", "expireat"]);
const TYPES = ["string", "list", "set", "hash", "zset"] as const;
const SAMPLE_FIELDS = 100;
/** A member is always a string, so a pair that begins otherwise begins with its score. */
const SCORE_FIRST = /^\[\s*\[\s*[^\s"{]/;
const STRING_OR_INFINITY = /"[^"\\]*(?:\\.[^"\\]*)*"|-?Infinity/g;

type DumpType = (typeof TYPES)[number];

export function isDumpRecord(fields: JsonFields): boolean {
  return fields.has("type") && DUMP_SIGNS.some(fields.has, fields);
}

/** The field of a dump's record that says when the key expires, unless its unit is unknown. */
export function deadlineFieldOf(fields: JsonFields): string | undefined {
  return DEADLINE_FIELDS.find((name) => fields.has(name) && isUnambiguous(fields.cell(name)));
}

/**
 * Whether the first fields of an object all describe keys. A user's own object may look the same, so a notice
 * says how the file is read.
 */
export function isDump(members: readonly JsonRecord[], job: Job): boolean {
  const sample = members.slice(0, SAMPLE_FIELDS);
  const other = sample.find((member) => !isDescription(member));
  if (!sample.some(isDescription)) return false;
  const advice = "to store the descriptions as text, convert the file with jq 'map_values(tojson)'";
  if (other === undefined)
    job.warn(`the file has the form of redis-dump, so each field describes a key; ${advice}`);
  else {
    const reason = `this field does not describe a key as redis-dump does, although others do, so all fields are stored as text. For a dump, remove the field; ${advice}`;
    job.omissions.add("unchecked", { line: other.line }, reason);
  }
  return other === undefined;
}

/** The keys that the fields of a dump's object describe. */
export function* describedKeys(members: readonly JsonRecord[], rules: JsonRules, job: Job): ItemPage {
  for (const { json, line } of members) {
    let item: Item;
    try {
      const { name, type, fields } = descriptionOf(json);
      const content = type === "string" ? fields.exact("value", type) : undefined;
      if (!rules.keeps(content, line)) continue;
      item = {
        kind: "key",
        keyspace: undefined,
        key: bytesOf(name),
        value:
          type === "string"
            ? { type, bytes: bytesOf(content) }
            : { type: "parts", parts: partsOf(fields, type, rules, line) },
        ...dumpedExpiryOf(fields, job),
        line,
      };
      rules.noteDamage(item.key, { json, line });
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      item = { kind: "refused", line, reason: error.message };
    }
    yield item;
  }
}

/**
 * `ttl` is the reply of `TTL`, so 0 and -2 stand for a key that has expired by now. redis-dump-load adds
 * `expireat`, and gives both a fraction. Throws `Refusal`.
 */
export function dumpedExpiryOf(fields: JsonFields, job: Job): Expiry {
  const ttl = fields.get("ttl") ?? -1;
  if (ttl === -1 || ttl === "-1") return NO_EXPIRY;
  const deadline = fields.get("expireat");
  const given = deadline ?? ttl;
  const seconds = typeof given === "number" ? given : integerOf(given);
  return deadline === undefined ? expiryAfter(seconds, job) : { expiresAtMs: Math.round(seconds * 1000) };
}

function isDescription({ json }: JsonRecord): boolean {
  try {
    descriptionOf(json);
    return true;
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
}

function descriptionOf(member: string): { name: string; type: DumpType; fields: JsonFields } {
  const [name, json] = checkedFieldOf(member);
  const fields = new JsonFields(withQuotedInfinities(json), DESCRIPTION_FIELDS);
  if (!fields.has("value") || !fields.names.every((field) => DESCRIPTION_FIELDS.has(field)))
    unexpected('the fields "type" and "value", as redis-dump writes them', fields.names);
  const written = fields.get("type");
  const type = TYPES.find((each) => each === plainName(typeof written === "string" ? written : ""));
  return {
    name,
    fields,
    type: type ?? unexpected(`one of the types ${TYPES.join(", ")}`, written),
  };
}

/** Python writes an infinite score as `Infinity`, which is not JSON. */
function withQuotedInfinities(json: string): string {
  if (!/Infinity\s*\]/.test(json)) return json;
  return json.replace(STRING_OR_INFINITY, (token) => (token.startsWith('"') ? token : `"${token}"`));
}

async function* partsOf(
  fields: JsonFields,
  type: Exclude<DumpType, "string">,
  rules: JsonRules,
  line: number,
): AsyncGenerator<Collection, void> {
  const isScoreFirst = type === "zset" && SCORE_FIRST.test(fields.text("value"));
  if (isScoreFirst)
    rules.noteLoss(line, "npm's redis-dump cuts scores to whole numbers; an RDB file has exact scores");
  for (const content of fields.exactParts("value", type)) {
    const elements = isScoreFirst ? arrayOf(content).map((pair) => arrayOf(pair).toReversed()) : content;
    yield collectionOf(type, elements, undefined, (value) => rules.keeps(value, line));
  }
}
