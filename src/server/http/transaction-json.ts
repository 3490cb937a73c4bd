/**
 * Transactions as JSON. An unknown field is an error, because a misspelled comparison must not let a write
 * through.
 */

import type {
  KeyComparison,
  KeyOperation,
  TransactionLists,
} from "../../../protocol/client/transaction-messages.ts";
import { KEY_BYTES_MAX, TRANSACTION_ITEMS_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { parseJson } from "./json-body.ts";
import { Problem } from "./problem.ts";

type Fields = Readonly<Record<string, unknown>>;

const LISTS = ["compare", "success", "failure"];
/** An item has up to three fields, and two of them may be objects. */
const JSON_VALUES_MAX = 8 * LISTS.length * TRANSACTION_ITEMS_MAX;
const TOO_MANY = `a list of a transaction may have at most ${TRANSACTION_ITEMS_MAX} items`;

/** Throws `Problem`. */
export function parseTransaction(body: Uint8Array): TransactionLists {
  const json = parseJson(body, (commas, containers) => {
    if (commas + containers > JSON_VALUES_MAX) throw new Problem("TOO_LARGE", TOO_MANY);
  });
  const fields = fieldsOf(json);
  if (!Object.keys(fields).every((name) => LISTS.includes(name)))
    throw invalid("the body", "a JSON object with only the lists compare, success and failure");
  const lists = {
    compare: listOf(fields, "compare", comparisonOf),
    success: listOf(fields, "success", operationOf),
    failure: listOf(fields, "failure", operationOf),
  };
  if (Object.values(lists).some((list) => list.length > 0)) return lists;
  throw invalid(
    "the body",
    'a JSON object with a comparison or an operation, such as {"success":[{"get":"k"}]}',
  );
}

function listOf<T>(body: Fields, name: string, parse: (item: Fields, path: string) => T): T[] {
  const { [name]: list = [] } = body;
  if (!Array.isArray(list)) throw invalid(name, "an array");
  if (list.length > TRANSACTION_ITEMS_MAX) throw new Problem("TOO_LARGE", TOO_MANY);
  return list.map((item: unknown, index) => parse(fieldsOf(item), `${name}[${index}]`));
}

function comparisonOf(item: Fields, path: string): KeyComparison {
  switch (namesOf(item)) {
    case "key value":
      return { kind: "value", key: bytesOf(item, "key", path), value: bytesOf(item, "value", path) };
    case "key revision": {
      const revision = integerOf(item, "revision", path, 0);
      return { kind: "revision", key: bytesOf(item, "key", path), revisions: [revision] };
    }
    case "exists key":
      if (typeof item.exists !== "boolean") throw invalid(`${path}.exists`, "true or false");
      return { kind: "exists", key: bytesOf(item, "key", path), exists: item.exists };
    default:
      throw invalid(path, 'an object with "key" and one of "value", "revision" and "exists"');
  }
}

function operationOf(item: Fields, path: string): KeyOperation {
  const names = namesOf(item);
  if (names === "get" || names === "delete") return { kind: names, key: bytesOf(item, names, path) };
  if (names !== "put value" && names !== "put ttlMs value")
    throw invalid(path, '{"get":key}, {"delete":key} or {"put":key,"value":value} with an optional "ttlMs"');
  const expiryMs = "ttlMs" in item ? integerOf(item, "ttlMs", path, 1) : 0;
  const [key, value] = [bytesOf(item, "put", path), bytesOf(item, "value", path)];
  return { kind: "put", key, value, expiry: expiryMs === 0 ? "clear" : "after", expiryMs };
}

function fieldsOf(json: unknown): Fields {
  return typeof json === "object" && json !== null ? (json as Fields) : {};
}

function namesOf(item: Fields): string {
  return Object.keys(item).sort().join(" ");
}

function bytesOf(item: Fields, name: string, path: string): Uint8Array {
  const bytes = bytesFromJson(item[name]);
  if (bytes === undefined) throw invalid(`${path}.${name}`, 'a Unicode string or {"base64":"..."}');
  const max = name === "value" ? VALUE_BYTES_MAX : KEY_BYTES_MAX;
  if (bytes.length <= max) return bytes;
  throw new Problem("TOO_LARGE", `${path}.${name} has ${bytes.length} bytes, at most ${max} are allowed`);
}

function integerOf(item: Fields, name: string, path: string, min: number): number {
  const number = item[name];
  if (typeof number === "number" && Number.isSafeInteger(number) && number >= min) return number;
  throw invalid(`${path}.${name}`, `a whole number of at least ${min}`);
}

function invalid(path: string, expected: string): Problem {
  return new Problem("BAD_REQUEST", `${path} must be ${expected}`);
}
