/**
 * `bun run bench memory` measures the peak resident memory of nodes with `--memory-mib 512` while hundreds of
 * clients use as much memory as they can. Each load gets new nodes: a single one, or three with the clients
 * on the leader or on a follower. Meanwhile, one more client sends a small GET every 50 ms.
 *
 * The exit code is 1 if a node has exceeded its memory, or a client that did its part has got no reply. The
 * kernel does not enforce the limit. It needs Linux.
 */

import { Option } from "commander";
import { stepLimitsOf, stepMibFor } from "../protocol/step-limits.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { pattern, whole } from "./harness/options.ts";
import { type Cell, report, tableOf, tell } from "./harness/output.ts";
import { latenciesUntil, secondsSince } from "./harness/timing.ts";
import { MIB, peakMibOf } from "./harness/usage.ts";
import {
  type CountingClient,
  command,
  connectCounting,
  type Outcome,
  PROTOCOLS,
  type Protocol,
} from "./memory/crowd.ts";
import { LARGE_VALUE, LOADS, type Load, MEDIUM_KEYS, MEDIUM_VALUE } from "./memory/loads.ts";

const PLACES = ["single", "leader", "follower"] as const;
type Place = (typeof PLACES)[number];
const PROBE_MS = 50;

interface Options {
  readonly clients: number;
  readonly memoryMib: number;
  readonly rows: RegExp;
  readonly places: readonly Place[];
  readonly baseline?: string;
}

interface Result {
  /** Of the largest node. */
  readonly peakMib: number;
  readonly outcomes: readonly Outcome[];
  readonly seconds: number;
  readonly slowestProbeMs: number;
}

const options = workloadCommand("memory")
  .option("--clients <n>", "number of clients", whole(1, 5000), 200)
  .option("--memory-mib <n>", "memory of each node", whole(128, 65_536), 512)
  .option("--rows <pattern>", "only the loads and protocols that match", pattern, /./)
  .addOption(new Option("--places <place...>", "where the clients connect").choices(PLACES).default(PLACES))
  .addOption(baselineOption("instead of this checkout, measure"))
  .parse()
  .opts<Options>();

const checkout = await checkoutOf(options.baseline);
const rows: Cell[][] = [];
for (const [name, load] of Object.entries(LOADS)) {
  for (const protocol of load.protocols) {
    const row = `${name}, ${protocol}`;
    for (const place of options.rows.test(row) ? options.places : []) {
      tell(`${row}, ${place}`);
      const { peakMib, outcomes, seconds, slowestProbeMs } = await measure(load, PROTOCOLS[protocol], place);
      const count = (outcome: Outcome): number => outcomes.filter((each) => each === outcome).length;
      rows.push([row, place, peakMib, count("refused"), count("closed"), seconds, slowestProbeMs]);
      if (peakMib >= options.memoryMib || (load.isNormal && count("answered") < outcomes.length))
        process.exitCode = 1;
    }
  }
}
report(tableOf(["load", "clients on", "peak MiB", "refused", "closed", "seconds", "slowest GET ms"], rows));

async function measure(load: Load, protocol: Protocol, place: Place): Promise<Result> {
  const { memoryMib } = options;
  await using servers = await startFlotilla(place === "single" ? 1 : 3, {
    checkout,
    http: true,
    shards: load.groups,
    flags: [`--memory-mib=${memoryMib}`],
  });
  const nodes = servers.processes;
  using admin = await servers.connect();
  await admin.put("large", LARGE_VALUE);
  for (const key of MEDIUM_KEYS) await admin.put(key, MEDIUM_VALUE);
  const leader = await servers.leader();
  const followers = nodes.filter((node) => node !== leader);
  const node = place === "follower" ? followers[0]! : leader;
  using sockets = new DisposableStack();
  const open = async (spoken: Protocol): Promise<CountingClient> =>
    sockets.use(await connectCounting(spoken.isHttp ? node.httpPort : node.port, spoken));
  const [other, prober] = [await open(PROTOCOLS.Redis), await open(PROTOCOLS.Redis)];
  const clients = await Array.fromAsync({ length: options.clients }, () => open(protocol));
  const startMs = performance.now();
  const limits = stepLimitsOf(stepMibFor(memoryMib * MIB));
  const running = load.run({
    admin,
    limits,
    clients,
    protocol,
    other,
    pauseThirdNode: () => followers[1]?.pause(),
  });
  const probesMs = await latenciesUntil(running, () => prober.ask(command("GET", "small")), PROBE_MS);
  const peakMib = peakMibOf(...nodes);
  if (Number.isNaN(peakMib)) throw new Error("a node has ended under the load");
  return {
    peakMib,
    outcomes: await running,
    seconds: secondsSince(startMs),
    slowestProbeMs: Math.max(...probesMs),
  };
}
