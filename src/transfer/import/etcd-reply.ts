/**
 * The output of `etcdctl get -w json`, whose keys and values are in base64:
 *
 *     {"header":{"cluster_id":1,"member_id":2},"kvs":[{"key":"YQ==","value":"Yg=="}],"count":1}
 */
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { expectedNames, JsonFields } from "./json-fields.ts";
import { type JsonRecord, membersOfFile } from "./json-pages.ts";
import { JsonRules } from "./json-rules.ts";
import { bytesOf } from "./json-values.ts";
import type { ItemPage } from "./source.ts";
import { badInput } from "./text-file.ts";

/**
 * The start of a reply, up to the bracket of its keys. `count` comes first if a tool has sorted the fields.
 */
export const ETCD_START =
  /^\s*\{\s*(?:"count"[^,]*,\s*)?"header"\s*:\s*\{\s*"cluster_id"[^,]*,\s*"member_id"[^{}]*\}(\s*,\s*"kvs"\s*:\s*\[)?/;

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
  const rules = new JsonRules(job, {});
  const noteField = (member: string): void => {
    if (/^"more"\s*:\s*true/.test(member))
      job.warn("etcd has more keys than the file; to get them all, run etcdctl without --limit");
  };
  for await (const page of membersOfFile(pieces, { from: label.length, noteField }))
    yield page.values().map((record) => keyOf(record, rules));
}

function keyOf({ json, line }: JsonRecord, rules: JsonRules): Item {
  try {
    const fields = new JsonFields(json, PAIR_FIELDS);
    const key = bytesOf({ base64: fields.get("key") });
    if (fields.has("lease"))
      rules.notice(
        "lease",
        line,
        "the file lacks the time to live of leases, so keys with a lease never expire",
      );
    // etcd omits an empty value.
    if (!fields.has("value"))
      rules.notice(
        "empty",
        line,
        "a key has no value, so it is stored empty; do not pass --keys-only to etcdctl",
      );
    const value = { type: "string", bytes: bytesOf({ base64: fields.get("value") ?? "" }) } as const;
    return { kind: "key", keyspace: undefined, key, value, expiresAtMs: undefined, line };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { kind: "refused", line, reason: error.message };
  }
}
