import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { placeGroups } from "./place-groups.ts";

const WIDTHS = [32, ...new Array<number>(32).fill(1)];
const RING = { replicas: 3, virtualNodes: 20, widths: WIDTHS };
const NODES = [1, 2, 3, 4, 5, 6].map((n) => ({ id: nodeId(`n${n}`), host: `h${n}`, zone: "", weight: 1 }));

test("nodes get equally many shards although the groups differ, and the result is stable", () => {
  const before = placeGroups(WIDTHS.length, NODES.slice(0, 3), RING);
  const sets = placeGroups(WIDTHS.length, NODES, RING, before);
  const loads = NODES.map(({ id }) =>
    WIDTHS.reduce((sum, width, at) => sum + (sets[at]!.includes(id) ? width : 0), 0),
  );
  expect(loads).toEqual([32, 32, 32, 32, 32, 32]);
  expect(placeGroups(WIDTHS.length, NODES, RING, sets)).toEqual(sets);
});

test("the leader of half of all shards leads no other group", () => {
  const [wide, ...others] = placeGroups(WIDTHS.length, NODES.slice(0, 3), RING).map(([leader]) => leader);
  expect(others).not.toContain(wide);
});

test("balance does not put two replicas into one zone", () => {
  const nodes = NODES.map((node, at) => ({ ...node, zone: `z${Math.min(at, 2)}` }));
  for (const set of placeGroups(WIDTHS.length, nodes, RING))
    expect(set).toEqual(expect.arrayContaining(["n1", "n2"]));
});
