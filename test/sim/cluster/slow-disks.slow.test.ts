/** With the shipped defaults, a leader hands over from a slow disk when that helps, and only then. */
import { expect, test } from "bun:test";
import { testSeed } from "../../support/seed.ts";
import { ObservedCluster } from "./observed-cluster.ts";

const SEED = testSeed("slow disks");

/** Starts a cluster in which clients write to one key. The first of the `others` has no client. */
async function start(layout = { nodes: 3, groups: 1 }) {
  const cluster = new ObservedCluster(SEED, layout);
  await cluster.pass(7_000);
  const { leader, machines } = cluster;
  const others = machines.filter((machine) => machine !== leader);
  await cluster.startRedisClients(others.slice(1), ["INCR a"]);
  await cluster.pass(1_000);
  const termsBefore = cluster.terms;
  return {
    cluster,
    leader,
    others,
    async stallAllDisks(pausesMs: readonly number[]) {
      for (const pauseMs of pausesMs) {
        for (const machine of machines) machine.holdLog(1_500);
        await cluster.pass(1_500 + pauseMs);
      }
    },
    async expectHandover(withinMs: number) {
      await cluster.clock.until(() => others.includes(cluster.leader), withinMs);
      expect(await cluster.stop()).toEqual([]);
    },
    async expectNoEffect() {
      const errors = await cluster.stop();
      expect({ errors, elections: cluster.terms - termsBefore }).toEqual({ errors: [], elections: 0 });
    },
  };
}

test.each([900, 1_500, 1_900])(
  "a leader whose syncs take %d ms stays while a follower is down, because every commit needs its disk",
  async (delayMs) => {
    const { cluster, leader, others, expectNoEffect } = await start();
    others[0]!.end("killed");
    await cluster.pass(3_000);
    leader.logDelaysMs = [delayMs];
    await cluster.pass(20_000);
    leader.logDelaysMs = [0];
    await expectNoEffect();
  },
);

test("repeated stalls of all disks move no leadership to the nodes that had nothing to sync", async () => {
  const { stallAllDisks, expectNoEffect } = await start({ nodes: 5, groups: 4 });
  await stallAllDisks([300, 1_300]);
  await expectNoEffect();
});

test("one sync of 1.95 s moves no leadership if all disks also have a few sluggish syncs", async () => {
  const { cluster, leader, expectNoEffect } = await start();
  for (const machine of cluster.machines) machine.logDelaysMs = [0, 0, 70];
  await cluster.pass(3_000);
  leader.holdLog(1_950);
  await cluster.pass(4_000);
  await expectNoEffect();
});

test("the leader hands over if its disk hangs on after a stall of all disks", async () => {
  const { leader, others, expectHandover } = await start();
  leader.holdLog(60_000);
  for (const machine of others) machine.holdLog(1_500);
  // The leader may wait for the followers before it begins the sync that hangs.
  await expectHandover(1_500 + 2_300);
});

test("the leader hands over if its disk hangs some time after repeated stalls of all disks", async () => {
  const { cluster, leader, stallAllDisks, expectHandover } = await start();
  await stallAllDisks([200, 6_000, 200, 11_000, 200, 6_000]);
  expect(cluster.leader).toBe(leader);
  leader.holdLog(60_000);
  await expectHandover(2_500);
});

test("a slow leader hands over to followers that need 250 ms for every third sync", async () => {
  const { cluster, leader, others, expectHandover } = await start();
  for (const machine of others) machine.logDelaysMs = [0, 0, 250];
  await cluster.pass(3_000);
  leader.logDelaysMs = [900];
  // The leader takes its stalls for shared ones. So it waits for nine sluggish syncs, and then until the
  // followers no longer decline.
  await expectHandover(9 * 900 + 2_000);
});

test("a leader that stops two seconds after a stall of all disks hands over", async () => {
  const { cluster, leader, others, stallAllDisks } = await start();
  await stallAllDisks([2_000]);
  await cluster.run(leader.components!.host.handover.beforeShutdown());
  expect(others).toContain(cluster.leader);
});
