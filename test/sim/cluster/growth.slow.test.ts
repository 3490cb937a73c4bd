/**
 * A cluster of three grows to six nodes and 8 groups, while clients run steps that need more and more
 * groups.
 */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { groupsOf } from "../../../src/cluster/system/cluster-metadata.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { multi } from "../world/several-groups.ts";

const LIMIT_MS = 120_000;
const KEYS = 40;
const SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('INCR', ARGV[1])";

test("no step across groups fails or runs twice while groups split and move", async () => {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("growth"));
  const network = new MemoryNetwork(clock, random);
  const all = ["n1", "n2", "n3", "n4", "n5", "n6"].map((name) => memberAt(nodeId(name), name, 7001));
  const common = { network, random, shards: 16, groups: "auto", sizes: {}, trace: () => {} } as const;
  const machines = all.map(
    (member, at) => new SimulatedMachine({ ...common, member, members: all.slice(0, 3), joins: at >= 3 }),
  );
  const problems: string[] = [];
  const run = async <Result>(work: Promise<Result>): Promise<Result> => {
    await clock.until(() => Bun.peek.status(work) !== "pending", LIMIT_MS);
    return await work;
  };
  const pass = (ms: number) => run(new Promise<void>((resolve) => void clock.timer(ms, resolve)));
  const connect = async (host: string, node: string): Promise<RedisConnection> => {
    const fail = (problem: string) => void problems.push(problem);
    const connection = new RedisConnection({ network, random, host, nodes: [node], port: 7001, fail });
    await connection.open();
    return connection;
  };
  let isDone = false;
  let steps = 0;
  const load = async (node: string): Promise<void> => {
    const connection = await connect(`client-${node}`, node);
    while (!isDone) {
      const [a, b] = [`k${random.below(KEYS)}`, `k${random.below(KEYS)}`];
      const commands = steps++ % 2 === 0 ? multi(["INCR", a], ["INCR", b]) : [["EVAL", SCRIPT, "1", a, b]];
      const reply = (await connection.send(commands, LIMIT_MS)).at(-1);
      if (![reply].flat().every((count) => typeof count === "string")) problems.push(Bun.inspect(reply));
      await connection.pause(50);
    }
  };

  for (const machine of machines.slice(0, 3)) machine.boot();
  await pass(2000);
  const loads = Promise.all(["n1", "n2", "n3"].map(load));
  await pass(300);
  for (const machine of machines.slice(3)) machine.install();
  await pass(1000);
  const split = { kind: "splitGroup", at: shardId(8), isForced: true, forwarded: false } as const;
  await run(machines[0]!.execute(split, "forward"));
  const groups = () => groupsOf(machines[0]!.components!.membership.metadata.shards);
  const isBalanced = ({ name }: SimulatedMachine): boolean =>
    groups().filter(({ current }) => current.voters.includes(nodeId(name))).length === 4;
  await clock.until(() => groups().length === 8 && machines.every(isBalanced), LIMIT_MS);
  await pass(3000);
  isDone = true;
  await run(loads);

  const reader = await run(connect("reader", "n6"));
  const keys = Array.from({ length: KEYS }, (_, at) => `k${at}`);
  const [counts] = await run(reader.send([["MGET", ...keys]], LIMIT_MS));
  expect([...problems, ...machines.flatMap(({ failures }) => failures)]).toEqual([]);
  expect((counts as string[]).reduce((sum, count) => sum + Number(count ?? 0), 0)).toBe(2 * steps);
});
