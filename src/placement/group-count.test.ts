import { expect, test } from "bun:test";
import { createdSpread, grownSpreads } from "../../test/support/placement/spread.ts";
import { groupCountFor } from "./group-count.ts";

const NODES_MAX = 30;

test.each([
  [1, 3, 1],
  [4, 4, 4],
  [5, 6, 8],
  [7, 7, 16],
  [8, 9, 8],
  [10, 13, 16],
  [14, 15, 32],
  [16, 18, 16],
  [41, 300, 64],
])("from %i to %i nodes with three replicas, the number of groups is %i", (first, last, groups) => {
  for (const nodes of [first, last]) expect(groupCountFor(nodes, { shards: 64, replicas: 3 })).toBe(groups);
});

test.each([1, 2, 3, 5])(
  "with %i replicas, every node stores data, and replicas and leaders are as even as their number allows",
  (replicas) => {
    const layout = { shards: 64, replicas, zones: 1 };
    for (const [size, grown] of grownSpreads(NODES_MAX, layout)) {
      for (const { stored, led } of [grown, createdSpread(size, layout)]) {
        expect(Math.min(...stored), `${size} nodes`).toBeGreaterThan(0);
        for (const counts of [stored, led])
          expect(Math.max(...counts) - Math.min(...counts), `${size} nodes`).toBeLessThanOrEqual(1);
      }
    }
  },
);

test("with three replicas, the fullest node has at most 1.15 times the mean, and no join adds to it", () => {
  let before = 1;
  for (const [size, { groups, stored }] of grownSpreads(NODES_MAX, { shards: 64, replicas: 3, zones: 1 })) {
    const fullest = Math.max(...stored) / groups;
    expect(fullest, `${size} nodes`).toBeLessThanOrEqual(Math.min(before, (1.15 * 3) / size));
    before = fullest;
    const created = createdSpread(size, { shards: 64, replicas: 3, zones: 1 });
    expect(Math.max(...created.stored) / created.groups, `${size} nodes`).toBeLessThanOrEqual(
      (1.15 * 3) / size,
    );
  }
});
