/** Readiness and leadership while restarted nodes build their search indexes. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders, type Choices } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask } from "./busy-cluster.ts";

const SEED = testSeed("search restarts");
/** With a processor this many times slower, a build takes many seconds. */
const SLOW = 400;
const BUILDING = "the node is building its search indexes";
const DOCUMENTS = 300;
const SHARDS = [0, 1, 2, 3];

const numbers = (length: number) => Array.from({ length }, (_, at) => `${at}`);
const creations = (name: string) => numbers(40).map((n) => ["FT.CREATE", name + n, "SCHEMA", "n", "NUMERIC"]);
const readinessOf = ({ components }: SimulatedMachine) => components?.readiness.check().reason;
const isReady = (machine: SimulatedMachine) => readinessOf(machine) === "ready";
const isBuilding = ({ components }: SimulatedMachine) => components?.searches.indexes.status?.building !== 0;
const leads = ({ components }: SimulatedMachine) =>
  components?.host.replicas.some(({ isLeader }) => isLeader);

/** Three nodes, whose indexes are built. */
async function start(choices: Partial<Choices> = {}) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(["n1", "n2", "n3"], { network, random, shards: 4, groups: 2, ...choices });
  const until = (condition: () => unknown) => clock.until(() => Boolean(condition()), 300_000);
  let clients = 0;
  const send = async ({ name }: SimulatedMachine, ...commands: Words[]) => {
    const fail = (problem: string) => expect.unreachable(problem);
    const host = `client${clients++}`;
    const connection = new RedisConnection({ network, random, host, nodes: [name], port: 7001, fail });
    const replies = connection.open().then(() => ask(connection, commands));
    await until(() => Bun.peek.status(replies) !== "pending");
    return replies;
  };
  const restart = (machine: SimulatedMachine, costFactor = SLOW) => {
    machine.end("killed");
    machine.boot(costFactor);
  };
  await until(() => machines.every(isReady));
  const writes = numbers(DOCUMENTS).map((n) => ["HSET", keyIn(Number(n) % 4, `doc${n}`), "n", n]);
  await send(machines[0]!, ...writes, ...creations("index"));
  await until(() => !machines.some(isBuilding));
  return {
    machines: machines as [SimulatedMachine, SimulatedMachine, SimulatedMachine],
    until,
    send,
    restart,
  };
}

test.each([
  ["restart", {}],
  [
    "restart with too little memory",
    { sizes: { indexMemory: { ownBytes: 512 * 1024, bytesMax: 512 * 1024 } } },
  ],
])("in a rolling %s, a node leads and is ready only with its indexes", async (_, choices) => {
  const { machines, until, restart } = await start(choices);
  for (const machine of machines) {
    machine.stop();
    await until(() => machine.components === undefined);
    restart(machine);
    await until(() => readinessOf(machine) === BUILDING);
    await until(() => isReady(machine) || (leads(machine) && isBuilding(machine)));
    expect([readinessOf(machine), isBuilding(machine)]).toEqual(["ready", false]);
  }
});

test("after a restart of all nodes, all are ready during their builds, and stay ready", async () => {
  const { machines, until, send, restart } = await start();
  const [n1, n2, n3] = machines;
  restart(n1, SLOW / 2);
  for (const machine of [n2, n3]) restart(machine);
  await until(() => machines.every(isReady));
  expect(await send(n2, ["HGET", keyIn(1, "doc1"), "n"])).toEqual(["1"]);
  expect(machines.map(isBuilding)).toEqual([true, true, true]);
  await until(() => !isBuilding(n1) && !n1.components!.searches.indexes.areMissing);
  expect(isBuilding(n2)).toBe(true);
  await until(() => !machines.every(isReady) || !machines.some(isBuilding));
  expect(machines.map(readinessOf)).toEqual(["ready", "ready", "ready"]);
});

test("a node is ready during its build once the last node with the indexes has failed", async () => {
  const { machines, until, restart } = await start();
  const [n1, ...others] = machines;
  for (const machine of others) restart(machine);
  await until(() => others.every((machine) => readinessOf(machine) === BUILDING));
  n1.end("killed");
  await until(() => others.every(isReady));
  expect(others.map(isBuilding)).toEqual([true, true]);
});

test("nodes are ready during their builds while the disk of the node with the indexes is stalled", async () => {
  const { machines, until, restart } = await start();
  const [n1, ...others] = machines;
  for (const machine of others) restart(machine);
  await until(() => others.every((machine) => readinessOf(machine) === BUILDING));
  n1.holdLog(600_000);
  await until(() => others.every(isReady));
  expect(others.map(isBuilding)).toEqual([true, true]);
});

test("a node that leads during its build hands its groups to one with the indexes", async () => {
  const { machines, until, restart } = await start({ groups: 4 });
  const [n1, n2, n3] = machines;
  const replicaOn = ({ components }: SimulatedMachine, shard: number) =>
    components?.host.replicaOf(shardId(shard));
  const ledBy = (machine: SimulatedMachine) => SHARDS.filter((shard) => replicaOn(machine, shard)?.isLeader);
  // n2 is the preferred voter of at most two groups, and so would not get the others.
  n2.end("killed");
  for (const machine of [n1, n3]) restart(machine, 3 * SLOW);
  await until(() => ledBy(n1).length + ledBy(n3).length === SHARDS.length);
  n2.boot();
  await until(() => ledBy(n2).length > 2 || !isBuilding(n1));
  expect(isBuilding(n1)).toBe(true);
});

test("a new index does not end the readiness of a node that was never asked for it", async () => {
  const { machines, until, send, restart } = await start();
  const [n1, , n3] = machines;
  restart(n3);
  await until(() => n3.components?.searches.indexes.areMissing);
  await until(() => !n3.components!.searches.indexes.areMissing);
  await send(n1, ...creations("later"));
  await until(() => isBuilding(n3) && !isBuilding(n1));
  expect(readinessOf(n3)).toBe("ready");
});
