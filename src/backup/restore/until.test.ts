import { expect, test } from "bun:test";
import { parseTime } from "./until.ts";

test.each([
  ["2026-03-01T14:30:05.120Z", "2026-03-01T14:30:05.120Z"],
  [" 2026-03-01t14:30z ", "2026-03-01T14:30:00.000Z"],
  ["2026-03-01 14:30:05 UTC", "2026-03-01T14:30:05.000Z"],
  ["2026-03-01 9:30:05,1234567+01", "2026-03-01T08:30:05.123Z"],
  ["2026-03-01 14:30:05.5 -0530", "2026-03-01T20:00:05.500Z"],
  ["2026-03-01T00:30+01:00", "2026-02-28T23:30:00.000Z"],
  ["20260301T143005.120Z", "2026-03-01T14:30:05.120Z"],
])("%s is %s", (text, time) => {
  expect(parseTime(text)).toBe(Date.parse(time));
});

test("a time without a zone is local", () => {
  const zone = process.env.TZ;
  process.env.TZ = "Asia/Tokyo";
  try {
    expect(parseTime("2026-03-01 14:30")).toBe(Date.parse("2026-03-01T05:30Z"));
    expect(parseTime("2026-03-01")).toBe(Date.parse("2026-02-28T15:00Z"));
  } finally {
    process.env.TZ = zone ?? "Etc/UTC";
  }
});

test.each([
  "",
  "yesterday",
  "14:30",
  "01.03.2026",
  "1772375405",
  "2026-02-30T10:00Z",
  "2026-13-01T10:00Z",
  "2026-03-01T24:00Z",
  "2026-03-01T10:60Z",
  "2026-03-01T10:00+25",
  "2026-03-01T10:00 CET",
])("refuses %p", (text) => {
  expect(parseTime(text)).toBeUndefined();
});
