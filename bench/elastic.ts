/**
 * `bun run bench elastic` measures what it costs a cluster to grow and to lose a node under load. It starts
 * real processes on this machine and prints a line of JSON for each phase:
 *
 * - `load`: two nodes get the data.
 * - `before`: only clients are active.
 * - `third`: an empty third node joins and gets a replica of every shard.
 * - `fourth`: a fourth node joins and gets its share.
 * - `after`: only clients are active again.
 * - `death`: a node is killed, and its shards are replicated again.
 *
 * Latencies come from a closed loop of clients, with half puts and half gets of existing keys. All nodes and
 * clients share the machine, so the latencies show how much each phase slows requests down, not how fast the
 * cluster can be.
 */
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { patiently, untilReplicated } from "./harness/settling.ts";
import { fillMib, loadDuring } from "./load/library-load.ts";

const { mib, clients, seconds, shards, lostAfterMs } = workloadCommand("elastic")
  .option("--mib <n>", "amount of data", positive, 1024)
  .option("--clients <n>", "requests in flight", whole(1), 16)
  .option("--seconds <n>", "duration of the phases without changes", positive, 10)
  .option("--shards <n>", "number of shards, each with its own Raft group", whole(1), 32)
  .option("--lost-after-ms <n>", "how long a node is down before its shards are replicated", whole(0), 3000)
  .parse()
  .opts<Record<"mib" | "clients" | "seconds" | "shards" | "lostAfterMs", number>>();

await using nodes = await startFlotilla(2, { shards, flags: ["--lost-after-ms", String(lostAfterMs)] });
using client = await nodes.connect({ requestTimeoutMs: 20_000 });
const filled = await fillMib(client, mib);
reportJson({ phase: "load", mib, ...filled });
await phase("before", withoutChanges);
await phase("third", async () => {
  await nodes.join();
  await untilReplicated(nodes);
  return { mib };
});
await phase("fourth", async () => {
  const { id } = await nodes.join();
  // Every shard already has all its voters, so first wait until the moves have begun.
  await patiently("the fourth node has a replica", async () => (await replicasOn(id)) > 0);
  await patiently(
    "no move is planned",
    async () => (await client.rebalance({ dryRun: true })).toCome.length === 0,
  );
  await untilReplicated(nodes);
  const movedReplicas = await replicasOn(id);
  return { movedReplicas, idealReplicas: (shards * 3) / 4, movedMib: (mib * movedReplicas) / shards };
});
await phase("after", withoutChanges);
await phase("death", async () => {
  await nodes.processes[1]!.kill();
  await untilReplicated(nodes);
  return { lostAfterMs };
});

/** Runs `event` under load, and prints the figures that it returns with those of the load. */
async function phase(name: string, event: () => Promise<object>): Promise<void> {
  const figures = event();
  const latencies = await loadDuring(client, { keys: filled.keys, clients, readShare: 0.5 }, figures);
  reportJson({ phase: name, ...(await figures), ...latencies });
}

async function withoutChanges(): Promise<object> {
  const { requests, redirected } = client.counts;
  await Bun.sleep(seconds * 1000);
  return { routed: client.counts.requests - requests, redirected: client.counts.redirected - redirected };
}

async function replicasOn(node: string): Promise<number> {
  const own = (await client.status()).nodes.find(({ id }) => id === node)?.status;
  return own?.shards.filter(({ shard }) => shard >= 0).length ?? 0;
}
