import { expect, test } from "bun:test";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { turnClock } from "../support/server/turn-clock.ts";

const [A, B] = keyPerShard(2) as [string, string];

test.each([
  { steps: 20, isCut: false },
  { steps: 100, isCut: true },
])("the coordinator ends a pipeline of $steps ms early: $isCut", async ({ steps, isCut }) => {
  const clock = turnClock();
  let [stepMs, pushedMs] = [0, 0];
  // The runner reads the clock after each step.
  const nowMs = (): number => {
    pushedMs += stepMs;
    return clock.nowMs() + pushedMs;
  };
  const { node, port, handler } = (await startMemoryNodes(1, { shards: 2, clock: { ...clock, nowMs } }))[0]!;
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => node.stop());
  using client = await RespClient.connect(port);
  await client.call("MSET", A, "1", B, "2");

  handler.executed = 0;
  stepMs = 1;
  const replies = await client.pipeline(new Array(steps).fill(["COPY", A, B, "REPLACE"]));
  stepMs = 0;
  expect(replies).toEqual(new Array(steps).fill(":1"));
  expect(handler.executed > 1).toBe(isCut);
});
