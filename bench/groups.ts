/**
 * `bun run bench:groups` measures one large Raft group under a closed loop of puts, with default flags. For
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
import { join } from "node:path";
import { Command } from "commander";
import { type Client, connect } from "../src/client/client.ts";
import { DEFAULT_SHARDS } from "../src/settings/cluster-settings.ts";
import { eventually } from "../test/support/eventually.ts";
import { freePorts } from "../test/support/free-port.ts";
import { NodeProcess } from "../test/support/node-process.ts";
import { mainLeader, startFlotilla } from "./compare/servers.ts";
import { median } from "./engine/report.ts";
import { fill, LibraryLoad, round } from "./load/library-load.ts";
import { whole } from "./whole-number.ts";

const MIB = 1024 * 1024;
const PHASE_MS_MAX = 1_800_000;
/** A round has this much load before its event, and after it. */
const MARGIN_MS = 750;
/** After a node has caught up, the leadership may move to it within this time. */
const BALANCING_MS = 3500;
const SAMPLE_MS = 200;

type Figures = ReturnType<LibraryLoad["take"]>;
/** Runs `event` under load, and waits for all requests that it has delayed. */
type UnderLoad = (event: () => Promise<unknown>) => Promise<Figures>;

const options = new Command("bench:groups")
  .description("Measure a join, failovers and splits of one large Raft group under write load.")
  .option("--mib <list>", "amounts of data", (text) => text.split(",").map(whole(1, 1_000_000)), [100, 1024])
  .option("--clients <n>", "puts in flight", whole(1, 4096), 16)
  .option("--rounds <n>", "number of failovers, and of splits", whole(1, Math.log2(DEFAULT_SHARDS)), 3)
  .parse()
  .opts<{ mib: number[]; clients: number; rounds: number }>();

for (const mib of options.mib) await measure(mib);

async function measure(mib: number): Promise<void> {
  const print = (phase: string, figures: object): void =>
    console.log(JSON.stringify({ mib, phase, ...figures }));
  await using servers = await startFlotilla(2);
  const addresses = servers.processes.map(({ address }) => address);
  const flags = ["--host", "127.0.0.1", "--data", join(servers.directory, "n3"), "--join", addresses[0]!];
  const joiner = new NodeProcess("n3", freePorts(1)[0]!, flags);
  const nodes = [...servers.processes, joiner];
  const client = await connect({ addresses, requestTimeoutMs: 20_000 });
  try {
    const startMs = performance.now();
    const keys = await fill(client, mib);
    print("fill", { keys, seconds: secondsSince(startMs) });
    const underLoad = loadOn(client, keys);
    print("join", await measureJoin(client, await mainLeader(client, nodes), joiner, underLoad));

    const rounds: Record<"failover" | "steady" | "split", Figures[]> = {
      failover: [],
      steady: [],
      split: [],
    };
    for (let i = 0; i < options.rounds; i++) {
      await untilSettled(client);
      const leader = await mainLeader(client, nodes);
      rounds.failover.push(await underLoad(() => leader.kill()));
      await leader.start();
    }
    // A restarted node is slow until Bun has compiled its functions.
    await underLoad(() => Bun.sleep(BALANCING_MS));
    for (let i = 1; i <= options.rounds; i++) {
      await untilSettled(client);
      rounds.steady.push(await underLoad(async () => {}));
      rounds.split.push(await underLoad(() => split(client, DEFAULT_SHARDS >> i)));
    }
    for (const [phase, figures] of Object.entries(rounds)) {
      const pausesMs = figures.map(({ maxMs }) => maxMs);
      const errors = figures.reduce((sum, each) => sum + each.errors, 0);
      print(phase, { medianPauseMs: round(median(pausesMs)), pausesMs, errors });
    }
  } finally {
    client.close();
    await joiner.kill();
  }
}

function loadOn(client: Client, keys: number): UnderLoad {
  return async (event) => {
    const load = new LibraryLoad(client, { keys, clients: options.clients, readShare: 0 });
    try {
      await Bun.sleep(MARGIN_MS);
      load.take();
      await event();
      await Bun.sleep(MARGIN_MS);
    } finally {
      await load.stop();
    }
    return load.take();
  };
}

async function measureJoin(
  client: Client,
  leader: NodeProcess,
  joiner: NodeProcess,
  underLoad: UnderLoad,
): Promise<object> {
  const residentMib = (node: NodeProcess): number => Math.round(node.residentBytes() / MIB);
  const figures = { seconds: 0, leaderBeforeMib: residentMib(leader), leaderPeakMib: 0, joinerPeakMib: 0 };
  const latencies = await underLoad(async () => {
    await joiner.start();
    await eventually(
      "the new node is a voter",
      async () => {
        await Bun.sleep(SAMPLE_MS);
        figures.leaderPeakMib = Math.max(figures.leaderPeakMib, residentMib(leader));
        figures.joinerPeakMib = Math.max(figures.joinerPeakMib, residentMib(joiner));
        const own = (await client.status()).nodes.find(({ id }) => id === joiner.id)?.status;
        return own?.shards.some(({ shard, voters }) => shard === 0 && voters.some((id) => id === joiner.id));
      },
      { deadlineMs: PHASE_MS_MAX },
    );
    figures.seconds = secondsSince(joiner.startedAtMs);
  });
  return { ...figures, ...latencies };
}

async function split(client: Client, at: number): Promise<void> {
  await client.splitGroup(at);
  await eventually(
    "the topology has the new group",
    async () => (await client.topology()).groups?.includes(at) === true,
    { deadlineMs: PHASE_MS_MAX },
  );
}

async function untilSettled(client: Client): Promise<void> {
  await eventually(
    "all replicas have caught up",
    async () => {
      const { shards } = await client.status();
      return shards.every(({ leader, lag }) => leader !== null && lag.every(({ entries }) => entries === 0));
    },
    { deadlineMs: PHASE_MS_MAX },
  );
  await Bun.sleep(BALANCING_MS);
}

function secondsSince(startMs: number): number {
  return round((performance.now() - startMs) / 1000);
}
