/**
 * The output of `etcdctl get -w json`, whose keys and values are in base64:
 *
 *     {"header":{"cluster_id":1,"member_id":2},"kvs":[{"key":"YQ==","value":"Yg=="}],"count":1}
 */
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { expectedNames, JsonFields } from "./json-fields.ts";
import { type JsonRecord, membersOfFile, type Pages } from "./json-pages.ts";
import { JsonRules } from "./json-rules.ts";
import { bytesOf } from "./json-values.ts";
import type { ItemPage } from "./source.ts";
import { badInput } from "./text-file.ts";

/**
 * The start of a reply, up to the bracket of its keys. `count` comes first if a tool has sorted the fields.
 */
export const ETCD_START =
  /^\s*\{\s*(?:"count"[^,]*,\s*)?"header"\s*:\s*\{\s*"cluster_id"[^,]*,\s*"member_id"[^{}]*\}(\s*,\s*"kvs"\s*:\s*\[)?/;

/** The start of a single element of `kvs`. */
export const PAIR_START = /^\s*\{\s*"key"\s*:\s*"[^"]*",\s*"create_revision"[^,]*,\s*"mod_revision"/;

const PAIR_FIELDS = expectedNames(["key", "value", "lease"]);

/** `start` is the first of the pieces, and matches `ETCD_START`. */
export async function* keysOfEtcd(
  start: string,
  pieces: AsyncIterable<string>,
  job: Job,
): AsyncGenerator<ItemPage, void> {
  const [label, bracket] = ETCD_START.exec(start)!;
  if (bracket === undefined)
    throw badInput(
      1,
      'the file is a reply of etcd without keys; etcdctl get "" --prefix -w json lists all keys',
    );
  const noteField = (member: string): void => {
    if (/^"more"\s*:\s*true/.test(member))
      job.omissions.add(
        "skipped",
        {},
        "etcd has more keys than the file; to get them all, run etcdctl without --limit",
      );
  };
  yield* keysOfPairs(membersOfFile(pieces, { from: label.length, noteField }), job);
}

/**
 * Whether the records are the elements of a reply's `kvs`, and still in base64. The user may have decoded
 * them, and a key such as `/app/key` is valid base64 too. So most keys must also decode to text.
 */
export function areEncodedPairs(records: readonly JsonRecord[]): boolean {
  let textKeys = 0;
  try {
    for (const { json } of records) {
      if (!json.includes('"mod_revision"')) return false;
      const fields = new JsonFields(json, PAIR_FIELDS);
      const [key, value] = [fields.get("key"), fields.get("value") ?? ""];
      if (!fields.has("mod_revision") || !isBase64(key) || !isBase64(value)) return false;
      if (!/[\p{Cc}\ufffd]/u.test(fromUtf8(bytesOf({ base64: key })))) textKeys++;
    }
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
  return 2 * textKeys > records.length;
}

export async function* keysOfPairs(pages: Pages, job: Job): AsyncGenerator<ItemPage, void> {
  const rules = new JsonRules(job, {});
  let hasValue: boolean | undefined;
  for await (const page of pages) {
    for (const { json } of page) hasValue ||= json.includes('"value"');
    yield page.values().map((record) => keyOf(record, rules));
  }
  // etcd omits an empty value, so a single key without one has lost nothing.
  if (hasValue === false)
    job.omissions.add(
      "altered",
      {},
      "no key has a value, so all are stored empty; do not pass --keys-only to etcdctl",
    );
}

function isBase64(text: unknown): boolean {
  return typeof text === "string" && text.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(text);
}

function keyOf({ json, line }: JsonRecord, rules: JsonRules): Item {
  try {
    const fields = new JsonFields(json, PAIR_FIELDS);
    const key = bytesOf({ base64: fields.get("key") });
    if (fields.has("lease"))
      rules.noteLoss(line, "the file lacks the time to live of leases, so keys with a lease never expire");
    const value = { type: "string", bytes: bytesOf({ base64: fields.get("value") ?? "" }) } as const;
    return { kind: "key", keyspace: undefined, key, value, expiresAtMs: undefined, line };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { kind: "refused", line, reason: error.message };
  }
}
