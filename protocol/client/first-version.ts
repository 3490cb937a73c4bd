/**
 * Adapts responses for clients of protocol version 1, which refuse the number of a type that they do not
 * know.
 */
import { ByteWriter } from "../cbor.ts";
import { isModuleType } from "../key-types.ts";
import type { ClientRequest, ClientResponse } from "../messages.ts";
import { decodeChanges, encodeChange } from "./feed-codec.ts";

/**
 * A change of a document or filter loses its type. A scan reports such a key as a hash. An export then fails
 * to read the key and says so, whereas it would lose an omitted key silently.
 */
export function inFirstVersion(request: ClientRequest, response: ClientResponse): ClientResponse {
  if (response.kind === "entries" && response.entries.some(({ type }) => isModuleType(type))) {
    const entries = response.entries.map((entry) =>
      isModuleType(entry.type) ? { ...entry, type: "hash" as const } : entry,
    );
    return { ...response, entries };
  }
  // Without filters, the body holds records of the log, which the client does not interpret.
  if (response.kind !== "changes" || (request.kind === "changes" && request.filters === undefined))
    return response;
  const writer = new ByteWriter(64 + response.body.length);
  for (const change of decodeChanges(response.body)) {
    const isUnknown = change.kind !== "flush" && isModuleType(change.type);
    encodeChange(writer, isUnknown ? { ...change, type: undefined } : change);
  }
  return { ...response, body: writer.view() };
}
