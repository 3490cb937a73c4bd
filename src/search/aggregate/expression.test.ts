import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../../test/support/seed.ts";
import { SearchError } from "../errors.ts";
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

function evaluate(text: string, isOfIndex = false): Value {
  const parameters = new Map([["p", "5"]]);
  return compileExpression(text, { use() {}, isOfIndex, parameters })(ROW, () => {});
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
  ["!@s == 'done'", 1],
  ["!1 - 1", 1],
  ["1 + !0 == 5", 2],
  ["!!@n", 7],
  ["1 < @n < 5", FAILS],
  ["1 == @n > 5", FAILS],
  ["substr('abc' 1 1)", FAILS],
  ['"C:\\temp\\data"', "C:\\temp\\data"],
  ['"C:\\temp\\"', "C:\\temp\\"],
  ["'a\\\\\\\\b\\\\.'", "a\\b."],
  ["@a\\-b", 3],
  ["@n / 0", Number.POSITIVE_INFINITY],
  ["-1 / 0", Number.NEGATIVE_INFINITY],
  ["@s > 5", FAILS],
  ["split('a') == 'a'", 0],
  ["'' == split('a')", 1],
  ["@tens < 9", 0],
  ["@tens > @nines", 1],
  ["exists(@none)", 1],
  ["exists(1 + 1)", 1],
  ["exists(case(1, @missing, 1))", 0],
  ["contains('aaa', 'aa')", 2],
  ["substr('abc', -5, 2)", "ab"],
  ["substr('abc', -1.5, 2)", "c"],
  ["upper('\xc3\xa9a')", "\xc3\xa9A"],
  ["lower('\xc3\x89A')", "\xc3\x89a"],
  ["lower(1)", null],
  ["strlen(@n)", FAILS],
  ["strlen(NULL)", FAILS],
  ["startswith(@n, '7')", FAILS],
  ["to_str(6384e14)", "638400000000000000"],
  ["to_str(@nines)", ""],
  ["format('<%s>', @nines)", "<>"],
  ["geodistance('0', '0', '0', '1')", 111226.3],
  ["geodistance('0,88', 0, 89)", 111226.3],
  ["geodistance(3377699720527872, '0 0')", 0.33],
  ["year(1700000000000)", 55840],
  ["timefmt(-1.5)", "1969-12-31T23:59:59Z"],
  ["timefmt(0, '%L')", FAILS],
  ["parsetime('1970-01-02T10', '%F')", 86_400],
])("%s is %p", (text, value) => {
  expect(outcomeOf(text)).toEqual(value);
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
  expect(() => evaluate(text)).toThrow(message);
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
  const outcome = outcomeOf(text, true);
  expect(outcome !== FAILS && isTrue(outcome)).toBe(passes);
});

test.each([
  ...[";1,", "(,1;)", "1 ()", "(abs)(1)", "abs ?. (1)", "case(1 1 0)", "0 < 1 < 2", "+-+-1.", "!.e3 + 1"],
  ...["strlen(1)", "'\\\\' != '\n'", `${"(".repeat(2047)}1${")".repeat(2047)}`, `${"-".repeat(4094)}1`],
])("a stored filter with an oddity of 0.8.0 stays valid (%#)", (text) => {
  expect(evaluate(text, true)).toBeNumber();
});

test.each(["", "; ;1", "(1; )", "() 1", "1a", ".", "abs(1,)", "case(1, 1 0)", "split(@s .5)", "1\v"])(
  "even the parser for stored filters refuses %j",
  (text) => expect(() => evaluate(text, true)).toThrow("Syntax error"),
);

test("any text gives a value or a SearchError", () => {
  const operand = fc.constantFrom(..."1 .5 @n @s @nines @missing NULL '%c' '\\\\' (1) abs(1)".split(" "));
  const glue = fc.constantFrom(..."+ ^ < == && || ==! *- +( )+ , ; ' \\ +split( +timefmt(1,".split(" "));
  let valid = 0;
  const holds = fc.property(operand, fc.array(fc.tuple(glue, operand), { maxLength: 5 }), (first, rest) => {
    const text = first + rest.flat().join("");
    outcomeOf(text);
    if (outcomeOf(text, true) !== FAILS) valid++;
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
