/**
 * The index of the labels of a keyspace's time series. It has no stored definition: a node adds it at the
 * first query by labels. Each series is a document with two tags for each label, in hexadecimal: the name,
 * and the name with its value.
 */
import type { SearchIndex } from "../../protocol/client/search-indexes.ts";
import type { KeyspaceId } from "../../protocol/ids.ts";
import { KEY_TYPE_ROWS } from "../../protocol/key-types.ts";
import type { KeyMutation } from "../../protocol/log/mutations.ts";
import { typeOf } from "../data/collection-header.ts";
import type { LabelFilter } from "../data/time-series/labels.ts";
import { labelHashIn, Series } from "../data/time-series/series.ts";
import type { Transaction } from "../data/transaction.ts";
import { bytesOfName } from "../lib/bytes.ts";
import type { Document } from "./document.ts";

const ID_PREFIX = "labels of ";
const ARGS = ["SCHEMA", "labels", "TAG", "CASESENSITIVE"];

export function labelIndexOf(keyspace: KeyspaceId | undefined): SearchIndex {
  const id = `${ID_PREFIX}${keyspace ?? 0}`;
  return { id, ...(keyspace !== undefined && { keyspace }), name: id, args: ARGS };
}

export function isLabelIndex(id: string): boolean {
  return id.startsWith(ID_PREFIX);
}

export function queryOf(filters: readonly LabelFilter[]): string {
  const clauses = filters.map(({ name, values, isNegated }) => {
    // No series has the tag `x`.
    const tags = (values?.map((value) => tagOf(name, value)) ?? [tagOf(name)]).join("|") || "x";
    return `${isNegated ? "-" : ""}@labels:{${tags}}`;
  });
  return clauses.join(" ");
}

/** The revision of the document is the hash of the labels, which new samples do not change. */
export function readLabels(transaction: Transaction, key: Uint8Array): Document | undefined {
  const entry = transaction.get(key);
  if (entry === undefined || typeOf(entry) !== "timeseries") return undefined;
  const { labels, labelHash, collection } = Series.open(transaction, key)!;
  const tags = labels.flatMap(([name, value]) => [tagOf(name), tagOf(name, value)]);
  return {
    revision: labelHash,
    deadline: collection.deadline,
    valuesOf: () => tags.map(bytesOfName),
    replyValue: () => undefined,
    entries: () => [],
  };
}

/**
 * Whether the key must be read again. `indexedRevision` returns that of the key's document, if the index has
 * one. An edit never changes labels.
 */
export function mayChangeLabels(
  mutation: KeyMutation,
  indexedRevision: (key: Uint8Array) => number | undefined,
): boolean {
  if (mutation.kind === "splice") return false;
  const revision = indexedRevision(mutation.key);
  if (
    mutation.kind !== "put" ||
    !mutation.isCollection ||
    mutation.value[0] !== KEY_TYPE_ROWS.timeseries.number
  )
    return revision !== undefined;
  return revision !== labelHashIn(mutation.value) || mutation.deadline !== mutation.indexedDeadline;
}

function tagOf(...texts: readonly string[]): string {
  return texts.map((text) => Buffer.from(text, "latin1").toString("hex")).join("x");
}
