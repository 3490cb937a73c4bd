/** How the response to one request becomes the reply of its command. */
import type { ClientResponse } from "../../protocol/messages.ts";
import { unreachable } from "../lib/assert.ts";
import { errorText } from "./errors.ts";
import type { Reply } from "./reply.ts";

/**
 * The ways to convert a response into a reply, each described as "kind of response → reply". They are plain
 * numbers, because a connection stores one per request in flight.
 */
export const SHAPE = {
  /** boolean → OK, or null. */
  okOrNull: 0,
  /** value → bulk string, or null. */
  value: 1,
  /** boolean → 1 or 0. */
  flag: 2,
  integer: 3,
  /** value → its length. */
  length: 4,
  /** boolean → the type name "string" or "none". */
  type: 5,
  /**
   * value → bulk string, or null, for a write such as GETSET. With the shape `value`, the connection may drop
   * a reply that does not fit into its buffer and run the command again. A write must not run twice, so it
   * needs a separate shape.
   */
  oldValue: 6,
  /** integer in milliseconds → rounded seconds. The -1 and -2 of TTL stay unchanged. */
  seconds: 7,
} as const;
export type Shape = (typeof SHAPE)[keyof typeof SHAPE];

/**
 * Writes the reply for `response` in the given shape. Writes an error reply if the response is an error, or
 * is not of the kind that `shape` expects.
 */
export function writeResponse(reply: Reply, shape: Shape, response: ClientResponse): void {
  switch (shape) {
    case SHAPE.okOrNull:
      if (response.kind !== "boolean") break;
      if (response.value) reply.simple("OK");
      else reply.nullBulk();
      return;
    case SHAPE.value:
    case SHAPE.oldValue:
      if (response.kind !== "value") break;
      if (response.value === undefined) reply.nullBulk();
      else reply.bulk(response.value);
      return;
    case SHAPE.flag:
      if (response.kind !== "boolean") break;
      reply.integer(response.value ? 1 : 0);
      return;
    case SHAPE.integer:
      if (response.kind !== "integer") break;
      reply.integer(response.value);
      return;
    case SHAPE.seconds:
      if (response.kind !== "integer") break;
      reply.integer(response.value < 0n ? response.value : (response.value + 500n) / 1000n);
      return;
    case SHAPE.length:
      if (response.kind !== "value") break;
      reply.integer(response.value?.length ?? 0);
      return;
    case SHAPE.type:
      if (response.kind !== "boolean") break;
      reply.simple(response.value ? "string" : "none");
      return;
    default:
      unreachable(shape, "cannot write a response");
  }
  reply.error(errorText(response));
}
