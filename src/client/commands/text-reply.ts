import type { BytesReply } from "../../../protocol/resp/resp-reply.ts";
import { fromUtf8 } from "../../lib/bytes.ts";

/** A reply whose strings are text, and whose maps are objects. */
export type TextReply =
  | string
  | number
  | bigint
  | boolean
  | null
  | Error
  | TextReply[]
  | { [key: string]: TextReply };

/** Invalid UTF-8 becomes U+FFFD. */
export function textReplyOf(reply: BytesReply): TextReply {
  if (reply instanceof Uint8Array) return fromUtf8(reply);
  if (Array.isArray(reply)) return reply.map(textReplyOf);
  return reply instanceof Map
    ? Object.fromEntries(Array.from(reply, (pair) => pair.map(textReplyOf)))
    : reply;
}
