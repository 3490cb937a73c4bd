import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { findKeys, type KeySpec, keyAt, keysCountedAt, keysFrom } from "./key-specs.ts";

const UNION = [keyAt(1), keysCountedAt(2)];
const STREAMS = [{ ...keysFrom(1, 1), keyword: "STREAMS", limit: 2 }];

test.each<[string, string, KeySpec[]]>([
  ["MSET a 1 b 2", "a b", [keysFrom(1, 2)]],
  ["BLPOP a b 0", "a b", [{ ...keysFrom(1, 1), last: -2 }]],
  ["ZUNIONSTORE to 2 a b WEIGHTS 1 2", "to a b", UNION],
  ["ZUNIONSTORE to 3 a b", "to", UNION],
  ["ZUNIONSTORE to -1 a", "to", UNION],
  ["ZUNIONSTORE to x a", "to", UNION],
  ["XREAD COUNT 2 streams a b 0 0", "a b", STREAMS],
  ["XREAD COUNT 2", "", STREAMS],
])("the keys of %s are '%s'", (command, keys, specs) => {
  const args = command.split(" ").map(utf8);
  expect(
    specs
      .flatMap((spec) => findKeys(spec, args))
      .map(fromUtf8)
      .join(" "),
  ).toBe(keys);
});
