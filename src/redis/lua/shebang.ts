/** The optional first line of a script, such as `#!lua flags=no-writes`. */
import { fromUtf8 } from "../../lib/bytes.ts";

export interface ScriptSource {
  /** The Lua code. It keeps the line break after the shebang, so that line numbers stay right. */
  readonly code: Uint8Array;
  /** What the shebang declares; `undefined`: there is no shebang. */
  readonly mayWrite: boolean | undefined;
}

const FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];
const FLAGS_OPTION = "flags=";
const LINE_BYTES_MAX = 4096;
const [HASH, BANG, LINE_FEED] = [0x23, 0x21, 0x0a];

/** Separates the shebang from the code, or returns the error reply. */
export function parseShebang(text: Uint8Array): ScriptSource | string {
  if (text[0] !== HASH || text[1] !== BANG) return { code: text, mayWrite: undefined };
  const end = text.indexOf(LINE_FEED);
  if (end < 0 || end > LINE_BYTES_MAX) return "ERR Invalid script shebang";
  const [engine, ...options] = fromUtf8(text.subarray(0, end)).trimEnd().split(/\s+/);
  if (engine !== "#!lua") return `ERR Unexpected engine in script shebang: ${engine}`;
  let mayWrite = true;
  for (const option of options) {
    if (!option.startsWith(FLAGS_OPTION)) return `ERR Unknown lua shebang option: ${option}`;
    const list = option.slice(FLAGS_OPTION.length).replace(/^(["'])(.*)\1$/, "$2");
    for (const flag of list === "" ? [] : list.split(",")) {
      if (!FLAGS.includes(flag)) return `ERR Unexpected flag in script shebang: ${flag}`;
      if (flag === "no-writes") mayWrite = false;
    }
  }
  return { code: text.subarray(end), mayWrite };
}
