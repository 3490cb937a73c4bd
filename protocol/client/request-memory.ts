/** Estimates and reduces the memory that waiting requests and their responses occupy. */

import type { ClientRequest, ClientResponse } from "../messages.ts";
import type { LocalCall } from "./local-pipeline.ts";
import { REQUEST_KINDS } from "./request-kinds.ts";
import { itemsOf, type KeyComparison, type KeyOperation, writesOf } from "./transaction-messages.ts";

type ByteFields = { [name: string]: Uint8Array | undefined };

/** The approximate memory overhead of a request, in addition to its keys and values. */
export const REQUEST_BYTES = 256;
/** The approximate memory overhead of one argument of a parsed Redis command. */
export const PARSED_ARGUMENT_BYTES = 96;
/** The approximate memory overhead of one comparison or operation in a `transaction` request. */
const ITEM_BYTES = 64;
/** `unpinned` copies a request if the buffer that it points into is more than this many times its size. */
const PINNED_TIMES_MAX = 2;

/**
 * Estimates the memory that a request occupies. A key or value that is a view of a larger buffer counts with
 * its own length only.
 */
export function bytesOfRequest(request: ClientRequest): number {
  let bytes = REQUEST_BYTES;
  if (request.kind === "batch") {
    for (const { key, value } of request.entries) bytes += key.length + value.length;
    return bytes;
  }
  if (request.kind === "transaction") {
    for (const item of itemsOf(request))
      bytes += ITEM_BYTES + item.key.length + ("value" in item ? item.value.length : 0);
    return bytes + request.key.length;
  }
  if (request.kind === "call" || request.kind === "query")
    bytes += (request as LocalCall).pipeline?.bytes ?? 0;
  const fields = request as unknown as ByteFields;
  for (const name in REQUEST_KINDS[request.kind].byteFields) bytes += fields[name]?.length ?? 0;
  return bytes;
}

/** The bytes of clients' data in a response. */
export function bytesOfResponse(response: ClientResponse): number {
  if (response.kind === "value") return response.value?.length ?? 0;
  if (response.kind === "changes") return response.body.length;
  if (response.kind === "siblings") return response.values.reduce((sum, { length }) => sum + length, 0);
  if (response.kind !== "entries") return 0;
  return response.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/** Whether `request` may have a long response, which a node without room for it can drop and read again. */
export function isDeferrable(request: ClientRequest): boolean {
  switch (request.kind) {
    case "get":
    case "getWithRevision":
    case "scan":
    case "query":
    case "watchStart":
    case "changes":
      return true;
    default:
      return request.kind === "transaction" && writesOf(request).length === 0;
  }
}

/**
 * Returns a deep copy of `request` if its keys or values are views of a much larger buffer, and otherwise
 * `request` itself. Call it before a request waits for long, so that one small request does not keep a whole
 * receive buffer in memory.
 */
export function unpinned<Request extends ClientRequest>(request: Request): Request {
  // Copying a pipeline from a Redis client of this node would free nothing, because the client's connection
  // also holds the arguments.
  if ((request as LocalCall).pipeline !== undefined) return request;
  const bytes = bytesOfRequest(request);
  let pinned = 0;
  withBytes(request, (view) => {
    pinned = Math.max(pinned, view.buffer.byteLength);
    return view;
  });
  if (pinned <= PINNED_TIMES_MAX * bytes) return request;
  const own = new Uint8Array(bytes - REQUEST_BYTES);
  let end = 0;
  return withBytes(request, (view) => {
    const begin = end;
    end += view.length;
    own.set(view, begin);
    return own.subarray(begin, end);
  });
}

function withBytes<Request extends ClientRequest>(
  request: Request,
  change: (bytes: Uint8Array) => Uint8Array,
): Request {
  if (request.kind === "batch") {
    const entries = request.entries.map(({ key, value }) => ({ key: change(key), value: change(value) }));
    return { ...request, entries };
  }
  if (request.kind === "transaction") {
    const changed = <Item extends KeyComparison | KeyOperation>(item: Item): Item => ({
      ...item,
      key: change(item.key),
      ...("value" in item && { value: change(item.value) }),
    });
    const { key, compare, success, failure } = request;
    const lists = {
      compare: compare.map(changed),
      success: success.map(changed),
      failure: failure.map(changed),
    };
    return { ...request, key: change(key), ...lists };
  }
  const copy = { ...request };
  const fields = copy as unknown as ByteFields;
  for (const name in REQUEST_KINDS[request.kind].byteFields) {
    const bytes = fields[name];
    if (bytes !== undefined) fields[name] = change(bytes);
  }
  return copy;
}
