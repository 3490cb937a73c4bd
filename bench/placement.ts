/**
 * `bun run bench:placement` computes how replicas are placed in clusters that exist only as a list of nodes.
 * It reports how many replicas move for a join, a drain and a crash compared with the ideal, how evenly
 * replicas and leaders are distributed, how long planning takes, and how large the cluster metadata is.
 */
import { Command, InvalidArgumentError } from "commander";
import { ByteWriter } from "../protocol/cbor.ts";
import { encodeObject } from "../protocol/cbor-object.ts";
import { encodeResponse } from "../protocol/client/response-codec.ts";
import { type NodeId, nodeId } from "../protocol/ids.ts";
import { SHARDS_MAX } from "../protocol/limits.ts";
import { preferredLeaders } from "../src/placement/leaders.ts";
import { placeGroups, VIRTUAL_NODES } from "../src/placement/place-groups.ts";
import { neededMoves, type PlacementView, type PlanNode } from "../src/placement/plan.ts";

const count = (text: string): number => {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1)
    throw new InvalidArgumentError("expected a whole number above zero");
  return value;
};
const list = (text: string): number[] => text.split(",").map(count);

const options = new Command("bench:placement")
  .description("Compute the placement of replicas in clusters of several sizes.")
  .option("--nodes <list>", "cluster sizes", list, [3, 5, 10, 30, 100, 300])
  .option("--shards <n>", "shards", count, SHARDS_MAX)
  .option("--replicas <n>", "replicas of each shard", count, 3)
  .option("--zones <n>", "number of zones", count, 1)
  .option("--rounds <n>", "how often each duration is measured; the shortest counts", count, 5)
  .parse()
  .opts<{ nodes: number[]; shards: number; replicas: number; zones: number; rounds: number }>();
const { shards, replicas, zones, rounds } = options;
const ring = { virtualNodes: VIRTUAL_NODES, replicas };

type Sets = readonly (readonly NodeId[])[];

const nodesOf = (size: number): PlanNode[] =>
  Array.from({ length: size }, (_, i) => {
    const id = `node-${i + 1}`;
    return { id: nodeId(id), host: id, zone: `z${i % zones}`, weight: 1, isLeaving: false, health: "up" };
  });

const viewOf = (sets: Sets, nodes: readonly PlanNode[]): PlacementView => ({
  nodes,
  groups: sets.map((voters) => ({
    desiredVoters: voters,
    desiredLearners: [],
    current: { voters, outgoing: [], learners: [] },
    bytes: 0,
  })),
  ring,
});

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

function occurrences(nodes: readonly PlanNode[], ids: Iterable<NodeId | undefined>): number[] {
  const times = new Map(nodes.map(({ id }) => [id, 0]));
  for (const id of ids) if (id !== undefined) times.set(id, times.get(id)! + 1);
  return [...times.values()];
}

/** The size in bytes of a topology, and of the equivalent metadata of the system group. */
function weigh(sets: Sets, leaders: readonly (NodeId | undefined)[], nodes: readonly PlanNode[]) {
  const topology = {
    version: 1,
    view: 2 ** 51,
    clusterId: "0123456789abcdef0123456789abcdef",
    nodes: nodes.map(({ id, host, zone }) => ({
      id,
      address: `${id}.example.org:7001`,
      labels: { host, zone },
      standing: "member" as const,
      isUp: true,
    })),
    shards: sets.map((voters, shard) => {
      return { leader: leaders[shard] ?? null, term: 3, replicas: voters, copies: [] };
    }),
  };
  const writer = new ByteWriter();
  encodeResponse(writer, { kind: "topology", topology }, 1);
  const metadata = {
    nodes: nodes.map(({ id, host, zone }) => ({
      id,
      address: `${id}.example.org:7001`,
      labels: { host, zone },
    })),
    shards: sets.map((voters) => ({
      desiredVoters: voters,
      current: { voters, outgoing: [], learners: [] },
      version: 1,
    })),
  };
  return { topology: writer.length, metadata: encodeObject(metadata).length };
}

console.log(`${shards} shards, ${replicas} replicas, ${zones} zones, ${VIRTUAL_NODES} virtual nodes`);
for (const size of options.nodes) {
  const nodes = nodesOf(size);
  const sets = placeGroups(shards, nodes, ring);
  const view = viewOf(sets, nodes);
  const leaders = preferredLeaders(
    view.groups.map(({ desiredVoters }) => ({ voters: desiredVoters })),
    nodes.map((node) => ({ ...node, mayLead: true })),
  );
  const larger = viewOf(sets, nodesOf(size + 1));
  const without = (change: Partial<PlanNode>) =>
    viewOf(sets, [{ ...nodes[0]!, ...change }, ...nodes.slice(1)]);
  const held = occurrences(nodes, sets.flat())[0]!;
  const members = Math.min(replicas, size + 1);
  const bytes = weigh(sets, leaders, nodes);
  console.log(
    [
      `${String(size).padStart(4)} nodes`,
      `replicas ${range(occurrences(nodes, sets.flat()))}, leaders ${range(occurrences(nodes, leaders))}`,
      `join ${neededMoves(larger).length} copies (ideal ${((shards * members) / (size + 1)).toFixed(1)})`,
      `drain ${neededMoves(without({ isLeaving: true })).length}, death ${neededMoves(without({ health: "lost" })).length} (it held ${held})`,
      `ms: first sets ${timed(() => placeGroups(shards, nodes, ring)).toFixed(1)}, nothing to do ${timed(() => neededMoves(view)).toFixed(1)}, join ${timed(() => neededMoves(larger)).toFixed(1)}`,
      `bytes: topology ${bytes.topology}, metadata ${bytes.metadata}`,
    ].join("; "),
  );
}
console.log(`resident ${(process.memoryUsage().rss / 2 ** 20).toFixed(0)} MiB`);
