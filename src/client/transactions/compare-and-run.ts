/** The transaction request, as programs write it. */

import { decodeTransactionResult } from "../../../protocol/client/transaction-codec.ts";
import {
  itemsOf,
  type KeyComparison,
  type KeyOperation,
  type TransactionLists,
  type TransactionResult,
  transactionRequest,
  writesOf,
} from "../../../protocol/client/transaction-messages.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import {
  ArgumentError,
  describeValue,
  flag,
  integer,
  listOf,
  type Parser,
  record,
} from "../../lib/arguments.ts";
import { VALUE } from "../answers.ts";
import { key, value } from "../argument-types.ts";
import type { Bytes } from "../bytes.ts";
import { atCaller } from "../call-site.ts";
import { rejectionFor } from "../checked-methods.ts";
import { FlotillaError, outcomeInWords } from "../errors.ts";
import { type ExpiryOptions, expiryOf } from "../expiry.ts";
import type { KeyRunner } from "../keyspace-runner.ts";
import { atomicRoute } from "../many-keys.ts";

export interface ConditionalOperations {
  readonly compare?: readonly Comparison[];
  /** Runs if all comparisons hold. */
  readonly success?: readonly Operation[];
  /** Runs otherwise. */
  readonly failure?: readonly Operation[];
}

/** A missing key has no value, and the revision 0. */
export type Comparison =
  | { readonly key: Bytes; readonly value: Bytes }
  | { readonly key: Bytes; readonly revision: number }
  | { readonly key: Bytes; readonly exists: boolean };

export type Operation =
  | { readonly get: Bytes }
  | ({ readonly put: Bytes; readonly value: Bytes } & ExpiryOptions)
  | { readonly delete: Bytes };

type Fields = Readonly<Record<string, unknown>>;

const EXPIRY_FIELDS = ["ttlMs", "expiresAtMs", "keepTtl"];
const [natural, positive] = [integer(0), integer(1)];

/** Sends one transaction. `method` names the caller in errors. */
export async function compareAndRun(
  keys: KeyRunner,
  lists: TransactionLists,
  method: string,
): Promise<TransactionResult> {
  try {
    const request = transactionRequest(lists, NO_SESSION);
    return decodeTransactionResult(await keys.run(request, VALUE, atomicRoute(keys, itemsOf(lists))));
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.outcome === "notDone" || writesOf(lists).length > 0)
      throw rejectionFor(method, error);
    const message = error.message.replace(outcomeInWords("unknown"), outcomeInWords("notDone"));
    throw atCaller(new FlotillaError(error.code, message, "notDone"), undefined);
  }
}

export const conditionalOperations: Parser<TransactionLists> = (given, name, method) => {
  const fields = record(given, name, method);
  expectOnly(fields, ["compare", "success", "failure"], name);
  const { compare = [], success = [], failure = [] } = fields;
  return {
    compare: comparisons(compare, "compare", method),
    success: operations(success, "success", method),
    failure: operations(failure, "failure", method),
  };
};

export const comparison: Parser<KeyComparison> = (given, name, method) => {
  const fields = record(given, name, method);
  const kind = formOf(fields, ["value", "revision", "exists"], name);
  expectOnly(fields, ["key", kind], name);
  const compared = key(fields.key, `${name}.key`, method);
  if (kind === "value") return { kind, key: compared, value: value(fields.value, `${name}.value`, method) };
  if (kind === "revision")
    return { kind, key: compared, revisions: [natural(fields.revision, `${name}.revision`, method)] };
  if (typeof fields.exists === "boolean") return { kind, key: compared, exists: fields.exists };
  throw new ArgumentError(`${name}.exists`, "a boolean", describeValue(fields.exists));
};

const operation: Parser<KeyOperation> = (given, name, method) => {
  const fields = record(given, name, method);
  const kind = formOf(fields, ["get", "put", "delete"], name);
  expectOnly(fields, kind === "put" ? [kind, "value", ...EXPIRY_FIELDS] : [kind], name);
  const target = key(fields[kind], `${name}.${kind}`, method);
  if (kind !== "put") return { kind, key: target };
  return putOperation(target, value(fields.value, `${name}.value`, method), fields, name, method);
};

const [comparisons, operations] = [listOf(comparison), listOf(operation)];

/** `options`: unchecked `ExpiryOptions`. */
export function putOperation(
  target: Uint8Array,
  bytes: Uint8Array,
  { ttlMs, expiresAtMs, keepTtl }: Fields,
  name: string,
  method: string,
): Extract<KeyOperation, { kind: "put" }> {
  const change = expiryOf({
    ttlMs: ttlMs === undefined ? ttlMs : positive(ttlMs, `${name}.ttlMs`, method),
    expiresAtMs:
      expiresAtMs === undefined ? expiresAtMs : natural(expiresAtMs, `${name}.expiresAtMs`, method),
    keepTtl: keepTtl === undefined ? keepTtl : flag(keepTtl, `${name}.keepTtl`, method),
  });
  if (typeof change === "string")
    throw new ArgumentError(name, `given one of ${EXPIRY_FIELDS.join(", ")} at most`, "several");
  return { kind: "put", key: target, value: bytes, expiry: change.expiry, expiryMs: change.expiryMs };
}

function formOf<const Form extends string>(fields: Fields, forms: readonly Form[], name: string): Form {
  for (const form of forms) if (fields[form] !== undefined) return form;
  throw new ArgumentError(name, `an object with one of ${forms.join(", ")}`, "none of them");
}

function expectOnly(fields: Fields, known: readonly string[], name: string): void {
  for (const field in fields) {
    if (fields[field] !== undefined && !known.includes(field))
      throw new ArgumentError(`each field of ${name}`, `one of ${known.join(", ")}`, describeValue(field));
  }
}
