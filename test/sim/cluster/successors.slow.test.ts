/** Transfers of leadership while other features are busy: `docs/internals/decisions/raft.md#successors`. */
import { describe, expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders, type Choices } from "../world/boot-founders.ts";
import { compileLua } from "../world/compile-lua.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { visitMessages } from "../world/message-frames.ts";
import { MemoryNetwork } from "../world/network.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask, counting } from "./busy-cluster.ts";

const SEED = testSeed("successors");
const LARGE_BYTES = 32 * 1024;

/** Two groups, of which `n1` leads the first, and `n2` the second. Only the first is observed. */
async function start(nodes: number, choices: Partial<Choices> = {}, prepare = (_: MemoryNetwork) => {}) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  prepare(network);
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  const sizes = {
    server: { largeBytes: LARGE_BYTES },
    log: { segmentBytes: 64 * 1024, cacheBytes: 64 * 1024 },
  };
  const machines = bootFounders(names, { network, random, shards: 4, groups: 2, sizes, ...choices });
  const replicaOn = ({ components }: SimulatedMachine, shard = 0) =>
    components?.host.replicaOf(shardId(shard));
  const leader = (shard = 0) => machines.find((machine) => replicaOn(machine, shard)?.isLeader);
  const until = (condition: () => unknown, limitMs = 20_000) =>
    clock.until(() => Boolean(condition()), limitMs);
  const pass = (durationMs: number) => {
    const endMs = clock.nowMs() + durationMs;
    return until(() => clock.nowMs() >= endMs, 2 * durationMs + 1000);
  };
  const finish = async <Result>(work: Promise<Result>) => {
    await until(() => Bun.peek.status(work) !== "pending", 100_000);
    return work;
  };
  let clients = 0;
  const connect = async ({ name }: SimulatedMachine) => {
    const fail = (problem: string) => void machines[0]!.failures.push(problem);
    const host = `client${clients++}`;
    const connection = new RedisConnection({ network, random, host, nodes: [name], port: 7001, fail });
    await finish(connection.open());
    return connection;
  };
  const lead = async (shard: number, machine: SimulatedMachine) => {
    const to = nodeId(machine.name);
    for (; leader(shard) !== machine; await pass(100))
      void leader(shard)?.execute(
        { kind: "transferLeader", to, shard: shardId(shard), forwarded: false },
        "forward",
      );
  };
  await pass(5000);
  await lead(0, machines[0]!);
  await lead(2, machines[1]!);
  return {
    clock,
    network,
    machines: machines as [SimulatedMachine, SimulatedMachine, SimulatedMachine, ...SimulatedMachine[]],
    replicaOn,
    leader,
    until,
    pass,
    term: () => Math.max(...machines.map((machine) => replicaOn(machine)?.term ?? 0)),
    send: async (machine: SimulatedMachine, ...commands: Words[]) =>
      finish(ask(await connect(machine), commands)),
    /** Repeats a command until the test ends. Returns the times of its successes. */
    repeat: async (machine: SimulatedMachine, command: Words, gapMs: number) => {
      const connection = await connect(machine);
      const successesMs: number[] = [];
      void (async () => {
        for (; connection.isOpen; await connection.pause(gapMs))
          if ((await ask(connection, [command]))[0] === "OK") successesMs.push(clock.nowMs());
      })();
      return successesMs;
    },
    restart: async (machine: SimulatedMachine, priority: number) => {
      machine.end("killed");
      machine.labels = { "leader-priority": `${priority}` };
      machine.boot();
      await pass(3000);
    },
  };
}

type Cluster = Awaited<ReturnType<typeof start>>;

const WRITE: Words = ["SET", keyIn(0, "small"), "v".repeat(8000)];
const largeWrite = (shard: number): Words => ["SET", keyIn(shard, "large"), "v".repeat(LARGE_BYTES + 1)];
const reasonOf = ({ components }: SimulatedMachine) => components?.host.handover.candidacy.reason;

/** Each makes `n2` and `n3` reluctant for longer than a test takes. */
const RELUCTANCES = {
  pausing: async ({ machines, repeat }: Cluster) => {
    await repeat(machines[1], largeWrite(2), 300);
  },
  buildingIndexes: async ({ machines, send, until, replicaOn }: Cluster) => {
    const count = (length: number) => Array.from({ length }, (_, at) => `${at}`);
    await send(machines[0], ...count(300).map((n) => ["HSET", keyIn(0, `doc${n}`), "n", n]));
    await send(machines[0], ...count(40).map((n) => ["FT.CREATE", `index${n}`, "SCHEMA", "n", "NUMERIC"]));
    for (const machine of machines.slice(1)) {
      machine.end("killed");
      machine.boot(400);
      await until(() => replicaOn(machine)?.leader);
    }
  },
};

const TROUBLES: Record<string, (leader: SimulatedMachine) => void> = {
  "has a full disk": (leader) => leader.limitDisk(0),
  "has a hung disk": (leader) => leader.holdLog(600_000),
  "has a slow disk": (leader) => {
    leader.logDelaysMs = [300];
  },
  stops: (leader) => leader.stop(),
};

describe.each(Object.entries(RELUCTANCES))("while both followers are %s", (reason, makeReluctant) => {
  test.each(Object.entries(TROUBLES))("a leader that %s hands over", async (_, trouble) => {
    compileLua();
    const cluster = await start(3);
    const [n1, n2, n3] = cluster.machines;
    await makeReluctant(cluster);
    const successesMs = await cluster.repeat(n3, WRITE, 20);
    await cluster.until(() => successesMs.length > 0 && reasonOf(n2) === reason && reasonOf(n3) === reason);
    expect(cluster.leader()).toBe(n1);
    const term = cluster.term();
    const { handover } = n1.components!.host;
    trouble(n1);
    await cluster.until(() => handover.motive);
    await cluster.until(() => cluster.leader() === n2 || cluster.leader() === n3, 2000);
    expect([reasonOf(cluster.leader()!), cluster.term()]).toEqual([reason, term + 1] as never);
    const before = successesMs.length;
    // On the slow processors that build the indexes, each write takes over 600 ms.
    await cluster.until(() => successesMs.length > before + 3, 4000);
  });
});

test("a reluctant node is still able to lead", async () => {
  const cluster = await start(3);
  const [n1, n2, n3] = cluster.machines;
  await cluster.repeat(n2, largeWrite(2), 300);
  const { succession } = n1.components!.host;
  await cluster.until(() => !succession.isWilling(nodeId("n3")));
  expect(succession.isAble(nodeId("n3"))).toBe(true);
  expect(n3.failures).toEqual([]);
});

test.each([
  [1, 1],
  [2, 1],
])(
  "a partial cut among five voters with priorities %d and %d moves leadership once",
  async (first, second) => {
    const cluster = await start(5, { replicas: 5 });
    const { machines, network } = cluster;
    await cluster.restart(machines[1], second);
    await cluster.restart(machines[0], first);
    await cluster.pass(4000);
    const cutOff = cluster.leader()!;
    const others = machines.slice(2);
    expect(others).not.toContain(cutOff);
    const successesMs = await cluster.repeat(others[0]!, WRITE, 50);
    network.setLinks(cutOff.name, others, "stalled");
    await cluster.pass(6000);
    const [term, before] = [cluster.term(), successesMs.length];
    await cluster.pass(20_000);
    expect(cluster.term()).toBe(term);
    expect(successesMs.length - before).toBeGreaterThan(250);
  },
);

test("a preferred voter that is cut off while the others pause gets no transfer after their pauses", async () => {
  const cluster = await start(5, { replicas: 5 });
  const { machines, network } = cluster;
  const [n1, n2, ...others] = machines;
  await cluster.restart(n2, 1);
  await cluster.restart(n1, 2);
  await cluster.until(() => cluster.leader() === n1);
  for (const { components } of others) components!.host.time.pauses.expect(LARGE_BYTES + 1);
  await cluster.pass(300);
  network.setLinks(n1.name, others, "stalled");
  await cluster.pass(2500);
  cluster.replicaOn(n1)!.transferLeadership(nodeId("n2"));
  await cluster.until(() => cluster.leader() === n2);
  const term = cluster.term();
  await cluster.pass(12_000);
  expect([cluster.leader()?.name, cluster.term(), reasonOf(n1)]).toEqual(["n2", term, undefined]);
});

test("a distant node with a priority gets its leadership back while writes continue", async () => {
  const cluster = await start(3, {}, (network) => {
    for (const near of ["n2", "n3"])
      network.slowDown(["n1", near], { megabitsPerSecond: 1000, roundTripMs: 80, bufferMs: 10 });
  });
  const [n1, n2] = cluster.machines;
  n1.end("killed");
  await cluster.until(() => cluster.leader());
  await cluster.repeat(n2, WRITE, 10);
  await cluster.restart(n1, 1);
  await cluster.until(() => cluster.leader() === n1, 4000);
});

test("the voters elect a leader if a pausing leader has removed itself, and its successor dies", async () => {
  const cluster = await start(4);
  const { machines, network } = cluster;
  const [n1] = machines;
  await cluster.repeat(n1, largeWrite(0), 100);
  // Without a transfer, the leader must commit its own removal.
  const isRemoved = () => cluster.replicaOn(n1)?.members.voters.includes(nodeId("n1")) !== true;
  const replica = cluster.replicaOn(n1)!;
  replica.transferLeadership = () => undefined as never;
  let successor: SimulatedMachine | undefined;
  network.onSend = (from, to, bytes) =>
    visitMessages(from, to, bytes, (group, { kind }) => {
      if (kind !== "timeoutNow" || group !== replica.group || !isRemoved() || successor) return;
      successor = machines.find(({ name }) => name === to)!;
      successor.end("powerLost");
    });
  const drain = {
    kind: "changeMember",
    action: "drain",
    node: nodeId("n1"),
    successor: "",
    forwarded: false,
  } as const;
  void n1.execute(drain, "forward");
  await cluster.until(() => successor, 60_000);
  await cluster.repeat(n1, largeWrite(2), 100);
  await cluster.until(() => cluster.leader() !== undefined && cluster.leader() !== n1, 3000);
});

test("the leader stays if all disks need more than two seconds for each sync", async () => {
  const cluster = await start(3);
  const successesMs = await cluster.repeat(cluster.machines[2], WRITE, 20);
  await cluster.pass(1000);
  const [term, before] = [cluster.term(), successesMs.length];
  for (const [at, machine] of cluster.machines.entries()) machine.logDelaysMs = [2700 - 200 * at];
  await cluster.pass(30_000);
  expect([cluster.term(), successesMs.length > before + 2]).toEqual([term, true]);
});

test("a leader that is elected during the long step of a follower waits for that follower", async () => {
  compileLua();
  const cluster = await start(3, { costFactor: 200 });
  const [n1, n2, n3] = cluster.machines;
  await cluster.repeat(n3, WRITE, 100);
  const term = cluster.term();
  cluster.clock.timer(3000, () => n1.stop());
  expect(await cluster.send(n2, counting([keyIn(2, "count")], 1200))).toHaveLength(1);
  await cluster.pass(3000);
  expect([cluster.leader(), cluster.term()]).toEqual([n3, term + 1]);
});

test("a large write on a slow link outlasts two failovers", async () => {
  const names = ["n1", "n2", "n3", "n4", "n5"];
  const cluster = await start(5, { replicas: 5 }, (network) =>
    network.slowDown(names, { megabitsPerSecond: 2, roundTripMs: 10, bufferMs: 50 }),
  );
  // The client's node must not be among the first two successors.
  await cluster.restart(cluster.machines[2], 1);
  await cluster.restart(cluster.machines[3]!, 2);
  await cluster.until(() => cluster.leader()?.name === "n4");
  for (const delayMs of [1000, 8000]) cluster.clock.timer(delayMs, () => cluster.leader()!.end("killed"));
  const write = ["SET", keyIn(0, "large"), "v".repeat(2 << 20)];
  expect(await cluster.send(cluster.machines[4]!, write)).toEqual(["OK"]);
});
