import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../../test/support/seed.ts";
import { SearchError } from "../errors.ts";
import type { Grammar } from "../grammar.ts";
import { compileExpression } from "./expression.ts";
import { isTrue, type Row, textOfNumber, type Value } from "./values.ts";

const ROW: Row = new Map<string, Value>([
  ["n", 7],
  ["s", "open"],
  ["none", null],
  ["tens", [10]],
  ["nines", [9, 9]],
  ["a\\-b", 3],
]);
const FAILS = "fails";

function evaluate(text: string, grammar: Grammar, isOfIndex = false): Value {
  const parameters = new Map([["p", "5"]]);
  return compileExpression(text, { use() {}, grammar, isOfIndex, parameters })(ROW, () => {});
}

function outcomeOf(...args: Parameters<typeof evaluate>): Value {
  try {
    return evaluate(...args);
  } catch (error) {
    if (error instanceof SearchError) return FAILS;
    throw error;
  }
}

test.each<[string, Value]>([
  ["10 - 4 - 3 + 2 * 3 ^ 2 ^ 0 % 4", 5],
  ["-2 ^ 2 + -@n", -3],
  ["@n-1", 6],
  ["-7.5 % 2", -1.5],
  ["1 % 0", Number.NaN],
  ["1 || 0 && 0", 1],
  ["!0 && 0", 0],
  ["0 && @missing", 0],
  ["@missing || 1", FAILS],
  ["@missing == 1", FAILS],
  ["+1.5e1 + .5 > -inf", 1],
  ["$p + 1", 6],
  ["'10' > 9 && '10' < '9' && NULL < -inf && @none == NULL", 1],
  ["@s != 5", 1],
  [`'it\\'s' == "it's"`, 1],
  ["ABS(-1) + exists(@missing) + case(0, @missing, 2)", 3],
  ["floor(@s)", Number.NaN],
  ["hour(-1)", null],
  ["format('%s', NULL)", "(null)"],
])("%s is %p in both grammars", (text, value) => {
  expect([outcomeOf(text, 1), outcomeOf(text, 2)]).toEqual([value, value]);
});

test.each<[string, Value, Value]>([
  ["!@s == 'done'", 0, 1],
  ["!1 - 1", -1, 1],
  ["1 + !0 == 5", 0, 2],
  ["!!@n", 1, 7],
  ["1 < @n < 5", 1, FAILS],
  ["1 == @n > 5", 1, FAILS],
  ["substr('abc' 1 1)", "b", FAILS],
  ['"C:\\temp\\data"', "C:\tempdata", "C:\\temp\\data"],
  ['"C:\\temp\\"', FAILS, "C:\\temp\\"],
  ["'a\\\\\\\\b\\\\.'", "a\\\\b\\.", "a\\b."],
  ["@a\\-b", FAILS, 3],
  ["@n / 0", Number.NaN, Number.POSITIVE_INFINITY],
  ["-1 / 0", Number.NaN, Number.NEGATIVE_INFINITY],
  ["@s > 5", 1, FAILS],
  ["split('a') == 'a'", 1, 0],
  ["'' == split('a')", 0, 1],
  ["@tens < 9", 1, 0],
  ["@tens > @nines", 0, 1],
  ["exists(@none)", 0, 1],
  ["exists(1 + 1)", FAILS, 1],
  ["exists(case(1, @missing, 1))", FAILS, 0],
  ["contains('aaa', 'aa')", 1, 2],
  ["substr('abc', -5, 2)", "", "ab"],
  ["substr('abc', -1.5, 2)", "bc", "c"],
  ["upper('\xc3\xa9a')", "\xc3\x89A", "\xc3\xa9A"],
  ["lower('\xc3\x89A')", "\xc3\xa9a", "\xc3\x89a"],
  ["lower(1)", "1", null],
  ["strlen(@n)", 1, FAILS],
  ["strlen(NULL)", null, FAILS],
  ["startswith(@n, '7')", 1, FAILS],
  ["to_str(6384e14)", "6.384e+17", "638400000000000000"],
  ["to_str(@nines)", "9,9", ""],
  ["format('<%s>', @nines)", "<9,9>", "<>"],
  ["geodistance('0', '0', '0', '1')", Number.NaN, 111226.3],
  ["geodistance('0,88', 0, 89)", Number.NaN, 111226.3],
  ["geodistance(3377699720527872, '0 0')", Number.NaN, 0.33],
  ["year(1700000000000)", null, 55840],
  ["timefmt(-1.5)", null, "1969-12-31T23:59:59Z"],
  ["timefmt(0, '%L')", "000", FAILS],
  ["parsetime('1970-01-02T10', '%F')", null, 86_400],
])("%s is %p in grammar 1, and %p in grammar 2", (text, released, redis) => {
  expect([outcomeOf(text, 1), outcomeOf(text, 2)]).toEqual([released, redis]);
});

test.each([
  ["1 +", "Syntax error at offset 3 near '': expected a value"],
  ["@n = 1", "Syntax error at offset 3 near '= 1'"],
  ["@n 1", "Syntax error at offset 3 near '1': expected an operator"],
  ["'a", "the string has no end"],
  ["1 < 2 < 3", "join comparisons with && or ||"],
  ["null", "Unknown symbol 'null'"],
  ["$q", "Unknown symbol '$q'"],
  ["toString(1)", "Unknown function name 'toString'"],
  ["split()", "Function 'split' expects between 1 and 3 arguments, but got 0"],
  ["case(1, 2)", "Function 'case' expects 3 arguments, but got 2"],
  ["substr('a', '1', 1)", "Invalid type (2) for argument 1 in function 'substr'"],
  ["to_number(@s)", "to_number: cannot convert string 'open'"],
  ["5 <= @s", "Error converting string `open`"],
  ["matched_terms()", "does not support the function matched_terms"],
])("%s fails with %s", (text, message) => {
  expect(() => evaluate(text, 2)).toThrow(message);
});

test.each([
  ["@missing == 1 || @n == 7", true],
  ["@missing || @n", true],
  ["!(@missing == 1)", true],
  ["!(@n && @missing)", true],
  ["!(7 != @missing)", true],
  ["case(@missing, 1, 1) || 1", true],
  ["@missing != 1", false],
  ["@missing == @missing", false],
  ["@missing == NULL", false],
  ["!@missing", false],
  ["@missing + 1 > 0 || 1", false],
  ["strlen(@missing) || 1", false],
])("the filter %s of an index passes a document without the field: %p", (text, passes) => {
  const outcome = outcomeOf(text, 2, true);
  expect(outcome !== FAILS && isTrue(outcome)).toBe(passes);
  expect(outcomeOf(text, 1, true)).toBe(FAILS);
});

test.each([
  ...[";1,", "(,1;)", "1 ()", "(abs)(1)", "abs ?. (1)", "case(1 1 0)", "0 < 1 < 2", "+-+-1.", "!.e3 + 1"],
  ...["strlen(1)", "'\\\\' != '\n'", `${"(".repeat(2047)}1${")".repeat(2047)}`, `${"-".repeat(4094)}1`],
])("a stored filter with an oddity of 0.8.0 stays valid (%#)", (text) => {
  expect(evaluate(text, 1, true)).toBe(1);
  expect(evaluate(text, 2, true)).toBeNumber();
});

test.each(["", "; ;1", "(1; )", "() 1", "1a", ".", "abs(1,)", "case(1, 1 0)", "split(@s .5)", "1\v"])(
  "grammar 1 refuses %j, which nodes of 0.8.0 could not parse",
  (text) => expect(() => evaluate(text, 1, true)).toThrow("Syntax error"),
);

test("any text gives a value or a SearchError, and a filter of grammar 1 is valid in grammar 2", () => {
  const operand = fc.constantFrom(..."1 .5 @n @s @nines @missing NULL '%c' '\\\\' (1) abs(1)".split(" "));
  const glue = fc.constantFrom(..."+ ^ < == && || ==! *- +( )+ , ; ' \\ +split( +timefmt(1,".split(" "));
  const parses = (text: string, grammar: Grammar): boolean => {
    try {
      return compileExpression(text, { use() {}, grammar, isOfIndex: true }) !== undefined;
    } catch {
      return false;
    }
  };
  let valid = 0;
  const holds = fc.property(operand, fc.array(fc.tuple(glue, operand), { maxLength: 5 }), (first, rest) => {
    const text = first + rest.flat().join("");
    for (const grammar of [1, 2] as const) outcomeOf(text, grammar);
    if (!parses(text, 1)) return;
    valid++;
    expect(parses(text, 2)).toBe(true);
  });
  fc.assert(holds, { seed: testSeed("expressions"), numRuns: 2000 });
  expect(valid).toBeGreaterThan(300);
});

test.each([
  [638400000000064000, "638400000000064000"],
  [2 ** 63 - 1024, "9223372036854774784"],
  [-(2 ** 63), "-9223372036854775808"],
  [2 ** 63, "9.22337203685e+18"],
])("%p is printed as %s", (number, text) => {
  expect(textOfNumber(number)).toBe(text);
});
