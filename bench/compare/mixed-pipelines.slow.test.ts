import { afterAll, expect, test } from "bun:test";
import { startFlotilla } from "../harness/nodes.ts";
import type { Words } from "../harness/servers.ts";
import { MIXED_LOADS, type MixedLoad, measureMixed } from "./mixed-pipelines.ts";

const servers = await startFlotilla(1);
afterAll(() => servers[Symbol.asyncDispose]());

test.each(Object.entries(MIXED_LOADS))("%s runs without an error", async (_, load) => {
  expect((await measureMixed(servers, load, 0)).runMs).toBeGreaterThan(0);
});

const FAILING: readonly Words[] = [
  ["set", "text", "a"],
  ["incr", "text"],
];

test.each<[string, MixedLoad]>([
  ["a pipeline", { item: () => FAILING }],
  ["a MULTI block", { item: () => [["multi"], ...FAILING, ["exec"]] }],
  ["a caller", { item: () => FAILING, hasCallers: true }],
])("an error in %s ends the measurement", async (_, load) => {
  expect(await measureMixed(servers, load, 0).catch(String)).toContain("not an integer");
});
