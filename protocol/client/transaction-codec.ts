/**
 * The bytes of a transaction and of its result. The result travels as a value, so that sessions store it like
 * any other reply.
 */

import { type ByteWriter, CborReader } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { REVISIONS_MAX } from "../limits.ts";
import { ownedPart } from "../uint8-array.ts";
import {
  beginKeyBody,
  decodeExpiry,
  decodeExpiryMs,
  decodeKey,
  decodeKeyspace,
  decodeQuorumWrite,
  decodeStamp,
  decodeValue,
  encodeExpiry,
  encodeKey,
  encodeStamp,
  encodeValue,
  endKeyBody,
  expectItems,
  expectKeyBody,
} from "./request-fields.ts";
import {
  checkItemCount,
  type KeyComparison,
  type KeyOperation,
  type OperationResult,
  type TransactionRequest,
  type TransactionResult,
  transactionRequest,
} from "./transaction-messages.ts";

const COMPARISONS = ["value", "revision", "exists"] as const;
const OPERATIONS = ["get", "put", "delete"] as const;

export function encodeTransaction(writer: ByteWriter, request: TransactionRequest): void {
  beginKeyBody(writer, 6, request);
  encodeStamp(writer, request.stamp);
  encodeList(writer, request.compare, encodeComparison);
  encodeList(writer, request.success, encodeOperation);
  encodeList(writer, request.failure, encodeOperation);
  endKeyBody(writer, request);
}

export function decodeTransaction(reader: CborReader): TransactionRequest {
  const more = expectKeyBody(reader, 6);
  const stamp = decodeStamp(reader);
  const compare = decodeList(reader, decodeComparison);
  const success = decodeList(reader, decodeOperation);
  const failure = decodeList(reader, decodeOperation);
  const keyspace = decodeKeyspace(reader, more);
  const quorum = decodeQuorumWrite(reader, more);
  return transactionRequest({ compare, success, failure }, stamp, { keyspace, quorum });
}

export function encodeTransactionResult(writer: ByteWriter, result: TransactionResult): void {
  writer.arrayHeader(3);
  writer.bool(result.succeeded);
  writer.uint(result.revision);
  encodeList(writer, result.results, encodeResult);
}

/** `value`: that of the response. Throws `ProtocolError`. */
export function decodeTransactionResult(value: Uint8Array | undefined): TransactionResult {
  const reader = new CborReader(value ?? new Uint8Array());
  expectItems(reader, 3);
  return { succeeded: reader.bool(), revision: reader.uint(), results: decodeList(reader, decodeResult) };
}

function encodeList<T>(
  writer: ByteWriter,
  items: readonly T[],
  encode: (to: ByteWriter, item: T) => void,
): void {
  writer.arrayHeader(items.length);
  for (const item of items) encode(writer, item);
}

function decodeList<T>(reader: CborReader, decode: (from: CborReader) => T): T[] {
  const count = reader.arrayHeader();
  if (count < 0) reader.refuse("a list of unknown length");
  checkItemCount(count);
  const items: T[] = [];
  while (items.length < count) items.push(decode(reader));
  return items;
}

function encodeComparison(writer: ByteWriter, comparison: KeyComparison): void {
  writer.arrayHeader(3);
  writer.uint(COMPARISONS.indexOf(comparison.kind));
  encodeKey(writer, comparison.key);
  if (comparison.kind === "value") encodeValue(writer, comparison.value);
  else if (comparison.kind === "exists") writer.bool(comparison.exists);
  else encodeList(writer, comparison.revisions, encodeRevision);
}

function decodeComparison(reader: CborReader): KeyComparison {
  expectItems(reader, 3);
  const number = reader.uint();
  const kind = COMPARISONS[number] ?? reader.refuse(`the kind of comparison ${number}`);
  const key = decodeKey(reader);
  if (kind === "value") return { kind, key, value: decodeValue(reader) };
  if (kind === "exists") return { kind, key, exists: reader.bool() };
  const revisions = decodeList(reader, decodeRevision);
  if (revisions.length <= REVISIONS_MAX) return { kind, key, revisions };
  throw new ProtocolError("TOO_LARGE", `a comparison may list at most ${REVISIONS_MAX} revisions`);
}

const encodeRevision = (writer: ByteWriter, revision: number): void => writer.uint(revision);
const decodeRevision = (reader: CborReader): number => reader.uint();

function encodeOperation(writer: ByteWriter, operation: KeyOperation): void {
  writer.arrayHeader(operation.kind === "put" ? 5 : 2);
  writer.uint(OPERATIONS.indexOf(operation.kind));
  encodeKey(writer, operation.key);
  if (operation.kind !== "put") return;
  encodeValue(writer, operation.value);
  encodeExpiry(writer, operation);
}

function decodeOperation(reader: CborReader): KeyOperation {
  const items = reader.arrayHeader();
  const number = reader.uint();
  const kind = OPERATIONS[number] ?? reader.refuse(`the kind of operation ${number}`);
  if (items !== (kind === "put" ? 5 : 2)) reader.refuse(`a ${kind} of ${items} items`);
  const key = decodeKey(reader);
  if (kind !== "put") return { kind, key };
  const value = decodeValue(reader);
  const expiry = decodeExpiry(reader);
  return { kind, key, value, expiry, expiryMs: decodeExpiryMs(reader, expiry) };
}

function encodeResult(writer: ByteWriter, result: OperationResult): void {
  if (result.kind === "put") writer.nil();
  else if (result.kind === "delete") writer.bool(result.existed);
  else {
    writer.arrayHeader(2);
    if (result.value === undefined) writer.nil();
    else writer.bytes(result.value);
    writer.uint(result.revision);
  }
}

function decodeResult(reader: CborReader): OperationResult {
  if (reader.takeNil()) return { kind: "put" };
  if (!reader.takePair()) return { kind: "delete", existed: reader.bool() };
  const value = reader.bytesOrNil();
  return { kind: "get", value: value && ownedPart(value), revision: reader.uint() };
}
