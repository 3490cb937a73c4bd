import { expect, spyOn, test } from "bun:test";
import fc from "fast-check";
import { WORK_LIMITS, workMeter } from "../../../test/support/work-meters.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { CpuLimitExceeded, UNMETERED, type Work, WorkMeter } from "../work-meter.ts";
import { normalizeJson } from "./normalize.ts";
import { parsePath } from "./path.ts";
import { select } from "./select.ts";
import { bytesOf, JsonError, rootOf, type Value } from "./text.ts";

const documentOf = (text: string): Value => rootOf(normalizeJson(utf8(text)));
const matchesOf = (path: string, root: Value, work: Work = UNMETERED): Value[] =>
  select(parsePath(utf8(path), work), root, work);
const textsOf = (path: string, root: Value): string[] =>
  matchesOf(path, root).map((match) => fromUtf8(bytesOf(match)));

const DOCUMENT = documentOf(String.raw`{
  "a": {"a": 1, "b": [{"a": 2}]}, "a.b": 3, "q\"'\\": 4, "é\n": 5, "1": 6, "$x": 7, " ": 8, "": 9,
  "list": [0, 1, 2, 3, 4], "big": [9007199254740992, 9007199254740993], "pattern": "^b",
  "mixed": [1, 1.0, 2.5, "1", "b\"", "b#", "Ba7", true, false, null, [1, 2], {"x": 1, "y": [2]}],
  "same": {"y": [2.0], "x": 1}
}`);

test.each([
  ["$.a.a", "1"],
  ["a.b[0].a", "2"],
  [".['a'].[\"a\"]", "1"],
  ["$..a.a", "1"],
  ["$.a..a", "1,2"],
  ["$.a..*", '1,[{"a":2}],{"a":2},2'],
  ["$[ 'a.b' , \"1\" , 'none', 'a.b' ]", "3,6,3"],
  [String.raw`$["q\"'\\"]`, "4"],
  [String.raw`$['q"\'\\']`, "4"],
  ["$['é\n', ' ', '']", "5,8,9"],
  ["$.1", "6"],
  ["$x", "7"],
  ["$[1]", ""],
  ["$.list.1", ""],
  ["$.list[4,-2,0,5,-99,4]", "4,3,0,0,4"],
  ["$.list[99999999999999999999999]", ""],
  ["$.list[1:-1]", "1,2,3"],
  ["$.list[-2:]", "3,4"],
  ["$.list[::2]", "0,2,4"],
  ["$.list[3:1]", ""],
  ["$.list[?(@ < 1 || @ > 2 && @ != 4)]", "0,3"],
  ["$.list[?(@ < 1 || @ > 2) && @ != 0]", "3,4"],
  ["$.list[?@ >= $.a..a && @ <= 1.5]", "1"],
  ["$.big[?(@ > 9007199254740992)]", "9007199254740993"],
  ["$.mixed[?(@ == 1)]", "1,1.0"],
  ['$.mixed[?(@ > "b\\"")]', '"b#"'],
  ["$.mixed[?(@ >= false || @ == null)]", "true,false,null"],
  ["$.mixed[?(@ == $.same)]", '{"x":1,"y":[2]}'],
  ["$.mixed[?(@.x || @[1])]", '[1,2],{"x":1,"y":[2]}'],
  ["$.mixed[?(@.*[?(@ == 2)])].x", "1"],
  ["$.a[?(@.none != 1)]", '1,[{"a":2}]'],
  ["$.mixed[?(@ =~ $.pattern)]", '"b\\"","b#"'],
  [String.raw`$.mixed[?(@ =~ "(?i)^b.\\d$")]`, '"Ba7"'],
  ['$.mixed[?(@ =~ "[")]', ""],
])("%s", (path, expected) => {
  expect(textsOf(path, DOCUMENT).join()).toBe(expected);
});

test.each([
  [String.raw`^\w$`, "a7é٣"],
  ["(?i)^[\\w€]$", "a7é٣€"],
  ["[\\w-€]", "a7é٣€"],
  [String.raw`^\W$`, " \v\u2003€"],
  [String.raw`\d`, "7٣"],
  [String.raw`[^\D]`, "7٣"],
  [String.raw`\s`, " \v\u2003"],
  [String.raw`\S`, "a7é٣€"],
])("%s concerns all of Unicode", (pattern, expected) => {
  const root = documentOf(JSON.stringify([..."a7 \vé٣\u2003€"]));
  const texts = textsOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, root);
  expect(texts.map((text) => JSON.parse(text)).join("")).toBe(expected);
});

test.each([String.raw`a\b`, String.raw`a[\W_]`])("%s is refused only where RE2 could differ", (pattern) => {
  const path = `$[?@ =~ ${JSON.stringify(pattern)}]`;
  expect(textsOf(path, documentOf('["a€", "ab"]'))).toEqual(['"a€"']);
  expect(() => matchesOf(path, documentOf('["aé"]'))).toThrow("only ASCII");
});

test("$ is refused in a filter within an operand that begins with @", () => {
  expect(() => matchesOf("$.mixed[?@.y[?@ == $.x]]", DOCUMENT)).toThrow("ambiguous");
  expect(textsOf("$.list[?@ == $.list[?@ == $.a.a]]", DOCUMENT)).toEqual(["1"]);
});

test.each([
  "",
  "$.",
  "$..",
  "$...a",
  "$.a b",
  "$.é",
  "$[]",
  "$[01]",
  "$[0,'a']",
  "$[::0]",
  "$[::-1]",
  "$['\\n']",
  "$[?(@ = 1)]",
  "$[?(@.a]",
])("the path %p is refused", (path) =>
  expect(() => matchesOf(path, DOCUMENT)).toThrow(/^Error occurred at position \d+, expected/),
);

test("any path is refused with an error, or selects whole values", () => {
  const token = fc.constantFrom(
    ..."$ @ . .. [ ] [? ( ) * , : -1 0 2 a list mixed 'a' \" \\ == < =~ && || null 1.5 é".split(" "),
    ...[" ", ".a", ".*", "..*", "[*]", "[0]", "[1:]", "[?(@", ")]", "[?(@>0)]"],
  );
  const values = new Set(textsOf("$..*", DOCUMENT));
  let found = 0;
  fc.assert(
    fc.property(
      fc.constantFrom("$.*", "$..", "$.mixed[?@", "a"),
      fc.array(token, { minLength: 1, maxLength: 5 }),
      (start, tokens) => {
        let texts: string[] = [];
        try {
          texts = textsOf(start + tokens.join(""), DOCUMENT);
        } catch (error) {
          if (!(error instanceof JsonError)) throw error;
        }
        found += texts.length;
        return texts.every((text) => values.has(text));
      },
    ),
    { numRuns: 10_000 },
  );
  expect(found).toBeGreaterThan(100);
});

test.each([
  [`$${".a".repeat(40_000)}`, "a path may have at most 65536 bytes"],
  [`$[?${"(".repeat(30_000)}]`, "at most 64 filters and parentheses"],
  [`$${"[?@".repeat(20_000)}`, "at most 64 filters and parentheses"],
  [`$[?@ =~ "${"a".repeat(513)}"]`, "at most 512 bytes"],
  [`$[?@ =~ "${".{1000}".repeat(11)}"]`, "at most 10000 instructions"],
  ['$[?@ =~ "a{110}b"]', "too complex for a string of 20000 bytes"],
])("path %# exceeds a limit", (path, message) => {
  expect(() => matchesOf(path, documentOf(`["${"a".repeat(20_000)}"]`))).toThrow(message);
});

test.each([
  `(?:${"()".repeat(250)}){1000}`,
  `((${"a".repeat(490)}){1,30}){30,}`,
  `(?:(?:${"()".repeat(240)}){1000}){0,}`,
  `(?:(?:${"()".repeat(240)}){1000}){0}`,
  `(?:(?:${"()".repeat(240)}){1000}){0,0}`,
  `(${"a".repeat(480)}[(][](][[:word:](]\\(){1000}`,
  `(${"a".repeat(490)}\\Q(\\E){1000}`,
])("the large expression %# is refused before it is compiled", (pattern) => {
  using compile = spyOn(require("re2js").RE2JS, "compile");
  expect(() => matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["a"]'))).toThrow("instructions");
  expect(compile).not.toHaveBeenCalled();
});

test.each([
  `(?i)[${"B-\u{1e942}".repeat(9)}]`,
  `(?si:[${"B-\\\u{1e942}".repeat(9)}])`,
  `(?i)${String.raw`[B-\x{1E942}]`.repeat(9)}`,
])("the wide ranges of expression %# are refused before their case is folded", (pattern) => {
  using compile = spyOn(require("re2js").RE2JS, "compile");
  expect(() => matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["a"]'))).toThrow("ignores case");
  expect(compile).not.toHaveBeenCalled();
});

test.each([`(?i)[a${"а-я一-龥".repeat(20)}\\x{80}-\\x{10FFFF}]`, `[${"B-\u{1e942}".repeat(80)}]`])(
  "the ranges of expression %# are not too wide",
  (pattern) => {
    expect(matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["a"]'))).toHaveLength(1);
  },
);

test("a match builds no automaton, whose cost does not follow from the size of the expression", () => {
  const { RE2JS } = require("re2js");
  using automaton = spyOn(Object.getPrototypeOf(RE2JS.compile("a").re2().dfa), "match");
  expect(RE2JS.compile("a[ab]{2}\\d").test("abab1")).toBe(false);
  expect(automaton).toHaveBeenCalledTimes(1);
  expect(matchesOf('$[?@ =~ "a[ab]{2}[0-9]"]', documentOf('["abab1","baba1"]'))).toHaveLength(1);
  expect(automaton).toHaveBeenCalledTimes(1);
});

test("neither adjacent repetitions nor the name of a group make an expression too large", () => {
  const pattern = `(?P<a_group_with_a_very_long_name>b){0,1000}${"([0-9a-f]{1,4}:){0,7}".repeat(20)}\\x{2000}{0,100}a`;
  expect(matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["a"]'))).toHaveLength(1);
});

test.each([
  "^.{1,2000}$",
  "(a{40}){40}",
  "a{1}{2}",
  "(?x) a",
  "(?P<a.b>a)",
  String.raw`\p{Letter}`,
  String.raw`\p{sc=Latin}`,
  String.raw`\u0061`,
  "^[a-z--b]+$",
  "[a-z--0]",
  "[a-z&&[^b]]",
  "[a-z~~b]",
  "[[a-c][d]]",
  String.raw`[\w--\d]`,
  String.raw`\<ada`,
  String.raw`ada\>`,
  String.raw`\b{start}ada`,
  String.raw`ada\b{end-half}`,
])("%s is refused, because it matches in Redis and RE2 lacks its syntax", (pattern) => {
  expect(() => matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["ada"]'))).toThrow(
    "ERR a regular expression may",
  );
});

test.each([
  "a|--&&~~",
  "[[:alpha:]]",
  String.raw`[\[a]`,
  String.raw`[a\-\-&]`,
  "[--a]",
  "[[a]",
  String.raw`a|\\<`,
])("%s only resembles the syntax of Rust, and matches", (pattern) => {
  expect(matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["ada"]'))).toHaveLength(1);
});

test.each(["(a", "a{2,1}", "[z-a]", "(?=a)", String.raw`(a)d\1`])(
  "%s matches nothing, because it is invalid in Redis too",
  (pattern) => {
    expect(matchesOf(`$[?@ =~ ${JSON.stringify(pattern)}]`, documentOf('["ada"]'))).toEqual([]);
  },
);

test("a compilation is charged even if its result is refused", () => {
  let bytes = 0;
  const work = { ...UNMETERED, chargeBytes: (more = 0) => (bytes += more) };
  expect(() => matchesOf(`$[?@ =~ "${".{1000}".repeat(11)}"]`, documentOf('["a"]'), work)).toThrow(
    "instructions",
  );
  expect(bytes).toBeGreaterThan(1024 * 1024);
});

test("an expression that makes a backtracking engine hang is no problem", () => {
  expect(matchesOf('$[?@ =~ "^(a+)+$"]', documentOf(`["${"a".repeat(5000)}b"]`))).toEqual([]);
});

const DEEP = `${"[0,".repeat(120)}0${"]".repeat(120)}`;
const WIDE = `[${Array(5000).fill('"a"')}]`;

test.each([
  ["descents", `$${"..*".repeat(10)}`, DEEP],
  ["unions", `$${"[1,1,1,1]".repeat(100)}`, DEEP],
  ["nested filters", `$${"..[?@".repeat(10)}.x${"]".repeat(10)}`, DEEP],
  ["pairs of operands", "$[?$.* < $.*]", WIDE],
  ["missing names", `$..[${Array(10_000).fill("'a'")}]`, `[${Array(5000).fill("[]")}]`],
  ["regular expressions", '$[?$.* =~ "[bc]"]', WIDE],
])("the work meter ends a path with very many %s", (_what, path, text) => {
  // Each reading of this clock advances it, so a path that does not charge the meter would never end.
  let nowMs = 0;
  const work = workMeter({ nowMs: () => (nowMs += 5) });
  expect(() => work.measure(() => matchesOf(path, documentOf(text), work))).toThrow(CpuLimitExceeded);
});

test("a comparison with an operand that matches nothing still charges the work meter for each value", () => {
  let charges = 0;
  matchesOf("$[?$.* == $.none]", documentOf(`[${Array(100).fill(0)}]`), {
    ...UNMETERED,
    chargeBytes: () => charges++,
  });
  expect(charges).toBeGreaterThan(100 * 100);
});

test("matches count as held memory only during the evaluation, so JSON.MGET can read any number of keys", () => {
  const work = new WorkMeter({ nowMs: () => 0 }, { ...WORK_LIMITS, heldBytesMax: 100_000 }, () => {});
  const path = parsePath(utf8("$..[?@..* == $.list.*].*"), UNMETERED);
  work.measure(() => {
    expect(select(path, DOCUMENT, work).length).toBeGreaterThan(0);
    expect(work.heldBytes).toBe(0);
    expect(() => matchesOf("$.*", documentOf(WIDE), work)).toThrow("a command may hold at most");
  });
});

test("a long string ends at its first quote that is not escaped", () => {
  const part = fc.constantFrom('"', "\\", "]", "x".repeat(30));
  fc.assert(
    fc.property(fc.array(part, { maxLength: 20, size: "max" }), (parts) => {
      const string = JSON.stringify(parts.join(""));
      expect(textsOf("$[*]", documentOf(`[${string},[${string}],1]`))).toEqual([string, `[${string}]`, "1"]);
    }),
  );
});
