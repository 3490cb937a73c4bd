/** With the shipped defaults, short stalls cause no election and no error, but a lost leader is replaced. */
import { describe, expect, test } from "bun:test";
import { rounds } from "../../support/rounds.ts";
import { testSeed } from "../../support/seed.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { type Layout, ObservedCluster } from "./observed-cluster.ts";

const SEED = testSeed("stalls");
const ROUNDS = rounds(3, 15);
/** Enough for the leaders to be balanced, and for groups without requests to become idle. */
const SETTLE_MS = 7_000;

/** With four groups, the keys `a`, `b`, `c` and `d` are in different ones. */
const PIPELINES = [
  "INCR a; GET b",
  "GET c",
  "MSET a 1 b 2 c 3 d 4",
  "MGET a b c d",
  "MULTI; INCR c; INCR d; EXEC",
  "RPUSH jobs 1; BLPOP jobs 1",
  "SCAN 0; DBSIZE",
  "PUBLISH news 1",
  "PUBSUB NUMSUB news",
  "CONFIG SET notify-keyspace-events Ex",
  "EVAL redis.call('INCR',redis.call('GET','a')and'b'or'c') 0",
];
/** Such a write has no session, so its outcome is unknown if the replica that coordinates it is lost. */
const LEADERLESS = "SELECT leaderless; SET a 1; GET a";

/** Pauses the machines at once. They resume a few milliseconds apart. */
async function stall(cluster: ObservedCluster, machines: readonly SimulatedMachine[], durationMs: number) {
  for (const machine of machines) {
    machine.pause();
    cluster.clock.timer(durationMs - cluster.random.float() * 5, () => machine.resume());
  }
  await cluster.pass(durationMs);
}

function holdSyncs(cluster: ObservedCluster, machines: readonly SimulatedMachine[], durationMs: number) {
  for (const machine of machines) machine.holdLog(durationMs);
  return cluster.pass(durationMs);
}

type Stall = (cluster: ObservedCluster) => Promise<void>;

const PROCESS_STALLS: Record<string, Stall> = {
  "the leader stalls for 0.7 s": (cluster) => stall(cluster, [cluster.leader], 700),
  "all nodes stall for 0.8 s": (cluster) => stall(cluster, cluster.machines, 800),
  "all nodes stall for 3 s": (cluster) => stall(cluster, cluster.machines, 3_000),
  "each node runs for 20 of every 100 ms": async (cluster) => {
    for (const machine of cluster.machines) {
      for (let atMs = cluster.random.float() * 100; atMs < 3_000; atMs += 100) {
        cluster.clock.timer(atMs, () => machine.pause());
        cluster.clock.timer(atMs + 80, () => machine.resume());
      }
    }
    await cluster.pass(3_100);
  },
};

const DISK_STALLS: Record<string, Stall> = {
  "the syncs of all nodes stall for 1.5 s": (cluster) => holdSyncs(cluster, cluster.machines, 1_500),
  "one sync of the leader takes 1.95 s": async (cluster) => {
    await holdSyncs(cluster, [cluster.leader], 1_950);
    // A second stall within a few syncs would show that the disk stays slow.
    await cluster.pass(4_000);
  },
};

async function start(layout: Layout, seed = SEED): Promise<ObservedCluster> {
  const cluster = new ObservedCluster(seed, layout);
  await cluster.pass(SETTLE_MS);
  return cluster;
}

async function startLoaded(layout: Layout): Promise<ObservedCluster> {
  const cluster = await start(layout);
  const client = await cluster.startLibraryClients();
  cluster.repeat(() => client.command(["INCR", "a"]));
  await cluster.startRedisClients(cluster.machines, [...PIPELINES, LEADERLESS]);
  return cluster;
}

async function expectNoEffect(cluster: ObservedCluster, disturb: Stall): Promise<void> {
  const before = cluster.terms;
  for (const machine of cluster.machines) {
    const send = await cluster.connect(machine);
    const ask = () => send("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
    const master = await cluster.run(ask());
    cluster.repeat(async () => {
      const named = await ask();
      if (!Bun.deepEquals(named, master)) throw new Error(`${machine.name} names the master ${named}`);
    });
  }
  for (let round = 0; round < ROUNDS; round++) {
    await cluster.pass(1_000 + cluster.random.float() * 1_000);
    await cluster.untilRequestsAreInFlight();
    await disturb(cluster);
  }
  await cluster.pass(1_000);
  const errors = await cluster.stop();
  expect({ errors, elections: cluster.terms - before }).toEqual({ errors: [], elections: 0 });
}

/** Lets `fail` hit the leader, and returns the median time until all groups accept writes again. */
async function failoverMs(layout: Layout, isLoaded: boolean, fail: (leader: SimulatedMachine) => void) {
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const cluster = await start(layout, SEED + round);
    const { leader, machines, clock, random } = cluster;
    const others = machines.filter((machine) => machine !== leader);
    if (isLoaded) {
      await cluster.startLibraryClients();
      await cluster.startRedisClients(others, PIPELINES);
    }
    const send = await cluster.connect(others[random.below(others.length)]!);
    await cluster.pass(random.float() * 500);
    await cluster.untilRequestsAreInFlight();
    const failedMs = clock.nowMs();
    fail(leader);
    await cluster.run(send("SET {a}x 1; SET {b}x 1; SET {c}x 1; SET {d}x 1"));
    times.push(clock.nowMs() - failedMs);
    await cluster.pass(1_000);
    expect(await cluster.stop()).toEqual([]);
    expect(others).toContain(cluster.leader);
  }
  console.log(`failovers took ${times.map(Math.round).join(", ")} ms`);
  return times.sort((a, b) => a - b)[times.length >> 1];
}

describe.each([
  { nodes: 3, groups: 1 },
  { nodes: 5, groups: 4 },
])("$nodes nodes with $groups groups", (layout) => {
  test.each(Object.entries({ ...PROCESS_STALLS, ...DISK_STALLS }))("under load, %s", async (_, disturb) => {
    await expectNoEffect(await startLoaded(layout), disturb);
  });

  test.each(Object.entries(PROCESS_STALLS))("while idle, %s", async (_, disturb) => {
    await expectNoEffect(await start(layout), disturb);
  });

  test("an election timeout of 6 s covers a leader that stalls for 5 s", async () => {
    const cluster = await start({ ...layout, timings: { electionTimeoutMs: 6_000 } });
    await cluster.startRedisClients(cluster.machines, PIPELINES);
    await expectNoEffect(cluster, () => stall(cluster, [cluster.leader], 5_000));
  });

  test("a killed leader is replaced without waiting for the election timeout", async () => {
    expect(await failoverMs(layout, false, (leader) => leader.end("killed"))).toBeLessThan(250);
  });

  test("a silent leader is replaced within 1.5 s under load", async () => {
    expect(await failoverMs(layout, true, (leader) => leader.pause())).toBeLessThan(1_500);
  });

  test("a silent leader is replaced within 2 s while idle", async () => {
    expect(await failoverMs(layout, false, (leader) => leader.pause())).toBeLessThan(2_000);
  });

  test("a leader whose disk hangs is replaced within 2.5 s", async () => {
    expect(await failoverMs(layout, true, (leader) => leader.holdLog(60_000))).toBeLessThan(2_500);
  });

  test.each([[[900]], [[1_800]], [[1_900, 0, 0]], [[60_000]]])(
    "a leader whose syncs take %j ms hands over to followers with a few sluggish syncs",
    async (delaysMs) => {
      const cluster = await start(layout);
      const { leader, machines } = cluster;
      const others = machines.filter((machine) => machine !== leader);
      await cluster.startRedisClients(others, ["INCR b", "GET b"]);
      for (const machine of others) machine.logDelaysMs = [0, 0, 70];
      await cluster.pass(3_000);
      leader.logDelaysMs = delaysMs;
      await cluster.clock.until(() => others.includes(cluster.leader), 4_000);
      expect(await cluster.stop()).toEqual([]);
    },
  );

  test("requests across groups outlast the handover from a disk that stays slow", async () => {
    await failoverMs(layout, true, (leader) => {
      leader.logDelaysMs = [900];
    });
  });

  test("requests for the system group outlast a failover with an election timeout of 6 s", async () => {
    const cluster = await start({ ...layout, timings: { electionTimeoutMs: 6_000 } });
    const leader = cluster.machines.find(({ components }) => components!.host.systemReplica.isLeader)!;
    leader.pause();
    await cluster.startRedisClients(
      cluster.machines.filter((machine) => machine !== leader),
      ["FUNCTION FLUSH", "FUNCTION LIST", "SELECT 1"],
    );
    expect(await cluster.stop()).toEqual([]);
  });
});

test.each([
  [2_500, 1],
  [400, 15],
])(
  "the leadership stays if all disks are slow alike: %d ms, %d times in a row",
  async (durationMs, times) => {
    const cluster = await start({ nodes: 3, groups: 1 });
    await cluster.startRedisClients(cluster.machines, ["INCR a"]);
    await expectNoEffect(cluster, async () => {
      for (let i = 0; i < times; i++) await holdSyncs(cluster, cluster.machines, durationMs);
    });
  },
);

test("the leadership stays if a second stall of all disks catches only the leader in a sync", async () => {
  const cluster = await start({ nodes: 3, groups: 1 });
  await cluster.startRedisClients([cluster.leader], ["INCR a"]);
  await expectNoEffect(cluster, async () => {
    await holdSyncs(cluster, cluster.machines, 1_500);
    await cluster.pass(500);
    await holdSyncs(cluster, [cluster.leader], 1_500);
    // The leader may miss the next shared stall. Two of its own in a row would show that its disk is slow.
    await cluster.pass(4_000);
  });
});
