/** Parses request URLs. `URLSearchParams` is unsuitable, because it replaces bytes that are not UTF-8. */
import { utf8 } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { Problem } from "./problem.ts";

export interface Target {
  /** Still percent-encoded. */
  readonly path: string;
  /** The query with its `?`, or empty. */
  readonly search: string;
  readonly query: ReadonlyMap<string, Uint8Array>;
}

const NO_QUERY: Target["query"] = new Map();
const PERCENT = 0x25;

/** Only proxies send a `url` with a scheme and a host. Throws `Problem`. */
export function parseTarget(url: string): Target {
  const start = url.startsWith("/") ? 0 : url.indexOf("/", "https://".length);
  const mark = url.indexOf("?");
  if (mark < 0) return { path: url.slice(start), search: "", query: NO_QUERY };
  const query = new Map<string, Uint8Array>();
  for (const pair of url.slice(mark + 1).split("&")) {
    if (pair === "") continue;
    const name = pair.split("=", 1)[0]!;
    if (query.has(name)) throw new Problem("BAD_REQUEST", `the parameter "${shorten(name)}" is repeated`);
    query.set(name, percentDecode(pair.slice(name.length + 1).replaceAll("+", " ")));
  }
  return { path: url.slice(start, mark), search: url.slice(mark), query };
}

/** Throws `Problem`. */
export function percentDecode(text: string): Uint8Array {
  const bytes = utf8(text);
  if (!text.includes("%")) return bytes;
  if (/%(?![0-9a-f]{2})/i.test(text)) {
    throw new Problem("BAD_REQUEST", `invalid percent-encoding in "${shorten(text)}"; write % as %25`);
  }
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const isEscape = bytes[at] === PERCENT;
    bytes[length++] = isEscape
      ? Number.parseInt(String.fromCharCode(bytes[at + 1]!, bytes[at + 2]!), 16)
      : bytes[at]!;
    if (isEscape) at += 2;
  }
  return bytes.subarray(0, length);
}
