/** Many blocked clients get their jobs within a few round trips, in order, and with one wake-up each. */
import { expect, spyOn, test } from "bun:test";
import { Waiters } from "../../../src/redis/runner/waiters.ts";
import { BlockedCommand } from "../../../src/server/redis/blocking/blocked-command.ts";
import { testSeed } from "../../support/seed.ts";
import { NO_REPLY } from "../clients/redis-connection.ts";
import { keyIn, multi, SeveralGroups, type Words } from "../world/several-groups.ts";

const ROUND_TRIP_MS = 40;
const FOLLOWER = [1];
const ALL_NODES = [1, 0, 2];
const READ_GROUP = "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >";

const words = (line: string): Words => line.split(" ");
const numbers = (length: number): number[] => Array.from({ length }, (_, n) => n);
const push = (n: number): string => `RPUSH q job${n}`;
const add = (n: number): string => `XADD s * f job${n}`;
const score = (n: number): string => `ZADD q ${n} job${n}`;
const together = (count: number, job: typeof push): Words[] => multi(...numbers(count).map(job).map(words));

/** Blocks `count` workers, which use the nodes in turn. `n1` is the leader. */
async function start(wait: string, nodes: readonly number[], count = 100, groups = 1) {
  const cluster = await SeveralGroups.start(testSeed("many-workers"), groups);
  const { clock, machines, network } = cluster;
  await cluster.ask(machines[0], words("XGROUP CREATE s g 0 MKSTREAM"));
  const producer = await cluster.run(cluster.connect(machines[0]));
  /** By worker. */
  const replies: string[] = [];
  const workers = [];
  network.latencyMsMax = 0.1;
  for (const n of numbers(count)) {
    const worker = await cluster.run(cluster.connect(machines[nodes[n % nodes.length]!]!));
    void worker.send([words(wait)], 100_000).then(([reply]) => {
      if (reply !== NO_REPLY) replies[n] = String(reply);
    });
    workers.push(worker);
    await cluster.wait(1);
  }
  await cluster.wait(500);
  // This delays the clients too, which adds a round trip to each result.
  network.latencyMs = () => ROUND_TRIP_MS / 2;
  /** Resolves once `served` workers have their replies. */
  const serve = async (commands: readonly Words[], served = count) => {
    using wake = spyOn(BlockedCommand.prototype, "wake");
    const startMs = clock.nowMs();
    void producer.send(commands, 100_000);
    await cluster.until(() => Object.keys(replies).length >= served);
    const roundTrips = (clock.nowMs() - startMs) / ROUND_TRIP_MS;
    await cluster.wait(2000);
    const jobs = replies
      .join()
      .match(/(?<=job)\d+/g)
      ?.map(Number);
    return { roundTrips, jobs, wakeUps: wake.mock.calls.length };
  };
  return { cluster, workers, replies, serve };
}

for (const [where, nodes] of Object.entries({ "a follower": FOLLOWER, "all nodes": ALL_NODES })) {
  test.each([
    ["BLPOP q 0", push, 100],
    ["BLMOVE q taken LEFT RIGHT 0", push, 100],
    ["BZPOPMIN q 0", score, 100],
    [READ_GROUP, add, 100],
    ["BLMPOP 0 1 q LEFT COUNT 3", push, 34],
    ["BZMPOP 0 1 q MIN COUNT 3", score, 34],
    ["XREADGROUP GROUP g c BLOCK 0 STREAMS s >", add, 1],
    [`BLPOP ${numbers(20).join(" ")} 0`, (n: number) => `RPUSH ${Math.floor(n / 5)} job${n}`, 100],
  ])(`workers in %s at ${where} get 100 jobs`, async (wait, job, served) => {
    const { serve } = await start(wait, nodes);
    const { roundTrips, ...result } = await serve(together(100, job), served);
    expect(result).toEqual({ jobs: numbers(100), wakeUps: served });
    expect(roundTrips).toBeLessThan(5);
  });
}

test("workers keep up with jobs that arrive one by one, with redelivery", async () => {
  const { cluster, serve } = await start("BLPOP q 0", ALL_NODES, 150);
  const [leader] = cluster.machines;
  await cluster.wait(500);
  for (const n of numbers(100)) cluster.clock.timer(n, () => void cluster.send(leader, words(push(n))));
  const { roundTrips, ...result } = await serve([["PING"]], 100);
  expect(result).toEqual({ jobs: numbers(100), wakeUps: 100 });
  expect(roundTrips).toBeLessThan(10);
});

test("a thousand workers need one wake-up each", async () => {
  const { serve } = await start("BLPOP q 0", ALL_NODES, 1000);
  const { roundTrips, ...result } = await serve(together(1000, push));
  expect(result).toEqual({ jobs: numbers(1000), wakeUps: 1000 });
  expect(roundTrips).toBeLessThan(10);
});

test.each(["have left", "are on a silent node"])(
  "the jobs of workers that %s go to the next",
  async (how) => {
    const { cluster, serve, workers } = await start("BLPOP q 0", [2, 0, 1], 150);
    if (how === "have left") for (const n of numbers(50)) workers[3 * n]!.close();
    else cluster.machines[2].pause();
    await cluster.wait(ROUND_TRIP_MS);
    const { roundTrips, jobs } = await serve(together(100, push), 100);
    expect(jobs).toEqual(numbers(100));
    // A third of each wave is lost, so the line needs five waves.
    expect(roundTrips).toBeLessThan(20);
  },
);

test.each([
  ["closes its connection to the leader", 0, "finish"],
  ["resets its connection to the leader", 0, "destroy"],
  ["closes its connection to a follower", 1, "finish"],
  ["resets its connection to a follower", 1, "destroy"],
  ["loses its node", 1, "killed"],
] as const)("a worker that %s while its pop waits for its turn takes no job", async (_, node, how) => {
  const { cluster, workers, replies } = await start("BLPOP q 0", [0, node, 2], 3);
  // The first worker ignores its wake-up, so the second one's pop waits until the first is late.
  using _wake = spyOn(BlockedCommand.prototype, "wake").mockImplementationOnce(() => {});
  using turnOf = spyOn(Waiters.prototype, "turnOf");
  void cluster.send(cluster.machines[0], words("RPUSH q job0 job1"));
  await cluster.until(() => turnOf.mock.results.some(({ value }) => value !== undefined));
  if (how === "killed") cluster.machines[node].end(how);
  else workers[1]!.close(how);
  await cluster.wait(1000);
  expect(replies[2]).toBe("q,job0");
  expect(await cluster.ask(cluster.machines[0], words("LRANGE q 0 -1"))).toEqual(["job1"]);
});

test("all workers learn together that their stream is deleted", async () => {
  const { serve, replies } = await start(READ_GROUP, ALL_NODES);
  expect((await serve([["DEL", "s"]])).roundTrips).toBeLessThan(5);
  expect(replies.filter((reply) => !reply.includes("NOGROUP"))).toEqual([]);
});

test("workers that are always late stop waking each other once the job is taken", async () => {
  const { cluster, serve } = await start("BLPOP q 0", FOLLOWER);
  cluster.network.latencyMs = () => 75;
  expect(await serve(together(1, push), 1)).toMatchObject({ jobs: [0], wakeUps: 2 });
});

test("the workers of a node share the coordinator's batches if their keys are in several groups", async () => {
  const key = keyIn(0, "q");
  const { serve } = await start(`BLPOP ${keyIn(2, "other")} ${key} 0`, FOLLOWER, 100, 4);
  const { roundTrips, jobs } = await serve(together(100, (n) => `RPUSH ${key} job${n}`));
  expect(jobs).toEqual(numbers(100));
  expect(roundTrips).toBeLessThan(15);
});

test("commands that wait for their turn survive a failover", async () => {
  const { cluster, serve } = await start("BLPOP q 0", [2, 1]);
  const [leader, , slow] = cluster.machines;
  slow.pause();
  cluster.clock.timer(2.5 * ROUND_TRIP_MS, () => {
    leader.end("killed");
    slow.resume();
  });
  expect((await serve(together(100, push))).jobs!.sort((a, b) => a - b)).toEqual(numbers(100));
});
