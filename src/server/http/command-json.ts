/** Redis commands as JSON. */
import { RESP_ARGUMENTS_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { Problem } from "./problem.ts";

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, OPEN_OBJECT] = utf8('"\\,[{');

/** The arguments of the command in a request body. Throws `Problem`. */
export function parseCommand(body: Uint8Array): readonly Uint8Array[] {
  checkShape(body);
  let items: unknown;
  try {
    items = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
  } catch {
    // The parser's message would quote the body, which may be large or contain a password.
  }
  if (!Array.isArray(items) || items.length === 0) {
    throw new Problem("BAD_REQUEST", 'the body must be a command as a JSON array, such as ["INCR","visits"]');
  }
  return items.map((item: unknown, index) => {
    // The parser has rounded larger numbers.
    const isNumber = typeof item === "number" && Math.abs(item) <= Number.MAX_SAFE_INTEGER;
    const bytes = isNumber ? utf8(String(item)) : bytesFromJson(item);
    if (bytes !== undefined) return bytes;
    throw new Problem(
      "BAD_REQUEST",
      `item ${index} of the command must be a Unicode string, a number below 2^53 or {"base64":"..."}`,
    );
  });
}

/** Bounds the number of values before they are parsed: 16 MiB of brackets would take seconds and more than 1 GiB. */
function checkShape(body: Uint8Array): void {
  let commas = 0;
  let containers = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) {
      for (at++; at < body.length && body[at] !== QUOTE; at++) if (body[at] === BACKSLASH) at++;
    } else if (byte === COMMA && ++commas >= RESP_ARGUMENTS_MAX) {
      throw new Problem("TOO_LARGE", `a command may have at most ${RESP_ARGUMENTS_MAX} arguments`);
    } else if ((byte === OPEN_ARRAY || byte === OPEN_OBJECT) && ++containers > commas + 2) {
      throw new Problem("BAD_REQUEST", "the items of a command must not be nested");
    }
  }
}
