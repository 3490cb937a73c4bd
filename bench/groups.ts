/**
 * `bun run bench groups` measures one large Raft group under a closed loop of puts, with default flags. For
 * each amount of data it prints one line of JSON per phase:
 *
 * - `fill`: two nodes get the data.
 * - `join`: a third node joins. The phase ends when it is a voter.
 * - `failover`: the leader is killed with SIGKILL.
 * - `steady`: only the clients are active.
 * - `split`: the group of shard 0 is halved, so the first round splits all of the data.
 *
 * A pause is the longest latency of a put in one round. The keys are random, so a pause of any shard soon
 * blocks a client.
 */
import type { Client } from "../src/client/client.ts";
import { DEFAULT_SHARDS } from "../src/settings/cluster-settings.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Nodes, startFlotilla } from "./harness/nodes.ts";
import { listOf, whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { patiently, untilCaughtUp, untilReplicated } from "./harness/settling.ts";
import { median, sum } from "./harness/statistics.ts";
import { peakMibOf, residentMibOf } from "./harness/usage.ts";
import { fillMib, type Latencies, loadDuring } from "./load/library-load.ts";

/** A round has this much load before its event, and after it. */
const MARGIN_MS = 750;
/** After a node has caught up, the leadership may move to it within this time. */
const BALANCING_MS = 3500;
const SAMPLE_MS = 200;

const options = workloadCommand("groups")
  .option("--mib <list>", "amounts of data", listOf(whole(1, 1_000_000)), [100, 1024])
  .option("--clients <n>", "puts in flight", whole(1, 4096), 16)
  .option("--rounds <n>", "number of failovers, and of splits", whole(1, Math.log2(DEFAULT_SHARDS)), 3)
  .parse()
  .opts<{ mib: number[]; clients: number; rounds: number }>();

for (const mib of options.mib) await measure(mib);

async function measure(mib: number): Promise<void> {
  await using nodes = await startFlotilla(2);
  using client = await nodes.connect({ requestTimeoutMs: 20_000 });
  const filled = await fillMib(client, mib);
  reportJson({ mib, phase: "fill", ...filled });
  const load = { keys: filled.keys, clients: options.clients, readShare: 0 };
  const underLoad = async (event: () => Promise<unknown>): Promise<Latencies> => {
    await loadDuring(client, load, Bun.sleep(MARGIN_MS));
    const end = event().then(() => Bun.sleep(MARGIN_MS));
    return loadDuring(client, load, end);
  };
  const settle = (): Promise<void> => untilCaughtUp(client).then(() => Bun.sleep(BALANCING_MS));

  const joined = measureJoin(nodes);
  reportJson({ mib, phase: "join", ...(await loadDuring(client, load, joined)), ...(await joined) });
  const rounds: Record<"failover" | "steady" | "split", Latencies[]> = {
    failover: [],
    steady: [],
    split: [],
  };
  for (let i = 0; i < options.rounds; i++) {
    await settle();
    const leader = await nodes.leader();
    rounds.failover.push(await underLoad(() => leader.kill()));
    await leader.start();
  }
  // A restarted node is slow until Bun has compiled its functions.
  await underLoad(() => Bun.sleep(BALANCING_MS));
  for (let i = 1; i <= options.rounds; i++) {
    await settle();
    rounds.steady.push(await underLoad(async () => {}));
    rounds.split.push(await underLoad(() => split(client, DEFAULT_SHARDS >> i)));
  }
  for (const [phase, figures] of Object.entries(rounds)) {
    const pausesMs = figures.map(({ maxMs }) => maxMs);
    const errors = sum(figures.map((each) => each.errors));
    reportJson({ mib, phase, medianPauseMs: median(pausesMs), pausesMs, errors });
  }
}

async function measureJoin(nodes: Nodes): Promise<object> {
  const leader = await nodes.leader();
  const leaderMib = [residentMibOf(leader)];
  using _sampler = setInterval(() => leaderMib.push(residentMibOf(leader)), SAMPLE_MS);
  const joiner = await nodes.join();
  await untilReplicated(nodes);
  return {
    leaderBeforeMib: leaderMib[0],
    leaderPeakMib: Math.max(...leaderMib),
    joinerPeakMib: peakMibOf(joiner),
  };
}

async function split(client: Client, at: number): Promise<void> {
  await client.splitGroup(at);
  await patiently("the topology has the new group", async () =>
    (await client.topology()).groups?.includes(at),
  );
}
