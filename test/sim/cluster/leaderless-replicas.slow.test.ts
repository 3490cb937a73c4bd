/**
 * What happens to the records of a leaderless keyspace when a replica moves or restarts, or a connection
 * breaks. Four nodes hold three replicas of one shard.
 */
import { expect, spyOn, test } from "bun:test";
import { groupId, keyspaceId, nodeId, shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import type { FlotillaError } from "../../../src/client/errors.ts";
import { RecordStore } from "../../../src/leaderless/record-store.ts";
import { Repair } from "../../../src/leaderless/repair.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork, type MessageFilter } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

const SEED = testSeed("leaderless-replicas");
const SHARD = shardId(0);
const GROUP = groupId(1);
const RECORD = { keyspace: keyspaceId(1), key: utf8("k") };
const GET = { kind: "get", consistency: "one", ...RECORD } as const;
const VALUE = utf8("v");
const PUT = { kind: "put", stamp: NO_SESSION, value: VALUE, condition: "always", ...RECORD } as const;

const replicaOn = (machine: SimulatedMachine) => machine.components?.host.group(GROUP);

/** Stores one record on all replicas. `filter` drops Raft messages from the start. */
async function start(filter: MessageFilter = () => false) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  network.filters.add(filter);
  // A new replica gets the log entry by entry.
  const sizes = { replication: { appendBytesMax: 1, inflightAppendsMax: 1, inflightBytesMax: 1 << 20 } };
  const machines = bootFounders(["n1", "n2", "n3", "n4"], { network, random, shards: 1, replicas: 3, sizes });
  const until = (condition: () => unknown) => clock.until(() => Boolean(condition()), 20_000);
  const pass = (durationMs: number): Promise<void> => {
    const endMs = clock.nowMs() + durationMs;
    return until(() => clock.nowMs() >= endMs);
  };
  await pass(2000);
  const process = new SimulatedProcess(clock, (error) => void machines[0]!.failures.push(String(error)));
  const env = { clock: process, transport: network.attach("client", process), random };
  const settle = async <T>(work: Promise<T>): Promise<T> => {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await until(() => isSettled);
    return work;
  };
  const execute = (machine: SimulatedMachine, request: ClientRequest) =>
    settle(machine.execute(request, "redirect"));
  const client = await settle(Client.open({ addresses: ["n1:7001"] }, env));
  await settle(client.createKeyspace("lww", { mode: "quorum" }));
  await pass(500);
  const holders = machines.filter(replicaOn);
  expect(await execute(holders[0]!, PUT)).toMatchObject({ kind: "boolean" });
  await pass(100);
  const leader = () => machines.map(replicaOn).find((replica) => replica?.isLeader);
  const change = async (action: "drain" | "undrain", machine: SimulatedMachine): Promise<void> => {
    const request = { kind: "changeMember", action, successor: "", forwarded: false } as const;
    expect(await execute(machine, { ...request, node: nodeId(machine.name) })).toMatchObject({
      kind: "boolean",
    });
  };
  /** Moves a replica that does not lead to the fourth node. */
  const drainFollower = async (): Promise<SimulatedMachine> => {
    const follower = holders.find((machine) => !replicaOn(machine)!.isLeader)!;
    await change("drain", follower);
    return follower;
  };
  const fourth = machines.find((machine) => !holders.includes(machine))!;
  return { network, client, settle, holders, fourth, leader, until, pass, execute, change, drainFollower };
}

/** Lets no repair begin while `condition` holds, as if it took long. */
function delayRepairs(condition: () => boolean): Disposable {
  const { repair } = Repair.prototype;
  return spyOn(Repair.prototype, "repair").mockImplementation(async function (this: Repair, shard) {
    return !condition() && repair.call(this, shard);
  });
}

test("a learner gets its vote only after a repair has given it the records", async () => {
  const { leader, until, pass, drainFollower } = await start();
  let isDelayed = true;
  using _repairs = delayRepairs(() => isDelayed);
  await drainFollower();
  await until(() => leader()?.members.learners.length);
  const [learner] = leader()!.members.learners;
  await pass(1500);
  expect(leader()!.members.voters).not.toContain(learner!);
  isDelayed = false;
  await until(() => leader()?.members.voters.includes(learner!));
});

test("the former voters stay until the members of the joint configuration have merged their records", async () => {
  const { leader, until, pass, drainFollower } = await start();
  const isJoint = () => (leader()?.members.outgoing.length ?? 0) > 0;
  let isDelayed = true;
  using _repairs = delayRepairs(() => isDelayed && isJoint());
  await drainFollower();
  await until(isJoint);
  await pass(1500);
  expect(isJoint()).toBe(true);
  isDelayed = false;
  await until(() => !isJoint());
});

test("a node deletes the records of a replica that it has given up", async () => {
  using put = spyOn(RecordStore.prototype, "put");
  const { until, pass, drainFollower } = await start();
  const follower = await drainFollower();
  await until(() => !replicaOn(follower));
  await pass(200);
  const stores = [...new Set(put.mock.contexts as RecordStore[])];
  expect(stores.map((store) => store.hasRecords(SHARD)).sort()).toEqual([false, true, true, true]);
});

test("a replica that returns serves no reads while its log ends at a configuration in which it was a voter", async () => {
  const { network, fourth, until, pass, execute, change, drainFollower } = await start();
  const follower = await drainFollower();
  await until(() => !replicaOn(follower));
  await pass(1000);
  await change("undrain", follower);
  await change("drain", fourth);
  await until(() => replicaOn(follower)?.members.voters.includes(nodeId(follower.name)));
  network.filters.add((group) => group === GROUP);
  await pass(100);
  expect(await execute(follower, GET)).toMatchObject({ kind: "error" });
});

test("an initial replica keeps its records across a restart, although its group has logged nothing", async () => {
  const { holders, until, pass, execute } = await start((group) => group === GROUP);
  for (const holder of holders) holder.end("killed");
  const machine = holders[0]!;
  machine.boot();
  await until(() => replicaOn(machine));
  await pass(200);
  expect(await execute(machine, GET)).toMatchObject({
    value: VALUE,
  });
});

test("a replica that fails after a write was acknowledged gets a hint", async () => {
  const { network, holders, pass, execute } = await start();
  const [coordinator, slow] = holders as [SimulatedMachine, SimulatedMachine];
  network.setLink(coordinator.name, slow.name, "stalled");
  expect(await execute(coordinator, PUT)).toMatchObject({ kind: "boolean" });
  network.setLinks(coordinator.name, [slow], "refused");
  await pass(500);
  expect(coordinator.components!.leaderless.status!.hints).toEqual([{ node: nodeId(slow.name), records: 1 }]);
});

test("the client does not repeat an increment whose response is lost", async () => {
  const { network, client, settle, holders, pass } = await start();
  await settle(client.createKeyspace("counters", { mode: "quorum", conflicts: "counter" }));
  const counters = await settle(client.keyspace("counters"));
  await settle(counters.increment("n"));
  for (const { name } of holders) network.setLink(name, "client", "stalled");
  const outcome = counters.increment("n").catch((error: FlotillaError) => error.outcome);
  await pass(100);
  for (const { name } of holders) network.breakConnections("client", name, "both");
  network.healAll();
  expect(await settle(outcome)).toBe("unknown");
  expect(await settle(counters.getText("n"))).toBe("2");
});
