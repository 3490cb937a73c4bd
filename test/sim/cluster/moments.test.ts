/**
 * The snapshots of a moment, and its hold on the writes, end whatever happens to the client or the driver.
 */
import { expect, spyOn, test } from "bun:test";
import { MOMENT_LEASE_MS } from "../../../protocol/client/moment-requests.ts";
import { VALUE } from "../../../src/client/answers.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { pause } from "../../../src/migration/job.ts";
import { atOneMoment } from "../../../src/migration/moment.ts";
import { testSeed } from "../../support/seed.ts";
import { SimulatedJob } from "../clients/simulated-job.ts";
import { DistantCluster } from "./distant-cluster.ts";

const OPEN = { kind: "openMoment", isBackup: false, forwarded: false } as const;

async function start() {
  const cluster = await DistantCluster.start(testSeed("moments"), 100);
  const [leader] = cluster.machines;
  const { network } = cluster;
  const fail = (problem: string) => expect.unreachable(problem);
  const options = { network, random: network.random, host: "export", nodes: ["n1"], port: 7001, fail };
  const timeOfWrite = async (): Promise<number> => {
    const startMs = cluster.clock.nowMs();
    await cluster.run(cluster.put(leader, "key", 1));
    return cluster.clock.nowMs() - startMs;
  };
  return { cluster, leader, job: new SimulatedJob(options, () => {}), timeOfWrite };
}

test("a slow client keeps its snapshots, and a killed one loses them", async () => {
  const { cluster, job, leader } = await start();
  const { moments } = leader.components!.backups;
  void job.run(new Map(), (running, client) =>
    atOneMoment(running, Client.runnerOf(client), "export", () =>
      pause(running.env.clock, 100 * MOMENT_LEASE_MS),
    ),
  );
  const passHalves = async (count: number): Promise<void> => {
    while (count-- > 0) await cluster.pass(MOMENT_LEASE_MS / 2);
  };
  await passHalves(3);
  expect(moments.count).toBe(1);
  job.kill();
  await passHalves(2);
  expect(moments.count).toBe(0);
});

test("writes continue in time if the driver never ends their hold", async () => {
  const { cluster, leader, timeOfWrite } = await start();
  const { moments } = leader.components!.backups;
  spyOn(moments, "keep").mockImplementation(() => {});
  void leader.execute(OPEN, "forward");
  await cluster.clock.until(() => moments.count === 1);
  expect(await timeOfWrite()).toBeWithin(1000, 2500);
  expect(moments.count).toBe(0);
});

test("a client that opens one moment after the other holds the writes for a small share of the time", async () => {
  const { cluster, job, leader } = await start();
  const replica = leader.components!.host.replicas.find(({ space }) => space !== undefined)!;
  const hold = replica.holdWrites.bind(replica);
  const durationsMs: number[] = [];
  spyOn(replica, "holdWrites").mockImplementation(() => {
    const [{ lastIndex, release }, startMs] = [hold(), cluster.clock.nowMs()];
    const noteEnd = (): void => {
      durationsMs.push(cluster.clock.nowMs() - startMs);
      release();
    };
    return { lastIndex, release: noteEnd };
  });
  void job.run(new Map(), async (running, client) => {
    for (;;) await atOneMoment(running, Client.runnerOf(client), "export", async () => {});
  });
  const { problems } = await cluster.measure([leader], () => cluster.pass(3000));
  expect([problems, durationsMs.length > 3]).toEqual([[], true]);
  // The nodes are 40 ms apart.
  expect(Math.max(...durationsMs)).toBeLessThan(250);
  expect(durationsMs.reduce((sum, ms) => sum + ms) / 10_000).toBeLessThan(0.22);
});

test("a user has at most eight moments", async () => {
  const { cluster, job, leader } = await start();
  const end = job.run(new Map(), async (_running, client) => {
    for (;;) await Client.runnerOf(client).run(OPEN, VALUE, "any");
  });
  expect(String(await cluster.run(end))).toContain("8 exports or backups");
  expect(leader.components!.backups.moments.count).toBe(8);
});
