/**
 * `bun run bench:idle` measures the cost of idle groups. It starts three nodes as real processes for each
 * number of shards, and prints lines of JSON: the processor use and the resident memory of a node, and the
 * memory per group compared with the smallest number of shards.
 *
 * `--shards A,B,...`: numbers of shards. `--seconds N`: how long processor time is measured, after all groups
 * are quiescent. `--rounds N`: how often, one after the other. `--leaderless`: beside three more nodes with a
 * leaderless keyspace, whose first round begins right after the last write. Linux only.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { type Client, connect } from "../src/client/client.ts";
import { eventually } from "../test/support/eventually.ts";
import { freePorts } from "../test/support/free-port.ts";
import { NodeProcess } from "../test/support/node-process.ts";

const given = new Command("bench:idle")
  .option("--shards <list>", "numbers of shards, the smallest first", "8,256,1024")
  .option("--seconds <n>", "how long processor time is measured", "30")
  .option("--rounds <n>", "how often that is measured", "1")
  .option("--leaderless", "beside nodes with a leaderless keyspace", false)
  .parse()
  .opts();
const counts = String(given.shards).split(",").map(Number);
const seconds = Number(given.seconds);
const rounds = Number(given.rounds);

const NODES = 3;
/** Of the leaderless keyspace. */
const KEYS = 2_000;
const START_MS_MAX = 60_000;
/** New nodes share the leaders out among them, a few a second. */
const BALANCED_MS_MAX = 600_000;
/** By then the groups are quiescent, which takes two seconds, and the garbage of the start is collected. */
const SETTLE_MS = 15_000;

type Nodes = readonly NodeProcess[];

interface Figures {
  readonly corePercent: number;
  readonly residentMib: number;
}

async function start(shards: number, directory: string): Promise<Nodes> {
  const ports = freePorts(NODES);
  const peers = ports.map((port, index) => `n${index + 1}=127.0.0.1:${port}`).join();
  const nodes = ports.map((port, index) => {
    const data = join(directory, `n${index + 1}`);
    const flags = ["--host", "127.0.0.1", "--data", data, "--shards", String(shards), "--peers", peers];
    return new NodeProcess(`n${index + 1}`, port, flags);
  });
  await Promise.all(nodes.map((node) => node.start()));
  return nodes;
}

/** Waits until all nodes lead about as many shards, and no shard gets another leader. */
async function untilSettled(client: Client, shards: number): Promise<void> {
  const fairShare = shards / NODES;
  let before = "";
  await eventually(
    "the nodes have shared out the leaders",
    async () => {
      await Bun.sleep(SETTLE_MS);
      const leaders = (await client.status()).shards.map(({ leader }) => leader);
      const led = Map.groupBy(leaders, (leader) => leader);
      const isFair = [...led.values()].every(({ length }) => length <= 1.1 * fairShare + 1);
      const last = before;
      before = String(leaders);
      return leaders.length === shards && !led.has(null) && isFair && before === last;
    },
    { deadlineMs: BALANCED_MS_MAX },
  );
}

async function fillLeaderless(client: Client): Promise<void> {
  await client.createKeyspace("leaderless", { mode: "quorum" });
  const keyspace = await client.keyspace("leaderless");
  for (let number = 0; number < KEYS; number++) await keyspace.put(`key${number}`, "value");
}

/** The averages of each cluster's nodes in the next `seconds`. */
async function measure(clusters: readonly Nodes[]): Promise<readonly Figures[]> {
  const cpuSeconds = (nodes: Nodes) => averageOf(nodes, (node) => node.cpuSeconds());
  const before = clusters.map(cpuSeconds);
  await Bun.sleep(seconds * 1000);
  return clusters.map((nodes, index) => ({
    corePercent: round((100 * (cpuSeconds(nodes) - before[index]!)) / seconds),
    residentMib: round(averageOf(nodes, (node) => node.residentBytes()) / 1024 ** 2),
  }));
}

let first: { readonly shards: number; readonly residentMib: number } | undefined;
for (const shards of counts) {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-idle-"));
  const clusters: Nodes[] = [];
  try {
    for (const name of given.leaderless ? ["raft", "leaderless"] : ["raft"]) {
      clusters.push(await start(shards, join(directory, name)));
    }
    const clients = await Promise.all(
      clusters.map((nodes) =>
        connect({ addresses: nodes.map(({ address }) => address), requestTimeoutMs: START_MS_MAX }),
      ),
    );
    await Promise.all(clients.map((client) => untilSettled(client, shards)));
    if (given.leaderless) await fillLeaderless(clients[1]!);
    for (const client of clients) client.close();
    for (let number = 0; number < rounds; number++) {
      const [raft, leaderless] = (await measure(clusters)) as [Figures, Figures | undefined];
      first ??= { shards, residentMib: raft.residentMib };
      const kibPerGroup = ((raft.residentMib - first.residentMib) * 1024) / (shards - first.shards);
      const line = { shards, sinceSeconds: number * seconds, ...raft, leaderless };
      console.log(
        JSON.stringify(shards === first.shards ? line : { ...line, kibPerGroup: round(kibPerGroup) }),
      );
    }
  } finally {
    await Promise.all(clusters.flat().map((node) => node.kill("SIGKILL")));
    rmSync(directory, { recursive: true });
  }
}

function averageOf(nodes: Nodes, amount: (node: NodeProcess) => number): number {
  return nodes.reduce((sum, node) => sum + amount(node), 0) / nodes.length;
}

function round(value: number): number {
  return Math.round(value * 100) / 100;
}
