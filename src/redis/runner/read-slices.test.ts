/**
 * Each request for a part of a long read repeats all its arguments, so the number of parts must not grow with
 * them.
 */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { type MemoryNode, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { WorkMeter } from "../../data/work-meter.ts";
import { systemClock } from "../../env/system-clock.ts";
import { PausedReads } from "./paused-reads.ts";

const FIELDS = 20_000;
const VALUE = "v".repeat(100);
const fields = Array<string>(FIELDS).fill("f");
let nodes: MemoryNode[] = [];

afterEach(async () => {
  mock.restore();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

/**
 * Returns the reply of a read, and how often it has paused. The time advances only by `stepMs` for each step
 * of the read.
 */
async function read(
  command: readonly string[],
  stepMs: number,
  commandCpuMs = 900,
): Promise<{ reply: string; pauses: number }> {
  const clock = systemClock();
  nodes = await startMemoryNodes(1, {
    clock,
    timings: { commandCpuMs },
    server: { replyBytesPause: 512 * 1024 },
  });
  using client = await RespClient.connect(nodes[0]!.port);
  await client.call("HSET", "h", "f", VALUE);
  const { chargeBytes } = WorkMeter.prototype;
  let nowMs = clock.nowMs();
  spyOn(clock, "nowMs").mockImplementation(() => nowMs);
  spyOn(clock, "cpuMs").mockImplementation(() => nowMs);
  spyOn(WorkMeter.prototype, "chargeBytes").mockImplementation(function (this: WorkMeter, bytes) {
    if (bytes === undefined) nowMs += stepMs;
    chargeBytes.call(this, bytes);
  });
  const pause = spyOn(PausedReads.prototype, "add");
  return { reply: await client.call(...command), pauses: pause.mock.calls.length };
}

const TTLS = ["HTTL", "h", "FIELDS", `${FIELDS}`, ...fields];

test("a read with many arguments runs longer between its pauses", async () => {
  const { reply, pauses } = await read(TTLS, 0.001);
  expect(reply).toBe(`*${FIELDS}${"\r\n:-1".repeat(FIELDS)}`);
  expect(pauses).toBeWithin(1, 8);
});

test("a read with many arguments has larger parts", async () => {
  const { reply, pauses } = await read(["HMGET", "h", ...fields], 0);
  expect(reply).toBe(`*${FIELDS}${`\r\n$100\r\n${VALUE}`.repeat(FIELDS)}`);
  expect(pauses).toBeWithin(1, 8);
});

test("a read with many arguments pauses before a low limit of CPU time", async () => {
  expect((await read(TTLS, 0.001, 4)).reply).toStartWith(`*${FIELDS}`);
});
