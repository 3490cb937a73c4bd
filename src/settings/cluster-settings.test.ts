import { expect, test } from "bun:test";
import { faultOfLabels, isShardCount, weightOf } from "./cluster-settings.ts";

test("the number of shards is a power of two up to 1024", () => {
  for (const good of [1, 2, 8, 1024]) expect(isShardCount(good)).toBe(true);
  for (const bad of [0, -1, 3, 12, 2048, 1.5, Number.NaN]) expect(isShardCount(bad)).toBe(false);
});

test("labels have short names, values without spaces, and a valid weight", () => {
  expect(faultOfLabels({ host: "rack=1", zone: "x", weight: "2.5" })).toBeUndefined();
  for (const labels of [{ Zone: "x" }, { zone: "a b" }, { zone: "" }, { weight: "0" }, { weight: "heavy" }]) {
    expect(faultOfLabels(labels as Record<string, string>)).toBeString();
  }
  expect(faultOfLabels({ zone: "zürich" })).toContain("ASCII");
  const many = Object.fromEntries(Array.from({ length: 17 }, (_, i) => [`l${i}`, "x"]));
  expect(faultOfLabels(many)).toBe("a node can have 16 labels, found 17");
  expect([weightOf({}), weightOf({ weight: "0.5" }), weightOf({ weight: "-1" })]).toEqual([
    1,
    0.5,
    undefined,
  ]);
});
