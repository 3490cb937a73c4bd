import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../protocol/ids.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { Pauses } from "../time/pauses.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { ignoreNoAnswer, Questions } from "./questions.ts";

const [n2, n3] = [nodeId("n2"), nodeId("n3")];

test.each([
  [n2, 11_000],
  [n3, 1000],
])("if %s announces a pause of 10 s, a question to n2 times out after %d ms", async (pausing, expectedMs) => {
  const clock = new VirtualClock();
  const pauses = new Pauses(clock);
  const context = { clock, isReachable: () => true, send() {} } as unknown as LeaderlessContext;
  const questions = new Questions(context, pauses, 1000, () => 1);
  const startMs = clock.nowMs();
  pauses.heard(pausing, true);
  const answer = questions.ask(n2, { kind: "below", shard: shardId(0), level: 0, nodes: [] }, "keys");
  const waitedMs = answer.catch(ignoreNoAnswer).then(() => clock.nowMs() - startMs);
  await clock.until(() => Bun.peek.status(waitedMs) !== "pending");
  expect(await waitedMs).toBe(expectedMs);
});
