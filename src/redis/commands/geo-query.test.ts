import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { parseGeoQuery } from "./geo-query.ts";

test("a polygon has at most 10,000 vertices", () => {
  const parse = (count: number) => {
    const args = `GEOSEARCH key BYPOLYGON ${count}${" 1 2".repeat(count)}`
      .split(" ")
      .map((word) => utf8(word));
    return parseGeoQuery(args, { center: "option", mayStore: false }, undefined);
  };
  expect(parse(10_000).shape?.kind).toBe("polygon");
  expect(() => parse(10_001)).toThrow("at most 10000 vertices");
});
