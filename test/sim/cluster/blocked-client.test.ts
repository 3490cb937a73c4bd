/** A leader keeps its waiters in memory, so a blocked client must register again with the next one. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

/** Far below the interval at which waiters renew their place. */
const STEP_MS = 3000;

const leads = (machine: SimulatedMachine) => machine.describe(shardId(0), 0)?.role === "leader";

test("a client that is blocked at a follower is served after the leader has lost its power", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("blocked-client"));
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(["n1", "n2", "n3"], { network, random, shards: 1 });
  const step = (): Promise<void> => {
    const endMs = clock.nowMs() + STEP_MS;
    return clock.until(() => clock.nowMs() >= endMs);
  };
  await step();
  const nodes = [machines.find((machine) => !leads(machine))!.name];
  const replies: Record<string, unknown> = {};
  const send = async (...words: [string, ...string[]]): Promise<void> => {
    const fail = (problem: string) => expect.unreachable(problem);
    const connection = new RedisConnection({ network, random, host: words[0], nodes, port: 7001, fail });
    await connection.open();
    [replies[words[0]]] = await connection.send([words], 10 * STEP_MS);
  };

  void send("BLPOP", "queue", "0");
  await step();
  machines.find(leads)!.end("powerLost");
  await step();
  void send("RPUSH", "queue", "element");
  await step();
  expect(replies).toEqual({ RPUSH: "1", BLPOP: ["queue", "element"] });
});
