/**
 * `bun run bench scrape` measures what one scrape per second costs a node of an
 * idle cluster of three.
 *
 * The CPU time is that of all threads, minus that of periods without scrapes before and after. A second
 * client pings the node throughout some further scrapes: its longest wait is an upper bound for their turns
 * of the event loop. Needs Linux and a quiet machine.
 */

import { Monitor } from "../test/support/monitored-cluster.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { settleOption, untilBalanced } from "./harness/settling.ts";
import { spreadOf } from "./harness/statistics.ts";
import { latenciesUntil, timeMs } from "./harness/timing.ts";
import { corePercentDuring } from "./harness/usage.ts";

const { shards, seconds, settleSeconds } = workloadCommand("scrape")
  .option("--shards <n>", "number of shards", whole(1), 1024)
  .option("--seconds <n>", "length of the period with scrapes", positive, 30)
  .addOption(settleOption())
  .parse()
  .opts<Record<"shards" | "seconds" | "settleSeconds", number>>();

await using nodes = await startFlotilla(3, { shards, http: true });
const node = nodes.processes[0]!;
const monitor = new Monitor(node.httpPort);
await untilBalanced(nodes, settleSeconds);
/** Calls `action` once a second. */
const repeat = (action: () => Promise<number>): Promise<number[]> =>
  Array.fromAsync(
    { length: Math.ceil(seconds) },
    async () => (await Promise.all([action(), Bun.sleep(1000)]))[0],
  );
const idlePercent = (): Promise<number> => corePercentDuring([node], Bun.sleep(500 * seconds));

const before = await idlePercent();
const scrapesMs = repeat(() => timeMs(() => monitor.scrape()));
const scraped = await corePercentDuring([node], scrapesMs);
const idle = (before + (await idlePercent())) / 2;
using client = await nodes.connect();
const ping = (): Promise<number> => client.ping(node.address);
await ping();
const pingsMs = await repeat(async () => Math.max(...(await latenciesUntil(monitor.scrape(), ping))));
reportJson({
  shards,
  series: Object.keys(await monitor.samples()).length,
  idleCorePercent: idle,
  scrapeCorePercent: scraped - idle,
  scrapeMs: spreadOf(await scrapesMs),
  longestPingMs: spreadOf(pingsMs),
});
