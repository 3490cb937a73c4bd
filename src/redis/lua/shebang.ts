/**
 * The first line of a script, such as `#!lua flags=no-writes`, or of a library, such as `#!lua name=queue`.
 */
import { FUNCTION_NAME_BYTES_MAX } from "../../../protocol/client/function-libraries.ts";
import { fromUtf8 } from "../../lib/bytes.ts";

export interface ScriptSource {
  /** The Lua code. It keeps the line break after the shebang, so that line numbers stay right. */
  readonly code: Uint8Array;
  /** What the shebang declares; `undefined`: there is no shebang. */
  readonly mayWrite: boolean | undefined;
  readonly allowsOom: boolean;
}

export const BAD_NAME =
  "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";
export const SCRIPT_FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];
const FLAGS_OPTION = "flags=";
const LINE_BYTES_MAX = 4096;
const [HASH, BANG, LINE_FEED] = [0x23, 0x21, 0x0a];

/** Separates the shebang from the code, or returns the error reply. */
export function parseShebang(text: Uint8Array): ScriptSource | string {
  if (!hasShebang(text)) return { code: text, mayWrite: undefined, allowsOom: false };
  const line = splitShebang(text);
  if (line === undefined) return "ERR Invalid script shebang";
  const { engine, options, code } = line;
  if (engine !== "lua") return `ERR Unexpected engine in script shebang: #!${engine}`;
  let [mayWrite, allowsOom] = [true, false];
  for (const option of options) {
    if (!option.startsWith(FLAGS_OPTION)) return `ERR Unknown lua shebang option: ${option}`;
    const list = option.slice(FLAGS_OPTION.length);
    for (const flag of list === "" ? [] : list.split(",")) {
      if (!SCRIPT_FLAGS.includes(flag)) return `ERR Unexpected flag in script shebang: ${flag}`;
      if (flag === "no-writes") mayWrite = false;
      if (flag === "allow-oom") allowsOom = true;
    }
  }
  return { code, mayWrite, allowsOom };
}

/** The name and the Lua code of a library, or the error reply. */
export function parseLibraryShebang(text: Uint8Array): { name: string; code: Uint8Array } | string {
  if (!hasShebang(text)) return "ERR Missing library metadata";
  const line = splitShebang(text);
  if (line === undefined) return "ERR Invalid library metadata";
  let name: string | undefined;
  for (const option of line.options) {
    if (!/^name=/i.test(option)) return `ERR Invalid metadata value given: ${option}`;
    if (name !== undefined) return "ERR Invalid metadata value, name argument was given multiple times";
    name = option.slice("name=".length);
  }
  if (name === undefined) return "ERR Library name was not given";
  if (!/^\w+$/.test(name)) return `ERR ${BAD_NAME}`;
  if (name.length > FUNCTION_NAME_BYTES_MAX)
    return `ERR a name may have at most ${FUNCTION_NAME_BYTES_MAX} bytes`;
  return line.engine.toLowerCase() === "lua"
    ? { name, code: line.code }
    : `ERR Engine '${line.engine}' not found`;
}

function hasShebang(text: Uint8Array): boolean {
  return text[0] === HASH && text[1] === BANG;
}

/** `undefined`: the line does not end, or has a stray quote. */
function splitShebang(text: Uint8Array): { engine: string; options: string[]; code: Uint8Array } | undefined {
  const end = text.indexOf(LINE_FEED);
  if (end < 0 || end > LINE_BYTES_MAX) return undefined;
  const words = fromUtf8(text.subarray(2, end)).trimEnd().split(/\s+/);
  const [engine, ...options] = words.map((word) => word.replace(/(["'])(.*)\1$/, "$2"));
  if (options.some((option) => /["']/.test(option))) return undefined;
  return { engine: engine!, options, code: text.subarray(end) };
}
