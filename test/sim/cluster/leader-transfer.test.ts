/** Leadership transfers that an operator requests, and those of a node that stops. */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { DEFAULT_TIMINGS } from "../../../src/settings/timings.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARDS = 128;
const NAMES = ["n1", "n2", "n3"];

test("a transfer succeeds and lasts, at any time between two rounds of the balancer", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("leader-transfer"));
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(NAMES, { network, random, shards: SHARDS, replicas: 3 });
  const pass = async (durationMs: number): Promise<void> => {
    for (const endMs = clock.nowMs() + durationMs; clock.nowMs() < endMs; ) await clock.step();
  };
  const leaders = (): number[] =>
    Array.from({ length: SHARDS }, (_, shard) =>
      machines.findIndex((machine) => machine.describe(shardId(shard), 0)?.role === "leader"),
    );
  await pass(5000);

  const targets = leaders().map((leader) => (leader + 1) % NAMES.length);
  const responses: unknown[] = [];
  for (const [shard, target] of targets.entries()) {
    const request = { kind: "transferLeader", to: nodeId(NAMES[target]!), forwarded: false } as const;
    clock.timer((shard / SHARDS) * DEFAULT_TIMINGS.maintenanceMs, async () => {
      responses[shard] = await machines[0]!.execute({ ...request, shard: shardId(shard) }, "forward");
    });
  }
  await pass(4 * DEFAULT_TIMINGS.maintenanceMs);
  expect(responses).toEqual(targets.map(() => ({ kind: "boolean", value: true })));
  expect(leaders()).toEqual(targets);
});

test("a node that stops hands over its shards before it ends, and within an election timeout", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("leader-transfer"));
  const network = new MemoryNetwork(clock, random);
  const shards = [0, 1, 2, 3].map(shardId);
  const [leaving, ...others] = bootFounders(NAMES, { network, random, shards: shards.length });
  const ledByOthers = (): number =>
    shards.filter((shard) => others.some((other) => other.describe(shard, 0)?.role === "leader")).length;
  await clock.until(() => clock.nowMs() > 5000);
  expect(ledByOthers()).toBeLessThan(shards.length);

  const fromMs = clock.nowMs();
  leaving!.stop();
  await clock.until(() => ledByOthers() === shards.length);
  expect(leaving!.isRunning).toBe(true);
  expect(clock.nowMs() - fromMs).toBeLessThan(DEFAULT_TIMINGS.electionTicks * DEFAULT_TIMINGS.tickMs);
});
