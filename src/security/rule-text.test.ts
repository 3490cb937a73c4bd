import { expect, test } from "bun:test";
import { redactRule } from "./rule-text.ts";

test.each([
  ["on >hunter2", "on ..."],
  ["on,Password=hunter2", "on,Password=..."],
  ["passwd:hunter2", "passwd:..."],
  ["token=hunter2", "token=..."],
  ["+auth", "+auth"],
])("%s is shown as %s", (rule, shown) => {
  expect(redactRule(rule, "...")).toBe(shown);
});
