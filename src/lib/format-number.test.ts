import { expect, test } from "bun:test";
import { formatDouble, formatNumber } from "./format-number.ts";

test.each([
  [0.1, "0.10000000000000001"],
  [2.5, "2.5"],
  [3, "3"],
  [-0, "-0"],
  [1e15, "1000000000000000"],
  [1e16, "10000000000000000"],
  [2 ** 56, "72057594037927936"],
  [1e17, "1e+17"],
  [1e21, "1e+21"],
  [1.5e-7, "1.4999999999999999e-07"],
  [0.0001, "0.0001"],
  [0.00001, "1.0000000000000001e-05"],
  [-0.25, "-0.25"],
  [123456.789, "123456.789"],
  [Number.NEGATIVE_INFINITY, "-inf"],
  [Number.NaN, "nan"],
])("%p is printed as C does", (value, text) => {
  expect(formatNumber(value)).toBe(text);
});

test("fewer digits are rounded, and a half to the even one", () => {
  const values = [1 / 3, 2 ** 53, 123456789012345, 123456789012335, 99999999999999, 999999999999995];
  expect(values.map((value) => formatNumber(value, 14))).toEqual([
    "0.33333333333333",
    "9.007199254741e+15",
    "1.2345678901234e+14",
    "1.2345678901234e+14",
    "99999999999999",
    "1e+15",
  ]);
});

test.each([
  [0.1, "0.1"],
  [0.00001, "0.00001"],
  [-1e-7, "-1e-7"],
  [123456789.125, "123456789.125"],
  [2 ** 60, "1152921504606846976"],
  [2 ** 63, "9223372036854776000"],
  [2 ** -30, "9.313225746154785e-10"],
  [5e-324, "5e-324"],
  [Number.MAX_VALUE, "1.7976931348623157e+308"],
])("Redis 7.2 prints %p as %s", (value, text) => {
  expect(formatDouble(value)).toBe(text);
});
