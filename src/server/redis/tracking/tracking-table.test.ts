import { expect, test } from "bun:test";
import { steadyHeapGrowth } from "../../../../test/support/heap-growth.ts";
import { TrackingTable } from "./tracking-table.ts";

test("tracking keys again and again after an eviction takes no memory", () => {
  const table = new TrackingTable<string>();
  for (let i = 0; i < 1000; i++) table.add(`key${i}`, "client");
  table.evictOldest((key, client) => table.remove(key, client));
  const grownBytes = steadyHeapGrowth(() => {
    for (let i = 0; i < 200_000; i++) {
      const key = `key${500 + (i % 500)}`;
      table.remove(key, "client");
      table.add(key, "client");
    }
  });
  expect(grownBytes).toBeLessThan(4 << 20);
  // This also keeps the table alive during the measurement.
  expect(table.keyCount).toBe(999);
});
