import { expect, test } from "bun:test";
import { baselinesOf, costChecks } from "./cost.ts";

test("only the verdict ok passes a row, and a row that cannot be judged gets no result", async () => {
  const checks = costChecks(async function* () {
    for (const verdict of ["ok", "worse", "no baseline", "cannot judge"] as const)
      yield { row: verdict, verdict };
  });
  const results: Record<string, boolean> = {};
  await checks.run([], (row, hasPassed) => (results[row] = hasPassed));
  expect(results).toEqual({ ok: true, worse: false, "no baseline": false });
});

test("a repeated row is measured without the rows whose names contain its name", async () => {
  let pattern = "";
  const checks = costChecks(async function* (_, args) {
    pattern = args[args.indexOf("--rows") + 1]!;
    yield* [];
  });
  const missing = ["one node: SET, pipelines", "three nodes: GET, lone"];
  await checks.run(missing, () => {});
  expect(checks.names().filter((name) => new RegExp(pattern).test(name))).toEqual(missing);
});

test("the baselines are the releases from 0.9.0 on, or else the newest release", () => {
  expect(baselinesOf(["0.7.0", "0.8.0"])).toEqual(["0.8.0"]);
  expect(baselinesOf(["0.8.0", "0.9.0", "0.10.0"])).toEqual(["0.9.0", "0.10.0"]);
});
