/** Redis commands as JSON. */
import { RESP_ARGUMENTS_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { parseJson } from "./json-body.ts";
import { Problem } from "./problem.ts";

/** The arguments of the command in a request body. Throws `Problem`. */
export function parseCommand(body: Uint8Array): readonly Uint8Array[] {
  const items = parseJson(body, checkCounts);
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

function checkCounts(commas: number, containers: number): void {
  if (commas >= RESP_ARGUMENTS_MAX)
    throw new Problem("TOO_LARGE", `a command may have at most ${RESP_ARGUMENTS_MAX} arguments`);
  if (containers > commas + 2) throw new Problem("BAD_REQUEST", "the items of a command must not be nested");
}
