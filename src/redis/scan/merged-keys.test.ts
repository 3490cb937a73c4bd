import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { MergedKeys } from "./merged-keys.ts";

test("the keys of several shards come in their order", () => {
  const keys = new MergedKeys();
  for (const key of ["b", "d", "x", "a", "e", "c", "y", "z"]) keys.add(utf8(key));
  expect(Array.from({ length: keys.length }, () => fromUtf8(keys.at())).join("")).toBe("abcdexyz");
});
