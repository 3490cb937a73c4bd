import { expect, test } from "bun:test";
import { markdownOf } from "./markdown.ts";
import type { PartName } from "./parts.ts";
import { README_ROWS } from "./readme-rows.ts";
import { mergeResults, type RowResult } from "./results.ts";

function rowOf(part: PartName, what: string, rates: Readonly<Record<string, number>>): RowResult {
  const samples = Object.entries(rates).map(([side, opsPerSecond]) => [side, [{ opsPerSecond }]]);
  return {
    part,
    what,
    rates: { what, samples: Object.fromEntries(samples) },
    machine: "",
    versions: "",
    stolenPercent: 0,
  };
}

test("a ratio divides the printed figures, and a peer gets its better configuration", () => {
  const row = rowOf("single", "INCR on 1 key, 50 clients", {
    ours: 10_049,
    kvrocks: 900,
    "kvrocks, tuned": 2004,
  });
  expect(markdownOf([row])).toContain("| `INCR` on one key | 10,000/s | 2,000/s (5.00) |");
});

test("the figures of the README stand in no other table", () => {
  const what = Object.values(README_ROWS)[0]![0]!;
  const markdown = markdownOf([rowOf("secured", what, { ours: 111, redis: 222, baseline: 333 })]);
  expect(markdown.match(/111|222|333|0\.50/g)).toEqual(["111", "222", "0.50", "333"]);
});

test("a shorter time gives a ratio above 1", () => {
  const { rates: _, ...row } = rowOf("failover", "loss", {});
  const failoversMs = { what: "loss", samples: { ours: [50], etcd: [200] } };
  expect(markdownOf([{ ...row, failoversMs }])).toContain("| loss | 50 ms | 200 ms (4.00) |");
});

test("a repeated row replaces only its own earlier result", () => {
  const [a, b, again] = ["a", "b", "a"].map((what, ours) => rowOf("etcd", what, { ours }));
  expect(mergeResults([a!, b!], [again!])).toEqual([again!, b!]);
});
