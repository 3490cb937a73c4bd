/** Adapts responses for clients of protocol versions 1 and 2, which refuse frames above 16 MiB. */

import { ByteWriter } from "../cbor.ts";
import { errorResponse } from "../errors.ts";
import { levelOf } from "../features.ts";
import { VALUE_BYTES_MAX } from "../limits.ts";
import type { ClientRequest, ClientResponse } from "../messages.ts";
import { quoteKey } from "../quote-key.ts";
import { decodeRows } from "./backup-rows.ts";
import { decodeChanges, encodeChange } from "./feed-codec.ts";
import { isWrite } from "./request-kinds.ts";

const USE_LATER_PROGRAM = `use version ${levelOf("largeValues").since} or later`;

/** Replaces a response that does not fit. A watch goes on, and learns only that the key has changed. */
export function inSmallFrame(request: ClientRequest, response: ClientResponse): ClientResponse {
  if (response.kind === "changes" && (request.kind !== "changes" || request.filters !== undefined)) {
    const writer = new ByteWriter();
    for (const change of decodeChanges(response.body)) {
      const isLarge = change.kind === "put" && change.value!.length > VALUE_BYTES_MAX;
      encodeChange(writer, isLarge ? { ...change, kind: "update", value: undefined } : change);
    }
    return { ...response, body: writer.view() };
  }
  const message = `${largeValueIn(request, response)} is too large for this client; ${USE_LATER_PROGRAM}`;
  // TOO_LARGE would promise that nothing was done.
  return isWrite(request)
    ? errorResponse("INTERNAL", `the write was executed, but ${message}`)
    : errorResponse("TOO_LARGE", message);
}

function largeValueIn(request: ClientRequest, response: ClientResponse): string {
  const isPart = request.kind === "readBackup" && response.kind === "value";
  const rows = isPart ? decodeRows(response.value!) : response.kind === "entries" ? response.entries : [];
  const holder = rows.find(({ value }) => value.length > VALUE_BYTES_MAX) ?? request;
  return "key" in holder ? `the value of ${quoteKey(holder.key)}` : "a stored value";
}
