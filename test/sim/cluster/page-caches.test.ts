/**
 * Replicas edit pages in place, and a leader keeps them decoded. Each test changes pages around one event.
 */
import { describe, expect, test } from "bun:test";
import { groupId, nodeId, shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { spanOfShards } from "../../../src/replica/state/engine-keys.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { checkStoredKeys } from "../checks/stored-keys.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { MachineOptions, SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SEED = testSeed("page caches");
const GROUP = groupId(1);
/** The shard of the list. */
const SHARD = shardId(1);
const KEY = "a";
const LENGTH = 60;
const STEP_MS = 300;

const replicaOn = (machine: SimulatedMachine) => machine.components?.host.replicaOf(SHARD);

/**
 * Three nodes with one group of two shards, and a list of several pages. Logs are compacted after each flush
 * of the engine.
 */
async function start(sizes: MachineOptions["sizes"]) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const choices = { network, random, shards: 2, groups: 1, sizes: { logBytesMax: 0, ...sizes } };
  const machines = bootFounders(["n1", "n2", "n3"], choices);
  const until = async (condition: () => unknown): Promise<void> => {
    await clock.until(() => Boolean(condition()) || machines.some(({ failures }) => failures.length > 0));
    expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
  };
  const wait = (delayMs = STEP_MS): Promise<void> => {
    const endMs = clock.nowMs() + delayMs;
    return until(() => clock.nowMs() >= endMs);
  };
  const leader = () => machines.find((machine) => replicaOn(machine)?.isLeader)!;
  const send = async (commands: string[][], machine?: SimulatedMachine) => {
    await until(leader);
    const fail = (problem: string) => expect.unreachable(problem);
    const nodes = [(machine ?? leader()).name];
    const connection = new RedisConnection({ network, random, host: "client", nodes, port: 7001, fail });
    let replies: readonly unknown[] | undefined;
    void connection.open().then(async () => {
      replies = await connection.send(commands, 20_000);
    });
    await until(() => replies);
    connection.close();
    return replies!;
  };
  let version = 0;
  const element = () => String(version++).padEnd(200 + random.below(100), ".");
  const list = Array.from({ length: LENGTH }, element);
  /** Replaces elements in all pages. Their lengths differ, so an edit of an outdated page damages it. */
  const edit = async (): Promise<void> => {
    const commands = [];
    for (let index = random.below(3); index < LENGTH; index += 3) {
      list[index] = element();
      commands.push(["LSET", KEY, String(index), list[index]!]);
    }
    expect(new Set(await send(commands))).toEqual(new Set(["OK"]));
  };
  const flush = async (...flushed: SimulatedMachine[]): Promise<void> => {
    await wait();
    for (const machine of flushed) void machine.components!.engine.flush();
    await wait();
  };
  const transferTo = async (machine: SimulatedMachine): Promise<void> => {
    await wait();
    replicaOn(leader())!.transferLeadership(nodeId(machine.name));
    await until(() => leader() === machine);
    machine.components!.host.hold(replicaOn(machine)!);
  };
  /** Reads the list as a write and as a read do, and compares what the replicas store. */
  const verify = async (): Promise<void> => {
    const range = ["LRANGE", KEY, "0", "-1"];
    expect((await send([["MULTI"], ["DEL", "{a}none"], range, ["EXEC"]]))[3]).toEqual(["0", list]);
    expect(await send([range])).toEqual([list]);
    await until(() => new Set(machines.map((machine) => replicaOn(machine)?.appliedIndex)).size === 1);
    for (const machine of machines) {
      expect(checkStoredKeys(machine.components!, SHARD)!.problem).toBeUndefined();
      expect(machine.digest(SHARD)).toEqual(leader().digest(SHARD)!);
    }
  };
  await wait(3000);
  await send([["RPUSH", KEY, ...list]]);
  await flush(...machines);
  await edit();
  const follower = machines.find((machine) => machine !== leader())!;
  return { network, machines, follower, list, leader, until, wait, send, edit, flush, transferTo, verify };
}

describe.each([
  ["the default caches", {}],
  ["caches of two pages", { pageCacheBytes: 14_000 }],
])("with %s, a list is intact", (_name, sizes) => {
  test("after a power loss behind a seal", async () => {
    const { machines, edit, flush, verify } = await start(sizes);
    await flush(...machines);
    await edit();
    for (const machine of machines) machine.end("powerLost");
    for (const machine of machines) machine.boot();
    await edit();
    await verify();
  });

  test("after a follower has installed a snapshot", async () => {
    const { network, machines, follower, leader, until, wait, edit, flush, verify } = await start(sizes);
    await wait();
    network.filters.add((group, _from, to) => group === GROUP && to === follower.name);
    await edit();
    await edit();
    await flush(...machines.filter((machine) => machine !== follower));
    const missing = replicaOn(follower)!.appliedIndex + 1;
    await until(() => leader().describeGroup(GROUP, 0)!.firstIndex > missing);
    await edit();
    network.filters.clear();
    await until(() => replicaOn(follower)!.appliedIndex === replicaOn(leader())!.appliedIndex);
    await edit();
    await verify();
  });

  test("after another node has led meanwhile", async () => {
    const { follower, leader, edit, transferTo, verify } = await start(sizes);
    const first = leader();
    await transferTo(follower);
    await edit();
    await transferTo(first);
    await edit();
    await verify();
  });

  test("after a split", async () => {
    const { leader, until, edit, verify } = await start(sizes);
    replicaOn(leader())!.splits.request(SHARD);
    await until(() => leader() && replicaOn(leader())!.group !== GROUP);
    await edit();
    await verify();
  });

  test("after a transaction was rolled back", async () => {
    const { send, edit, verify } = await start(sizes);
    const tooLarge = ["{a}1", "{a}2", "{a}3"].map((key) => ["SETRANGE", key, "8000000", "x"]);
    const block = [["MULTI"], ["LTRIM", KEY, "20", "40"], ...tooLarge, ["EXEC"]];
    expect(String((await send(block)).at(-1))).toContain("nothing was changed");
    await edit();
    await verify();
  });

  test("after it was copied, flushed and written again", async () => {
    const { list, send, edit, verify } = await start(sizes);
    const copy = ["COPY", KEY, "{a}copy"];
    expect(await send([copy])).toEqual(["1"]);
    expect(await send([["LRANGE", "{a}copy", "0", "-1"]])).toEqual([list]);
    await edit();
    expect(await send([["FLUSHALL"], ["RPUSH", KEY, ...list]])).toEqual(["OK", String(LENGTH)]);
    await edit();
    await verify();
  });
});

test("a removed replica leaves no page and no chunk behind", async () => {
  const { network, machines, follower, wait, send, flush } = await start({});
  for (const offset of ["100000", "0"]) await send([["SETRANGE", "{a}large", offset, "x"]]);
  await wait();
  network.setLinks(follower.name, machines, "refused");
  const { host, engine } = follower.components!;
  host.remove(replicaOn(follower)!);
  await flush(follower);
  const [gte, lt] = spanOfShards(shardRange(SHARD));
  using keys = engine.iterate({ gte, lt });
  expect(keys.next()).toBe(false);
});

test("edits of a few pages cause a seal, so that the log is compacted", async () => {
  const { leader, until, edit } = await start({ engine: { memtableBytes: 128 * 1024 } });
  const { appliedIndex } = replicaOn(leader())!;
  for (let round = 0; round < 20; round++) await edit();
  await until(() => leader().describeGroup(GROUP, 0)!.firstIndex > appliedIndex);
});
