import type { ClientResponse } from "../messages.ts";

/**
 * Converts a response with concurrent values (siblings) into one with only the newest value, for callers that
 * expect one value per key. Returns any other response unchanged.
 */
export function withoutSiblings(response: ClientResponse): ClientResponse {
  if (response.kind !== "siblings") return response;
  return { kind: "value", value: response.values.at(-1), ageMs: 0 };
}
