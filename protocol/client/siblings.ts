import type { ClientResponse } from "../messages.ts";

/**
 * For callers that know one value a key: the newest of the concurrent values takes the place of all. Other
 * responses stay.
 */
export function withoutSiblings(response: ClientResponse): ClientResponse {
  if (response.kind !== "siblings") return response;
  return { kind: "value", value: response.values.at(-1), ageMs: 0 };
}
