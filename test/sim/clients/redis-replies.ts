/** What a simulated Redis client receives, in RESP2. */
import type { ErrorName } from "../../../protocol/errors.ts";

/**
 * By the first word of a Redis error: the error it stands for. Only a timeout leaves the outcome unknown
 * (`src/redis/errors.ts`).
 */
const WORDS: Readonly<Record<string, ErrorName>> = {
  CLUSTERDOWN: "UNAVAILABLE",
  LOADING: "UNAVAILABLE",
  TRYAGAIN: "OVERLOADED",
  MISCONF: "READ_ONLY",
  TIMEOUT: "TIMEOUT",
};

export const DAMAGE_ERROR = "damaged on the node's disk";

export type Reply = string | undefined | ErrorReply | readonly Reply[];

/** An error that a node replied. It is returned within lists, and thrown by `resultOf`. */
export class ErrorReply extends Error {
  /** `INTERNAL` for errors that no fault explains. */
  get code(): ErrorName {
    // Without a successor, a damaged leader fails the steps that need the damaged block.
    if (this.message.includes(DAMAGE_ERROR)) return "UNAVAILABLE";
    return WORDS[this.message.split(" ")[0]!] ?? "INTERNAL";
  }
}

/** The reply, unless it is an error. */
export function resultOf(reply: Reply): Exclude<Reply, ErrorReply> {
  if (reply instanceof ErrorReply) throw reply;
  return reply;
}

const LINE_END = "\r\n";

/** The first reply in `text` and where it ends, or `undefined` if it is incomplete. */
export function parseReply(
  text: string,
  start = 0,
): { readonly reply: Reply; readonly end: number } | undefined {
  const lineEnd = text.indexOf(LINE_END, start);
  if (lineEnd < 0) return undefined;
  const line = text.slice(start + 1, lineEnd);
  const next = lineEnd + LINE_END.length;
  switch (text[start]) {
    case "-":
      return { reply: new ErrorReply(line), end: next };
    case "+":
    case ":":
      return { reply: line, end: next };
    case "$": {
      const length = Number(line);
      if (length < 0) return { reply: undefined, end: next };
      const end = next + length + LINE_END.length;
      return text.length < end ? undefined : { reply: text.slice(next, next + length), end };
    }
    case "*": {
      if (line === "-1") return { reply: undefined, end: next };
      const items: Reply[] = [];
      let end = next;
      while (items.length < Number(line)) {
        const item = parseReply(text, end);
        if (item === undefined) return undefined;
        items.push(item.reply);
        end = item.end;
      }
      return { reply: items, end };
    }
    default:
      throw new Error(`${JSON.stringify(text.slice(start, start + 40))} is not a reply`);
  }
}
