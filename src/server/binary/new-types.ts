import { decodeChanges } from "../../../protocol/client/feed-codec.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import { LEVEL_10 } from "../../../protocol/feature-level.ts";
import { KEY_TYPE_ROWS, type KeyType, LAST_TYPE_OF_LEVEL_9 } from "../../../protocol/key-types.ts";
import type { ClientRequest, ClientResponse } from "../../../protocol/messages.ts";

/**
 * A client of protocol version 4 takes a response with an unknown type for garbage. It gets an error instead.
 * Leaving the key out would let an export lose it silently.
 */
export function withoutNewTypes(
  request: ClientRequest | undefined,
  response: ClientResponse,
): ClientResponse {
  const type = typesIn(request, response).find(
    (own) => own && KEY_TYPE_ROWS[own].number > LAST_TYPE_OF_LEVEL_9,
  );
  if (type === undefined) return response;
  const [, several] = KEY_TYPE_ROWS[type].noun;
  return errorResponse(
    "UNSUPPORTED_VERSION",
    `this client does not know ${several}: upgrade the client library or program to Flotilla ${LEVEL_10.since}`,
  );
}

function typesIn(
  request: ClientRequest | undefined,
  response: ClientResponse,
): readonly (KeyType | undefined)[] {
  if (response.kind === "entries") return response.entries.map(({ type }) => type);
  // Without filters, the body holds records of the log, which the client does not interpret.
  if (response.kind !== "changes" || request?.kind !== "changes" || request.filters === undefined) return [];
  return decodeChanges(response.body).map((change) => (change.kind === "flush" ? undefined : change.type));
}
