import { fromUtf8 } from "../../../lib/bytes.ts";

const LF = 0x0a;
const ARRAY = 0x2a;
const MINUS = 0x2d;

/** Divides the reply of EXEC into those of its commands. Returns `undefined` for an error or a null. */
export function itemsOfReply(reply: Uint8Array): Uint8Array[] | undefined {
  if (reply[0] !== ARRAY || reply[1] === MINUS) return undefined;
  const items: Uint8Array[] = [];
  for (let at = reply.indexOf(LF) + 1; at < reply.length; at += items.at(-1)!.length)
    items.push(reply.subarray(at, at + lengthOfReply(reply.subarray(at))));
  return items;
}

/** The length of the RESP2 or RESP3 reply with which `bytes` begin. It must be complete. */
function lengthOfReply(bytes: Uint8Array): number {
  let at = 0;
  for (let missing = 1; missing > 0; missing--) {
    const type = String.fromCharCode(bytes[at]!);
    const next = bytes.indexOf(LF, at) + 1;
    const count = "$=!*~%".includes(type) ? Number(fromUtf8(bytes.subarray(at + 1, next - 2))) : -1;
    at = next;
    if (count < 0) continue;
    if ("$=!".includes(type)) at += count + 2;
    else missing += type === "%" ? 2 * count : count;
  }
  return at;
}
