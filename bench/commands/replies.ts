/** Decides whether the replies of two servers agree, and whether a reply shows any work. */
import type { RespReply } from "../../protocol/resp/resp-reply.ts";

export type Reply = RespReply<string>;

const UNORDERED = /\b(KEYS|HGETALL|HKEYS|HVALS|SMEMBERS|SINTER|SUNION|SDIFF|FT.TAGVALS) /;
/** The replies depend on chance, on the time, on the layout of the data, or on the server. */
const VARYING = new RegExp(
  [
    "RAND|SPOP|SCAN |TTL|TIME|DUMP|XINFO|XPENDING .* - \\+|XADD .* \\* |FT.(INFO|CURSOR|HYBRID)|WITHCURSOR|DEBUG| CLAIM ",
    "^V(INFO|SIM|LINKS) ",
    "^(INFO|HELLO|ROLE|LASTSAVE|LOLWUT|STATUS|WAITAOF|CLIENT (ID|INFO|LIST)|ACL (CAT|GENPASS|GETUSER|LIST))",
    "^(COMMAND|CONFIG GET|MEMORY|OBJECT|MODULE|LATENCY|SLOWLOG|CLUSTER|SENTINEL|FUNCTION STATS)",
  ].join("|"),
);
/** The last digits of scores and coordinates may differ, and so may their notation. */
const DIGITS = 10;

/** A text that is the same for two replies to `commands` if they agree. */
export function essenceOf(commands: string, reply: Reply): string {
  if (VARYING.test(commands)) return Array.isArray(reply) ? "an array" : `a ${typeof reply}`;
  return textOf(reply, UNORDERED.test(commands));
}

function textOf(reply: Reply, isUnordered: boolean): string {
  if (!Array.isArray(reply))
    return /^-?\d+\.\d+(e-\d+)?$/.test(`${reply}`)
      ? Number(reply).toPrecision(DIGITS)
      : JSON.stringify(reply);
  const items = reply.map((item) => textOf(item, isUnordered));
  return `[${isUnordered ? items.sort() : items}]`;
}

/** Negative numbers stand for a missing key, field or deadline. */
export function isNothing(reply: Reply): boolean {
  if (Array.isArray(reply)) return reply.every(isNothing);
  return reply === null || reply === "" || reply === "[]" || (typeof reply === "number" && reply <= 0);
}
