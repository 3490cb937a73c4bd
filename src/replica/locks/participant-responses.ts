import { ByteWriter } from "../../../protocol/cbor.ts";
import { FOUND, type Found, type Need, type Room } from "../../../protocol/client/participant-requests.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";

/**
 * A response ends after the result with which it reaches this size. The coordinator asks again for the rest.
 */
const RESPONSE_BYTES = 2 * 1024 * 1024;

const scratch = new ByteWriter();

/** The numbers of `header`, and then the results of the first needs. `find` may return borrowed bytes. */
export function respond(
  needs: readonly Need[],
  header: readonly number[],
  find: (need: Need) => Found | undefined,
  roomFor?: (need: Need) => Room | undefined,
): WriteResponse {
  return responseOf((writer) => {
    for (const number of header) writer.uint(number);
    for (const need of needs) {
      if (writer.length >= RESPONSE_BYTES) break;
      const found = find(need);
      const room = found && roomFor?.(need);
      if (room !== undefined) FOUND.encode(writer, room);
      if (found === undefined) writer.nil();
      else FOUND.encode(writer, found);
    }
  });
}

export function responseOf(write: (writer: ByteWriter) => void): WriteResponse {
  scratch.reset();
  write(scratch);
  const value = scratch.copy();
  scratch.reset();
  return { kind: "value", value, ageMs: 0 };
}
