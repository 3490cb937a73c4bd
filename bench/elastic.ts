/**
 * `bun run bench:elastic` measures what it costs a cluster to grow and to lose a node under load. It starts
 * real processes on this machine and prints a line of JSON for each phase:
 *
 * - `load`: two nodes get the data.
 *
 * - `before`: only clients are active.
 *
 * - `third`: an empty third node joins and gets a replica of every shard.
 *
 * - `fourth`: a fourth node joins and gets its share.
 *
 * - `after`: only clients are active again.
 *
 * - `death`: a node is killed, and its shards are replicated again.
 *
 * Latencies come from a closed loop of clients, with half puts and half gets of existing keys. All nodes and
 * clients share the machine, so the latencies show how much each phase slows requests down, not how fast the
 * cluster can be.
 *
 * `--mib N`: amount of data. `--clients N`: requests in flight. `--seconds N`: duration of the phases
 * `before` and `after`. `--shards N`: number of shards. `--lost-after-ms N`: how long a silent node is down
 * before its shards are replicated again.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import type { ClusterStatus } from "../protocol/messages.ts";
import { type Client, connect } from "../src/client/client.ts";
import { eventually } from "../test/support/eventually.ts";
import { freePorts } from "../test/support/free-port.ts";
import { NodeProcess } from "../test/support/node-process.ts";
import { fill, LibraryLoad, round } from "./load/library-load.ts";

const given = new Command("bench:elastic")
  .option("--mib <n>", "amount of data", "1024")
  .option("--clients <n>", "requests in flight", "16")
  .option("--seconds <n>", "duration of the phases without changes", "10")
  .option("--shards <n>", "number of shards, each with its own Raft group", "32")
  .option("--lost-after-ms <n>", "how long a node is down before its shards are replicated again", "3000")
  .parse()
  .opts();
const [mib, clients, seconds, shards, lostAfterMs] = [
  given.mib,
  given.clients,
  given.seconds,
  given.shards,
  given.lostAfterMs,
].map(Number) as [number, number, number, number, number];

const REPLICAS = 3;
/** Longest duration of a phase. */
const PHASE_MS_MAX = 1_800_000;

const directory = mkdtempSync(join(tmpdir(), "flotilla-elastic-"));
const ports = freePorts(4);
const nodes = ports.map((port, index) => {
  const founders = ports.slice(0, 2).map((at, other) => `n${other + 1}=127.0.0.1:${at}`);
  const place =
    index < 2
      ? ["--peers", founders.join(","), "--shards", String(shards)]
      : ["--join", `127.0.0.1:${ports[0]}`];
  const data = ["--host", "127.0.0.1", "--data", join(directory, `n${index + 1}`)];
  return new NodeProcess(`n${index + 1}`, port, [...data, ...place, "--lost-after-ms", String(lostAfterMs)]);
});

function tell(phase: string, figures: object): void {
  console.log(JSON.stringify({ phase, ...figures }));
}

/** By shard: the number of voters on `alive` nodes. `undefined` during a change of members. */
function votersOn(status: ClusterStatus, alive: readonly string[]): readonly number[] | undefined {
  const led = status.nodes
    .flatMap((node) => node.status?.shards ?? [])
    .filter(({ role, shard }) => role === "leader" && shard >= 0);
  const isSettled = led.every(({ learners, outgoing }) => learners.length + outgoing.length === 0);
  if (!isSettled || led.length !== shards) return undefined;
  return led.map(({ voters }) => voters.filter((id) => alive.includes(id)).length);
}

/**
 * Waits until every shard has all its voters on `alive` nodes and no move is pending. Resolves to the
 * milliseconds since `sinceMs`.
 */
async function untilWhole(client: Client, alive: readonly string[], sinceMs: number): Promise<number> {
  const size = Math.min(REPLICAS, alive.length);
  await eventually(
    `every shard on ${size} of ${alive}`,
    async () => {
      const status = await client.status();
      if (status.moves.length > 0) return false;
      return votersOn(status, alive)?.every((count) => count === size) === true;
    },
    { deadlineMs: PHASE_MS_MAX },
  );
  return performance.now() - sinceMs;
}

async function replicasOn(client: Client, node: string): Promise<number> {
  const { nodes: all } = await client.status();
  const own = all.find(({ id }) => id === node)?.status;
  return own?.shards.filter(({ shard }) => shard >= 0).length ?? 0;
}

async function main(): Promise<void> {
  const [first, second, third, fourth] = nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess];
  await Promise.all([first.start(), second.start()]);
  const addresses = [first.address, second.address];
  const client = await connect({ addresses, requestTimeoutMs: 20_000 });

  let sinceMs = performance.now();
  const keys = await fill(client, mib);
  tell("load", { mib, keys, seconds: round((performance.now() - sinceMs) / 1000) });

  const load = new LibraryLoad(client, { keys, clients, readShare: 0.5 });
  await Bun.sleep(seconds * 1000);
  tell("before", load.take());

  sinceMs = performance.now();
  await third.start();
  let tookMs = await untilWhole(client, ["n1", "n2", "n3"], sinceMs);
  tell("third", { seconds: round(tookMs / 1000), mib, ...load.take() });

  sinceMs = performance.now();
  await fourth.start();
  // The new node is empty at first, and every shard already has all its voters. So wait for its first
  // replica.
  await eventually(
    "the fourth node has a replica",
    async () => {
      return (await replicasOn(client, "n4")) > 0;
    },
    { deadlineMs: PHASE_MS_MAX },
  );
  await eventually(
    "the fourth node has its share",
    async () => {
      return (await client.rebalance({ dryRun: true })).toCome.length === 0;
    },
    { deadlineMs: PHASE_MS_MAX },
  );
  tookMs = await untilWhole(client, ["n1", "n2", "n3", "n4"], sinceMs);
  const moved = await replicasOn(client, "n4");
  const ideal = (shards * REPLICAS) / 4;
  tell("fourth", {
    seconds: round(tookMs / 1000),
    movedReplicas: moved,
    idealReplicas: ideal,
    movedMib: round((mib * moved) / shards),
    ...load.take(),
  });

  const { requests, redirected } = client.counts;
  await Bun.sleep(seconds * 1000);
  const routed = client.counts.requests - requests;
  const redirects = { routed, redirected: client.counts.redirected - redirected };
  tell("after", { ...load.take(), ...redirects });

  sinceMs = performance.now();
  await second.kill("SIGKILL");
  tookMs = await untilWhole(client, ["n1", "n3", "n4"], sinceMs);
  const held = { lostAfterMs, seconds: round(tookMs / 1000) };
  tell("death", { ...held, ...load.take() });
  await load.stop();
  client.close();
}

try {
  await main();
} finally {
  await Promise.allSettled(nodes.map((node) => node.kill("SIGKILL")));
  rmSync(directory, { recursive: true, force: true });
}
