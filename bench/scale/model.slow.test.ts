/** The figures here are in virtual time, so they do not depend on the machine. */
import { expect, test } from "bun:test";
import { testSeed } from "../../test/support/seed.ts";
import { EVENT_NAMES, perEvent } from "./events.ts";
import type { LoadName } from "./loads.ts";
import { Model, type ModelOptions } from "./model.ts";
import PRICES from "./prices.json";
import { startRealNodes } from "./real-nodes.ts";
import { measure, rateOf, workPerRequest } from "./testbed.ts";

const seed = testSeed("scale");

async function run(load: LoadName, options: Partial<ModelOptions> = {}) {
  using model = await Model.start({ prices: PRICES, networkMs: 0.1, nodes: 3, seed, ...options });
  return await measure(model, { load, clientsPerNode: 48, warmUpMs: 25, durationMs: 30 });
}

test("a run repeats exactly, and counts every event but reads for a script across groups", async () => {
  const first = await run("spread-untagged", { nodes: 5 });
  expect(await run("spread-untagged", { nodes: 5 })).toEqual(first);
  const { events } = workPerRequest(first);
  expect(EVENT_NAMES.filter((event) => event !== "read" && events[event] === 0)).toEqual([]);
});

test("separate clusters do not slow each other down, and a slower CPU does", async () => {
  const one = rateOf(await run("sentinel-GET"));
  expect(rateOf(await run("sentinel-GET", { clusters: 3 })) / one).toBeWithin(2.9, 3.1);
  const prices = { ...PRICES, cpuMicros: perEvent((event) => 2 * PRICES.cpuMicros[event]) };
  expect(rateOf(await run("sentinel-GET", { prices })) / one).toBeWithin(0.45, 0.55);
});

test("nine nodes serve twice as many Sentinel clients as three, unless all are sent to the leader", async () => {
  const three = rateOf(await run("sentinel-SET"));
  expect(rateOf(await run("sentinel-SET", { nodes: 9 })) / three).toBeGreaterThan(2);
  const flags = ["--sentinel-master", "leader"];
  expect(rateOf(await run("sentinel-SET", { nodes: 9, flags })) / three).toBeLessThan(1.2);
});

test("a real node counts its work", async () => {
  await using node = await startRealNodes(1, {});
  await measure(node, { load: "spread-GET", clientsPerNode: 1, warmUpMs: 0, durationMs: 0 });
  const { events, cpuMicros } = (await node.work())[0]!;
  // The load first writes each of its keys.
  expect(events.mutation).toBe(10_000);
  expect(Math.min(events.socketRead, events.socketWrite, events.sync, cpuMicros)).toBeGreaterThan(0);
});
