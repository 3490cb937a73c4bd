import { expect, test } from "bun:test";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { lanesOf } from "./lanes.ts";
import { type Unit, wordsOf } from "./units.ts";

/** The digit of a key is its shard. A group has two shards. */
function lanes(...units: string[]): string[][] {
  const unitOf = (keys: string): Unit => ({
    kind: "keys",
    primary: 0,
    database: 0,
    writes: [{ name: keys, args: [], keys: wordsOf(...keys.split(" ")), id: 0 }],
  });
  const placement = {
    shardOf: (key: Uint8Array) => Number(fromUtf8(key)[1]),
    groupOf: (shard: number) => shard >> 1,
  };
  return lanesOf(units.map(unitOf), placement).map((lane) => lane.map(({ writes }) => writes[0]!.name));
}

test("each shard has a lane", () => {
  expect(lanes("a0", "a1", "b0 c0", "a1")).toEqual([
    ["a0", "b0 c0"],
    ["a1", "a1"],
  ]);
});

test("only the units that share keys with a unit across groups go with it", () => {
  expect(lanes("a0 b0", "c0", "d0 d1", "b0 a2", "b2", "a2", "e2 e3", "a0", "f1 f3")).toEqual([
    ["a0 b0", "b0 a2", "a2", "a0", "f1 f3"],
    ["c0"],
    ["d0 d1"],
    ["b2"],
    ["e2 e3"],
  ]);
});

test("the writes that a compaction rule may connect share a lane", () => {
  const units = ["TS.ADD a0", "SET b0", "COPY c1", "TS.DEL d2", "SET e1"].map((line): Unit => {
    const [name, key] = line.split(" ") as [string, string];
    return { kind: "keys", primary: 0, database: 0, writes: [{ name, args: [], keys: wordsOf(key), id: 0 }] };
  });
  const found = lanesOf(units, { shardOf: (key) => key[1]!, groupOf: (shard) => shard });
  expect(found.map((lane) => lane.map((unit) => units.indexOf(unit)))).toEqual([[0, 2, 3], [1], [4]]);
});
