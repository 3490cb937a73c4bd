/** How much memory requests take while they wait. */

import type { ClientRequest } from "../messages.ts";
import type { LocalCall } from "./local-pipeline.ts";
import { REQUEST_KINDS } from "./request-kinds.ts";
import { itemsOf, type KeyComparison, type KeyOperation } from "./transaction-messages.ts";

/** The fields of a request that hold bytes, by name. */
type ByteFields = { [name: string]: Uint8Array | undefined };

/** What a request takes beside its keys and values, roughly. */
export const REQUEST_BYTES = 256;
/** The same for a comparison or an operation of a transaction. */
const ITEM_BYTES = 64;
/** A request is copied if it keeps a buffer in memory that is more than this many times its own size. */
const PINNED_TIMES_MAX = 2;

/**
 * About how many bytes a request takes. Its keys and values are usually views of a buffer that arrived with
 * other requests in it, so the request may keep much more than that in memory; `unpinned` prevents it.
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

/**
 * The request itself, or an equal one with its own copy of the bytes if the request keeps a much larger
 * buffer in memory. For requests that wait longer than the others that arrived with them.
 */
export function unpinned<Request extends ClientRequest>(request: Request): Request {
  // The connection holds the arguments of a local pipeline anyway.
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

/** A copy of the request in which `change` has replaced each key and value. */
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
