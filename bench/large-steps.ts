/**
 * `bun run bench large-steps` measures steps near the size limit: their time beside Redis with synced writes,
 * and by how many times their size the nodes grow. Each step gets new servers, and runs once on other keys to
 * warm them up. It needs Linux.
 */
import { Option } from "commander";
import { FIXED_LIMITS, stepLimitsOf, stepMibFor } from "../protocol/step-limits.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { pattern, whole } from "./harness/options.ts";
import { type Cell, report, tableOf, tell } from "./harness/output.ts";
import { startRedis } from "./harness/peers.ts";
import { timeMs } from "./harness/timing.ts";
import { MIB, peakMibOf, resetPeakMemory, residentMibOf } from "./harness/usage.ts";
import { connectCounting, PROTOCOLS } from "./memory/crowd.ts";
import { LARGE_STEPS } from "./memory/large-steps.ts";

const PLACES = ["redis", "single", "follower"] as const;
type Place = (typeof PLACES)[number];
/** For the followers to apply the step, and for the flush that follows. */
const SETTLE_MS = 2000;

const options = workloadCommand("large-steps")
  .option("--memory-mib <n>", "memory of each node", whole(512, 65_536), 4096)
  .option("--rows <pattern>", "only the steps that match", pattern, /./)
  .addOption(new Option("--places <place...>", "where the client connects").choices(PLACES).default(PLACES))
  .parse()
  .opts<{ memoryMib: number; rows: RegExp; places: readonly Place[] }>();

const rows: Cell[][] = [];
for (const name of Object.keys(LARGE_STEPS).filter((step) => options.rows.test(step))) {
  for (const place of options.places) {
    tell(`${name}, ${place}`);
    rows.push([name, place, ...(await measure(name, place))]);
  }
}
report(
  tableOf(["step", "server", "MiB", "seconds", "leader", "client's node", "third node"], rows),
  "The last columns give the growth of resident memory, as a multiple of the step.",
);

async function measure(name: string, place: Place): Promise<Cell[]> {
  const flags = [`--memory-mib=${options.memoryMib}`];
  await using servers = await (place === "redis"
    ? startRedis()
    : startFlotilla(place === "single" ? 1 : 3, { flags }));
  const leader = await servers.leader();
  const nodes = [leader, ...servers.processes.filter((node) => node !== leader)];
  using client = await connectCounting((nodes[1] ?? leader).port, PROTOCOLS.Redis);
  const warmUp = await LARGE_STEPS[name]!(client, "warm", FIXED_LIMITS);
  await client.ask(warmUp.request, warmUp.replyBytes);
  const step = await LARGE_STEPS[name]!(
    client,
    "measured",
    stepLimitsOf(stepMibFor(options.memoryMib * MIB)),
  );
  await Bun.sleep(SETTLE_MS);
  for (const node of nodes) resetPeakMemory(node);
  const before = nodes.map(residentMibOf);
  const ms = await timeMs(async () => {
    const outcome = await client.ask(step.request, step.replyBytes);
    if (outcome !== "answered") throw new Error(`the step was ${outcome}`);
  });
  await Bun.sleep(SETTLE_MS);
  const mib = step.bytes / MIB;
  const growth = nodes.map((node, i) => (peakMibOf(node) - before[i]!) / mib);
  return [mib, ms / 1000, growth[0], growth[1], growth[2]];
}
