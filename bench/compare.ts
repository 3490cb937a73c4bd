/**
 * Measures Flotilla beside the peers that are installed, with CPU times and the range of the rounds. Rates
 * depend on what else the machine does; CPU time per operation holds on a busy machine, too.
 */

import { compareAcrossGroups, compareCoordinatorFailovers } from "./compare/across-groups.ts";
import { besideBaselineEngine, besideEngines } from "./compare/engines.ts";
import { measureFailovers } from "./compare/failovers.ts";
import { compareLogGrowth } from "./compare/log-growth.ts";
import { compareMixedPipelines } from "./compare/mixed-pipelines.ts";
import { besideKvrocks, besideRedis } from "./compare/one-node.ts";
import { compareScans } from "./compare/scans.ts";
import {
  besideEtcd,
  besideEtcdGateway,
  besideReplicatedRedis,
  besideSecuredRedis,
  type ClusterEffort,
} from "./compare/three-nodes.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { comparisonsOf, comparisonTable } from "./harness/comparison.ts";
import type { Effort } from "./harness/harness.ts";
import { listOf, pattern, positive, someOf, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { isInstalled } from "./harness/programs.ts";
import { type Spread, spreadOf } from "./harness/statistics.ts";
import type { Measured } from "./harness/turns.ts";

interface Options extends Effort {
  readonly peers: readonly string[];
  readonly kills: number;
  readonly shards?: readonly number[];
  readonly baseline?: string;
  readonly json?: true;
}

interface Peer {
  readonly programs: readonly string[];
  measure(effort: Effort): Promise<Measured[]>;
}

const PEERS: Readonly<Record<string, Peer>> = {
  redis: { programs: ["redis-server"], measure: besideRedis },
  "redis-pipelines": { programs: ["redis-server"], measure: compareMixedPipelines },
  "redis-replicas": { programs: ["redis-server"], measure: () => onEachCluster(besideReplicatedRedis) },
  "redis-secured": { programs: ["redis-server"], measure: () => onEachCluster(besideSecuredRedis) },
  kvrocks: { programs: ["redis-server", "kvrocks"], measure: besideKvrocks },
  etcd: { programs: ["etcd"], measure: () => onEachCluster(besideEtcd) },
  "etcd-http": { programs: ["etcd"], measure: () => onEachCluster(besideEtcdGateway) },
  groups: { programs: [], measure: compareAcrossGroups },
  engines: { programs: [], measure: besideEngines },
};
const NAMES = Object.keys(PEERS);

const { peers, kills, shards, baseline, json, ...given } = workloadCommand("compare")
  .option("--peers <list>", `some of ${NAMES.join()}`, someOf(NAMES), NAMES)
  .addOption(baselineOption("instead of kvrocks, etcd-http, other engines and etcd's failovers, measure"))
  .option("--rows <regex>", "measure only the rows whose names match, such as 'put|kill'", pattern)
  .option("--warmup <seconds>", "warm-up of each load on three nodes; one node gets half", positive, 10)
  .option("--kills <n>", "how often each leader is killed or frozen", whole(1), 9)
  .option("--rounds <n>", "how often each measurement is repeated", whole(1), 3)
  .option("--scale <n>", "multiply the length of each turn", positive, 1)
  .option("--shards <list>", "use clusters with this many shards, each a Raft group", listOf(whole(1)))
  .option("--json", "print a line of JSON for each row")
  .parse()
  .opts<Options>();

const checkout = await checkoutOf(baseline);
const effort: Effort = { ...given, checkout };
const chosen = peers.filter(isAvailable);
const rates: Measured[] = [];
for (const name of chosen) rates.push(...(await PEERS[name]!.measure(effort)));
if (checkout)
  rates.push(...(await onEachCluster(compareScans)), ...(await besideBaselineEngine(checkout, effort)));
const failovers = [
  ...(chosen.includes("etcd") && !checkout
    ? await onEachCluster((each) => measureFailovers(kills, each))
    : []),
  ...(chosen.includes("groups") ? await compareCoordinatorFailovers(kills, effort) : []),
].map(({ what, samples: { ours, ...others } }) => {
  const [peer, timesMs] = Object.entries(others)[0]!;
  return { what, peer, oursMs: spreadOf(ours!), peersMs: spreadOf(timesMs) };
});
const logs = checkout ? await compareLogGrowth(checkout, effort) : [];

if (rates.length + failovers.length + logs.length === 0)
  throw new Error("no row was measured; check --rows and --peers");
if (json)
  report(...[...rates.flatMap(comparisonsOf), ...failovers, ...logs].map((row) => JSON.stringify(row)));
else {
  if (rates.length > 0) report(comparisonTable(rates), "");
  if (failovers.length > 0) report(failoverTable(), "");
  for (const row of logs) report(`${row.what}: ${row.ours} (baseline: ${row.baseline})`);
}

function isAvailable(name: string): boolean {
  if (checkout && ["kvrocks", "etcd-http", "engines"].includes(name)) return false;
  const missing = PEERS[name]!.programs.filter((program) => !isInstalled(program));
  if (missing.length === 0) return true;
  console.error(`bench compare: skipping ${name}, because the PATH has no ${missing.join(" and no ")}`);
  // The baseline runs etcd's loads even without etcd.
  return name === "etcd" && checkout !== undefined;
}

async function onEachCluster<Result>(
  measure: (effort: ClusterEffort) => Promise<Result[]>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const count of shards ?? [undefined]) results.push(...(await measure({ ...effort, shards: count })));
  return results;
}

function failoverTable(): string {
  const rows = failovers.map(({ what, peer, oursMs, peersMs }) => {
    const cells = (field: keyof Spread): number[] => [
      oursMs[field],
      peersMs[field],
      peersMs[field] / oursMs[field],
    ];
    return [what, peer, ...cells("median"), ...cells("max")];
  });
  return tableOf(["what", "beside", "median, ms", "theirs", "ratio", "worst, ms", "theirs", "ratio"], rows);
}
