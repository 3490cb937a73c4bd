/**
 * Recognizes the programs whose changes Redis does not fully propagate. A real replica differs from its
 * primary after them too, so the cut-over must compare the copy. The same holds for the JSON paths that Redis
 * evaluates incorrectly, because the target does not imitate those errors.
 */
import { isUsablePattern } from "../../../data/json/patterns.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { upper, type Words, type Write } from "./units.ts";

/** A `[` within a class, which only RE2 takes for an ordinary character. */
const RUST_SYNTAX = /\[\^?\]?[^[\]]*\[/;

/**
 * How the copy of the write's key may differ from the source, as the rest of a sentence about the write.
 * `undefined`: the write gives no reason to doubt it. `write` must be a result of `formsOf`.
 */
export function possibleDifference({ name, args }: Pick<Write, "name" | "args">): string | undefined {
  const hasOption = (option: string): boolean => args.some((word, at) => at > 1 && upper(word) === option);
  if ((name === "XADD" || name === "XTRIM") && mayTrimDifferently(args))
    return "trims with ACKED or DELREF. After an exact MAXLEN with ACKED, the copy may lack acknowledged entries that Redis kept. After MINID ~, it may keep entries or pending ids that Redis removed; trim the stream again after the cut-over";
  if (name === "XDELEX" && hasOption("DELREF"))
    return "uses DELREF. If such a command names only entries that are already deleted, Redis does not propagate it, and the copy keeps their pending ids; XAUTOCLAIM removes them";
  if (name === "BITFIELD" && hasOption("FAIL"))
    return "uses OVERFLOW FAIL. If all writes of such a command fail, Redis still pads the value with zero bytes, but does not propagate that; the copy may lack the padding, or a key that has nothing else";
  if (name === "SORT" && hasOption("BY") && hasOption("ALPHA"))
    return "uses BY with ALPHA. If it sorts a set or a sorted set, each Redis process orders members with equal or missing weights differently, so the stored list may have another order in the copy";
  if (name.startsWith("JSON.") && pathsOf(name, args).some((path) => mayEditDifferently(name, path)))
    return "has a path with which Redis may change other values than Flotilla; compare the document in both servers with JSON.GET";
  return undefined;
}

function pathsOf(name: string, args: Words): readonly string[] {
  if (name === "JSON.MSET") return args.filter((_, at) => at % 3 === 2).map((path) => nameOfBytes(path));
  if (name === "JSON.STRAPPEND" && args.length === 3) return [];
  const path = args[name === "JSON.ARRPOP" && upper(args[2]) === "FORMAT" ? 4 : 2];
  return path === undefined ? [] : [nameOfBytes(path)];
}

/** Recognizes the differences of paths that `docs/reference/json.md` lists. It may report a harmless path. */
function mayEditDifferently(name: string, path: string): boolean {
  const descents = path.split("..").length - 1;
  if (name === "JSON.MERGE" && descents > 0) return true;
  const afterListedNames = path.split(/["'] *,/).slice(1);
  const mayRepeatElement =
    descents > 1 || /\d *,/.test(path) || afterListedNames.some((rest) => /\] *[.[]/.test(rest));
  if ((name === "JSON.DEL" || name === "JSON.FORGET") && mayRepeatElement) return true;
  const hasLeadingSpace = /[[(,=<>~] *["'] /.test(path);
  const hasOtherPattern = path.split("=~").slice(1).some(mayMatchDifferently);
  const laterFilters = path.split(/\[ *\?/).slice(2);
  return hasLeadingSpace || hasOtherPattern || laterFilters.some((filter) => filter.includes("$"));
}

/** `rest` is the text after `=~`. Only a usable literal without escapes, quotes and `RUST_SYNTAX` is safe. */
function mayMatchDifferently(rest: string): boolean {
  const pattern = /^ *(["'])([^"'\\]*)\1/.exec(rest)?.[2];
  return pattern === undefined || RUST_SYNTAX.test(pattern) || !isUsablePattern(pattern);
}

/**
 * Whether an XADD or XTRIM may remove other entries than the source did. Redis 8.8 propagates `MINID ~`
 * as `MINID =` with an id that, under ACKED or DELREF, may lie below the removed entries. With ACKED, it may
 * stop before it reaches an exact MAXLEN, at a point that depends on its node layout. The import cannot tell
 * whether the client sent `~` or `=`.
 */
function mayTrimDifferently(args: Words): boolean {
  let [strategy, policy] = ["", ""];
  for (let at = 2; at < args.length; at++) {
    const option = upper(args[at]);
    if (option === "MINID" || option === "MAXLEN") {
      strategy = option;
      at += ["=", "~"].includes(upper(args[at + 1])) ? 2 : 1;
    } else if (option === "ACKED" || option === "DELREF") policy = option;
    else if (option !== "NOMKSTREAM") break;
  }
  return strategy === "MINID" ? policy !== "" : strategy === "MAXLEN" && policy === "ACKED";
}
