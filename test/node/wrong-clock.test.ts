import { expect, test } from "bun:test";
import { systemClock } from "../../src/env/system-clock.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const HOUR_MS = 3_600_000;

test("on a node with a wrong clock, TIME returns the time by which keys expire", async () => {
  const behind = Object.assign(systemClock(), { wallMs: () => Date.now() - HOUR_MS });
  await using stack = new AsyncDisposableStack();
  const nodes = await startMemoryNodes(3, { clocks: { n1: behind } });
  stack.defer(async () => void (await Promise.all(nodes.map(({ node }) => node.stop()))));
  using client = await RespClient.connect(nodes[0]!.port);
  const seconds = await eventually("the node has learned the cluster's time", async () => {
    const time = Number((await client.call("TIME")).split("\r\n")[2]);
    return Math.abs(time * 1000 - Date.now()) < HOUR_MS / 2 && time;
  });
  await client.call("SET", "k", "1", "EXAT", String(seconds + 600));
  expect(await client.call("EXISTS", "k")).toBe(":1");
});
