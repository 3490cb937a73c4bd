import { utf8 } from "../../lib/bytes.ts";

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, OPEN_OBJECT] = utf8('"\\,[{');

/**
 * Parses a request body; `undefined`: it is not JSON. `checkCounts` first gets the numbers of commas and of
 * arrays and objects as they grow, and throws to bound them: 16 MiB of brackets would take seconds and more
 * than 1 GiB.
 */
export function parseJson(
  body: Uint8Array,
  checkCounts: (commas: number, containers: number) => void,
): unknown {
  let commas = 0;
  let containers = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) {
      for (at++; at < body.length && body[at] !== QUOTE; at++) if (body[at] === BACKSLASH) at++;
    } else if (byte === COMMA) checkCounts(++commas, containers);
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) checkCounts(commas, ++containers);
  }
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
  } catch {
    // The parser's message would quote the body, which may be large or contain a password.
    return undefined;
  }
}
