/**
 * `bun run bench gossip` simulates gossip in clusters of several sizes with the default timings, and reports
 * its traffic and speed. All figures are of virtual time and come from a seed, so they are the same on every
 * machine.
 */
import { shardId, term } from "../protocol/ids.ts";
import { DEFAULT_GOSSIP } from "../src/gossip/options.ts";
import { detectsCrash, spreadsFact } from "../test/support/gossip/scenarios.ts";
import { ANY_LOAD, SimulatedGossip } from "../test/support/gossip/simulated-gossip.ts";
import { Wire } from "../test/support/gossip/wire.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { listOf, positive, whole } from "./harness/options.ts";
import { report, tableOf, tell } from "./harness/output.ts";

const { seconds, deaths, sizes } = workloadCommand("gossip")
  .option("--seconds <n>", "how long traffic is counted", positive, 60)
  .option("--deaths <n>", "number of crashes per size", whole(1), 20)
  .option("--sizes <list>", "cluster sizes", listOf(whole(1)), [3, 10, 25, 50, 100, 200])
  .parse()
  .opts<{ seconds: number; deaths: number; sizes: readonly number[] }>();
const SHARDS = 1024;

/** Bytes that a node sends per second, frames included, in a cluster without other changes. */
function bytesPerSecond(nodes: number, isBusy: boolean, lossPercent = 0): number {
  const wire = new Wire();
  const world = new SimulatedGossip({ nodes, seed: 1, lossPercent, wire: wire.carry });
  for (let shard = 0; shard < SHARDS; shard++) {
    world.gossip(world.nodes[shard % nodes]!).noteLeader(shardId(shard), term(1));
  }
  world.run(60_000);
  wire.bytes = 0;
  for (let second = 0; second < seconds; second++) {
    for (const node of isBusy ? world.nodes : []) {
      world.gossip(node).setLoad({ ...ANY_LOAD, requestsPerSecond: second }, world.nowMs);
    }
    world.run(1000);
  }
  return wire.bytes / nodes / seconds;
}

/** The median and the maximum of a scenario's results with several seeds. */
function repeat(nodes: number, scenario: (world: { nodes: number; seed: number }) => number): number[] {
  const results = Array.from({ length: deaths }, (_, run) =>
    scenario({ nodes, seed: 1 + run * 7919 + nodes }),
  );
  return [results.sort((a, b) => a - b)[deaths >> 1]!, results.at(-1)!];
}

const rows = sizes.map((nodes) => {
  tell(`${nodes} nodes`);
  const bytes = [bytesPerSecond(nodes, false), bytesPerSecond(nodes, true), bytesPerSecond(nodes, true, 10)];
  const loadMs = Math.max(DEFAULT_GOSSIP.loadMs, DEFAULT_GOSSIP.loadMsPerNode * nodes);
  const thousands = [...bytes, loadMs, ...repeat(nodes, detectsCrash)].map((figure) => figure / 1000);
  return [nodes, ...thousands, ...repeat(nodes, spreadsFact)];
});
const TRAFFIC_HEAD = ["idle kB/s", "busy kB/s", "lossy kB/s", "load sent every, s"];
report(
  `${SHARDS} shards, ${seconds} s, ${deaths} crashes and ${deaths} updates per size`,
  "idle: no changes; busy: the load of every node changes all the time; lossy: busy, and one message in ten is lost",
  "detected: time from a crash until all other nodes call the node dead; rounds: probe rounds until an update has reached all nodes\n",
  tableOf(["nodes", ...TRAFFIC_HEAD, "detected p50, s", "longest", "rounds p50", "longest"], rows),
);
