/** When `doctor` says that the coordinator is the limit. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { checkScaling } from "../../../src/health/scaling.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";

const NODES = ["n1", "n2", "n3"];
const LOAD_MS = 24_000;
const WAIT_MS = 120_000;

test("the coordinator is the limit only while many steps wait for it", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("coordinator backlog"));
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(NODES, { network, random, shards: 2, groups: 2 });
  const coordinator = () => machines.find((machine) => machine.describe(shardId(0), 0)?.role === "leader")!;
  const wait = async <T>(work: Promise<T>): Promise<T> => {
    await clock.until(() => Bun.peek.status(work) !== "pending", WAIT_MS);
    return await work;
  };
  const pass = (ms: number) => wait(new Promise<void>((resolve) => clock.timer(ms, resolve)));
  const transferUntil = async (endMs: number, client: number): Promise<void> => {
    const options = {
      network,
      random,
      host: `c${client}`,
      nodes: NODES,
      port: 7001,
      fail: expect.unreachable,
    };
    const connection = new RedisConnection(options);
    expect(await connection.open()).toBe(true);
    const account = (): string => `account:${random.below(100_000)}`;
    while (clock.nowMs() < endMs)
      await connection.send([["MULTI"], ["DECR", account()], ["INCR", account()], ["EXEC"]], WAIT_MS);
    connection.close();
  };
  const load = (length: number) =>
    wait(Promise.all(Array.from({ length }, (_, client) => transferUntil(clock.nowMs() + LOAD_MS, client))));
  const findings = async () => {
    const asked = machines.find((machine) => machine !== coordinator())!;
    const answer = await wait(asked.execute({ kind: "status", scope: "cluster" }, "redirect"));
    if (typeof answer === "string" || answer.kind !== "clusterStatus") throw new Error(Bun.inspect(answer));
    return checkScaling(answer.status);
  };

  await pass(5000);
  // A slow network keeps the number of requests small.
  network.latencyMsMax = 80;
  await load(6);
  expect(await findings()).toEqual([]);
  await load(80);
  expect(await findings()).toMatchObject([
    {
      severity: "note",
      node: coordinator().name,
      cause: expect.stringMatching(/^the coordinator is the limit: .* begin with "account:" \(100%\)$/),
      remedy: expect.stringMatching(/hash tag.*database from 1 to 15/),
    },
  ]);
  await pass(50_000);
  expect(await findings()).toEqual([]);
});
