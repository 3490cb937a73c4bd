/** A slow link makes a backup slower, even if one value takes longer to cross it than a request may take. */
import { expect, test } from "bun:test";
import { ClusterSource } from "../../../src/backup/take/cluster-source.ts";
import { Target } from "../../../src/backup/take/target.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { testSeed } from "../../support/seed.ts";
import { SimulatedJob } from "../clients/simulated-job.ts";
import { DistantCluster } from "./distant-cluster.ts";

const MB = 1_000_000;

async function start(mode: "raft" | "quorum", bytes: number, megabitsPerSecond: number) {
  const cluster = await DistantCluster.start(testSeed("slow backups"), 20);
  const { clock, machines, network } = cluster;
  const [n1] = machines;
  const shape = { megabitsPerSecond, roundTripMs: 40, bufferMs: 50 };
  for (const { name } of machines) network.slowDown(["backup", name], shape);
  await cluster.administer((client) => client.createKeyspace("large", { mode }));
  await cluster.pass(1000);
  const { id } = n1.components!.membership.metadata.keyspaces.live.at(-1)!;
  await cluster.run(cluster.put(n1, "long", bytes, id));
  await cluster.pass(1000);
  const backUp = async () => {
    const fail = (problem: string) => expect.unreachable(problem);
    const options = { network, random: network.random, host: "backup", nodes: [n1.name], port: 7001, fail };
    let end: unknown;
    void new SimulatedJob(options, () => {})
      .run(new Map(), async (job, client, store) => {
        const source = await ClusterSource.open(job, Client.runnerOf(client));
        await (await Target.open(job, store, source)).take();
      })
      .then((result) => {
        end = result;
      });
    await clock.until(() => end !== undefined, 600_000);
    return end;
  };
  return { network, machines, backUp };
}

test.each([
  [8, "quorum", 20],
  [8, "raft", 2],
  // The pauses between the segments make the node seem silent, as packet loss would.
  [2, "raft", 0.4],
] as const)("%d MB of a %s keyspace cross a link of %p Mbit/s once", async (megabytes, mode, rate) => {
  const { network, machines, backUp } = await start(mode, megabytes * MB, rate);
  expect(await backUp()).toBe("done");
  const bytes = machines.reduce((sum, { name }) => sum + network.slowLink(name, "backup")!.carriedBytes, 0);
  expect(bytes / (megabytes * MB)).toBeWithin(1, 1.1);
});

test("a value that outlasts the lease of its snapshot ends the backup with advice", async () => {
  const { backUp } = await start("raft", MB, 0.1);
  expect(String(await backUp())).toContain("run the backup closer to the cluster");
});

test("a leaderless value that the nodes cannot exchange in time ends the backup with advice", async () => {
  const { network, machines, backUp } = await start("quorum", 2 * MB, 20);
  // The links between the nodes drop to 2 Mbit/s.
  for (const from of machines) {
    for (const to of machines) Object.assign(network.slowLink(from.name, to.name) ?? {}, { bytesPerMs: 250 });
  }
  expect(String(await backUp())).toContain("raise --request-timeout-ms");
});
