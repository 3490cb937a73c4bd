/** Checks the values of a write against the limits of its cluster, which the codecs do not know. */

import { errorResponse } from "../errors.ts";
import type { ClientRequest, ErrorResponse } from "../messages.ts";
import type { StepLimits } from "../step-limits.ts";
import { remedyFor } from "../step-limits.ts";
import { itemsOf } from "./transaction-messages.ts";

export function refusalOfSize(request: ClientRequest, limits: StepLimits): ErrorResponse | undefined {
  const longest = longestValueOf(request);
  if (longest <= limits.bulkBytesMax) return undefined;
  return errorResponse(
    "TOO_LARGE",
    `a value has ${longest} bytes, at most ${limits.bulkBytesMax} are allowed${remedyFor(longest, limits)}`,
  );
}

export function longestValueOf(request: ClientRequest): number {
  switch (request.kind) {
    case "put":
    case "putWith":
      return request.value.length;
    case "compareAndSet":
      return Math.max(request.expected?.length ?? 0, request.value?.length ?? 0);
    case "batch":
      return request.entries.reduce((bytes, { value }) => Math.max(bytes, value.length), 0);
    case "transaction":
      return itemsOf(request).reduce(
        (bytes, item) => Math.max(bytes, "value" in item ? item.value.length : 0),
        0,
      );
    default:
      return 0;
  }
}
