/** Parses the lists of tags in `@field:{a | b}`. */
import type { Field } from "../definition.ts";
import { SearchError, shown } from "../errors.ts";
import { folded } from "../text.ts";
import { expectEmpty, isSearchable } from "./conditions.ts";
import { affix, exact, wildcard } from "./patterns.ts";
import { NONE, type Pattern, type Query } from "./query.ts";
import type { Scanner } from "./scanner.ts";
import { QUOTED, SINGLY_QUOTED } from "./tokens.ts";

const QUOTED_WORD = new RegExp(String.raw`(?:${QUOTED}|${SINGLY_QUOTED})(?=[\t-\r *|}])`, "y");
/**
 * Words up to the next double quote or parameter. Redis needs a backslash before all punctuation. Here only
 * `|`, braces and a `*` at either end need one.
 */
const PLAIN_WORDS = /(?:[^|{}\\\t-\r *]|\\[\s\S]|\*[\t-\r *]*(?=[^|}\t-\r *])|[\t-\r ]+(?=[^|}\t-\r *"$]))+/y;
/** Most tags are one word without any syntax. */
const SIMPLE_TAG = /[\w\x80-\xff]+(?=[|}])/y;
const END = /(\*?)[\t-\r ]*(?=[|}])/y;
/** What looks like an operator of text queries, or like a quoted word or a wildcard with a mistake. */
const MISPLACED_SYNTAX = /^(?:"|w["']|%+[^%]+%+$)/;

type Tag = readonly [hasStarBefore: boolean, text: string, hasStarAfter: boolean];

/** Parses what follows the opening brace. */
export function parseTags(scanner: Scanner, field: Field | undefined): Query {
  const isFolded = !field?.flags.has("CASESENSITIVE");
  const normalize = isFolded ? folded : (text: string): string => text;
  const patterns: Pattern[] = [];
  do {
    const glob = scanner.wildcard();
    if (glob !== undefined) patterns.push(wildcard(normalize(glob), isFolded));
    else {
      const [before, text, after] = parseTag(scanner);
      const tag = normalize(text);
      patterns.push(...(before || after ? affix(tag, before, after, isFolded) : [exact(tag)]));
    }
  } while (scanner.token(/\|/y));
  scanner.expect(/\}/y, "| or }");
  if (!isSearchable(field, "TAG")) return NONE;
  if (patterns.some((pattern) => pattern.kind === "exact" && pattern.bytes.length === 0))
    expectEmpty([field]);
  return { kind: "terms", fields: [field], patterns };
}

/** A tag consists of plain words, quoted words and parameters. As in Redis, one space joins them. */
function parseTag(scanner: Scanner): Tag {
  const simple = scanner.match(SIMPLE_TAG);
  if (simple !== undefined) return [false, simple[0], false];
  const hasStarBefore = scanner.token(/\*?/y)![0] === "*";
  const start = scanner.at;
  const words: string[] = [];
  for (;;) {
    words.push(parseWord(scanner));
    const end = scanner.match(END);
    if (end === undefined) {
      if (!scanner.match(/[\t-\r ]+/y)) scanner.fail("a space, | or }");
      continue;
    }
    if (/^\([^)]*$/.test(scanner.textFrom(start)) && scanner.next === "|") misplaced(scanner, start);
    return [hasStarBefore, words.join(" "), end[1] === "*"];
  }
}

function parseWord(scanner: Scanner): string {
  const quoted = scanner.match(QUOTED_WORD);
  if (quoted !== undefined) return scanner.unescaped(quoted[1] ?? quoted[2]!);
  const start = scanner.at;
  const parameter = scanner.parameter();
  if (parameter !== undefined) return scanner.unescaped(parameter);
  const [word] = scanner.match(PLAIN_WORDS) ?? scanner.fail("a tag");
  if (MISPLACED_SYNTAX.test(word) || scanner.hasParameterIn(word)) misplaced(scanner, start);
  return word.replace(/\\([\s\S])|[\t-\r ]+/g, (_, escaped?: string) => escaped ?? " ");
}

function misplaced(scanner: Scanner, start: number): never {
  throw new SearchError(
    `Syntax error at offset ${start} near ${shown(scanner.textFrom(start))}: a tag cannot have this syntax; to find these characters, put a backslash before each punctuation mark`,
  );
}
