/**
 * `bun run bench placement` computes how replicas are placed in clusters that exist only as a list of nodes.
 * It reports how many replicas move for a join, a drain and a crash compared with the ideal, how evenly
 * replicas and leaders are distributed, how long planning takes, and how large the cluster metadata is.
 *
 * With `--spread`, it reports instead how evenly the groups of `--groups auto` spread data and leaders.
 */
import { ByteWriter } from "../protocol/cbor.ts";
import { encodeObject } from "../protocol/cbor-object.ts";
import { encodeResponse } from "../protocol/client/response-codec.ts";
import { SHARDS_MAX } from "../protocol/limits.ts";
import { placeGroups } from "../src/placement/place-groups.ts";
import { neededMoves, type PlanNode } from "../src/placement/plan.ts";
import { DEFAULT_VIRTUAL_NODES } from "../src/settings/cluster-settings.ts";
import {
  createdSpread,
  grownSpreads,
  nodesOf,
  type Sets,
  type Spread,
  spreadOf,
  viewOf,
} from "../test/support/placement/spread.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { listOf, whole } from "./harness/options.ts";
import { report } from "./harness/output.ts";
import { sum } from "./harness/statistics.ts";

const options = workloadCommand("placement")
  .option(
    "--nodes <list>",
    "cluster sizes (default: 3,5,10,30,100,300; with --spread, 4 to 30)",
    listOf(whole(1)),
  )
  .option("--spread", "report the balance of data and leaders with automatic groups")
  .option("--shards <n>", "shards", whole(1), SHARDS_MAX)
  .option("--replicas <n>", "replicas of each shard", whole(1), 3)
  .option("--zones <n>", "number of zones", whole(1), 1)
  .option("--rounds <n>", "how often each duration is measured; the shortest counts", whole(1), 5)
  .parse()
  .opts<Record<"shards" | "replicas" | "zones" | "rounds", number> & { nodes?: number[]; spread?: true }>();
const { shards, replicas, zones, rounds } = options;
const ring = { virtualNodes: DEFAULT_VIRTUAL_NODES, replicas };

/** The milliseconds of the fastest round. */
function timed(run: () => unknown): number {
  let best = Number.POSITIVE_INFINITY;
  for (let round = 0; round < rounds; round++) {
    const start = performance.now();
    run();
    best = Math.min(best, performance.now() - start);
  }
  return best;
}

function range(numbers: Iterable<number>): string {
  const all = [...numbers];
  return `${Math.min(...all)}..${Math.max(...all)}`;
}

/** The size in bytes of a topology, and of the equivalent metadata of the system group. */
function weigh(sets: Sets, nodes: readonly PlanNode[]) {
  const members = nodes.map(({ id, host, zone }) => ({
    id,
    address: `${id}.example.org:7001`,
    labels: { host, zone },
  }));
  const topology = {
    version: 1,
    view: 2 ** 51,
    clusterId: "0123456789abcdef0123456789abcdef",
    nodes: members.map((node) => ({ ...node, standing: "member" as const, isUp: true })),
    shards: sets.map((voters) => ({ leader: voters[0]!, term: 3, replicas: voters, copies: [] })),
  };
  const writer = new ByteWriter();
  encodeResponse(writer, { kind: "topology", topology }, 1);
  const metadata = {
    nodes: members,
    shards: sets.map((voters) => ({
      desiredVoters: voters,
      current: { voters, outgoing: [], learners: [] },
      version: 1,
    })),
  };
  return { topology: writer.length, metadata: encodeObject(metadata).length };
}

/** With one group per shard. */
function printCosts(sizes: readonly number[]): void {
  for (const size of sizes) {
    const nodes = nodesOf(size, options);
    const sets = placeGroups(shards, nodes, ring);
    const view = viewOf(sets, nodes, options);
    const larger = viewOf(sets, nodesOf(size + 1, options), options);
    const without = (change: Partial<PlanNode>) =>
      viewOf(sets, [{ ...nodes[0]!, ...change }, ...nodes.slice(1)], options);
    const { stored, led } = spreadOf(sets, nodes);
    const members = Math.min(replicas, size + 1);
    const bytes = weigh(sets, nodes);
    report(
      [
        `${String(size).padStart(4)} nodes`,
        `replicas ${range(stored)}, leaders ${range(led)}`,
        `join ${neededMoves(larger).length} copies (ideal ${((shards * members) / (size + 1)).toFixed(1)})`,
        `drain ${neededMoves(without({ isLeaving: true })).length}, death ${neededMoves(without({ health: "lost" })).length} (it held ${stored[0]})`,
        `ms: first sets ${timed(() => placeGroups(shards, nodes, ring)).toFixed(1)}, nothing to do ${timed(() => neededMoves(view)).toFixed(1)}, join ${timed(() => neededMoves(larger)).toFixed(1)}`,
        `bytes: topology ${bytes.topology}, metadata ${bytes.metadata}`,
      ].join("; "),
    );
  }
  report(`resident ${(process.memoryUsage().rss / 2 ** 20).toFixed(0)} MiB`);
}

function printSpreads(sizes: readonly number[]): void {
  const grown = grownSpreads(Math.max(...sizes), options);
  report("data on the emptiest..fullest node, and leaders on the busiest, as multiples of the mean");
  for (const size of sizes) {
    const created = createdSpread(size, options);
    report(
      [
        `${String(size).padStart(4)} nodes, ${String(created.groups).padStart(2)} groups`,
        `created: ${describe(created)}`,
        `grown node by node: ${describe(grown.get(size)!)}`,
      ].join("; "),
    );
  }
}

function describe({ stored, led }: Spread): string {
  const relative = (pick: typeof Math.max, counts: readonly number[]) =>
    ((pick(...counts) * counts.length) / sum(counts)).toFixed(2);
  return `data ${relative(Math.min, stored)}..${relative(Math.max, stored)}, leaders ${relative(Math.max, led)}`;
}

report(`${shards} shards, ${replicas} replicas, ${zones} zones, ${DEFAULT_VIRTUAL_NODES} virtual nodes`);
if (options.spread) printSpreads(options.nodes ?? Array.from({ length: 27 }, (_, at) => 4 + at));
else printCosts(options.nodes ?? [3, 5, 10, 30, 100, 300]);
