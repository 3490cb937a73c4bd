import { expect, test } from "bun:test";
import { evenRangeOf, shardsIn, widthOf } from "./shard-range.ts";

test("any number of groups divides 64 shards without gaps into almost equal ranges", () => {
  for (let groups = 1; groups <= 64; groups++) {
    let next = 0;
    for (let group = 0; group < groups; group++) {
      const range = evenRangeOf(next, 64, groups);
      expect<number>(range.first).toBe(next);
      expect(Math.abs(widthOf(range) - 64 / groups)).toBeLessThan(1);
      for (const shard of shardsIn(range)) expect(evenRangeOf(shard, 64, groups)).toEqual(range);
      next = range.end;
    }
    expect(next).toBe(64);
  }
});
