/**
 * `bun bench/scrape.ts [--shards 1024] [--seconds 30]` measures what one scrape per second costs a node of an
 * idle cluster of three.
 *
 * The CPU time is that of all threads, minus that of periods without scrapes before and after. A second
 * client pings the node throughout some further scrapes: its longest wait is an upper bound for their turns
 * of the event loop. Needs Linux and a quiet machine.
 */

import { Command } from "commander";
import { TestCluster } from "../test/support/cluster.ts";
import { eventually } from "../test/support/eventually.ts";
import { Monitor } from "../test/support/monitored-cluster.ts";
import { median } from "./engine/report.ts";

const given = new Command("bench/scrape.ts")
  .option("--shards <n>", "number of shards", "1024")
  .option("--seconds <n>", "length of the period with scrapes", "30")
  .parse()
  .opts();
const shards = Number(given.shards);
const seconds = Number(given.seconds);
/** By then the groups are quiescent, and the garbage of the start is collected. */
const SETTLE_MS = 15_000;

const SETTLE_ROUNDS_MAX = 16;
const PINGED_SCRAPES = 20;

const spread = (values: readonly number[]) => ({
  median: median(values),
  max: Math.max(...values),
});
const rounded = (value: number): number => Number(value.toFixed(2));

const cluster = await TestCluster.prepare({ shards, http: true });
try {
  await Promise.all(cluster.nodes.map((each) => each.start()));
  const node = cluster.node("n1");
  const monitor = new Monitor(node.httpPort);
  await eventually("the node is ready", async () => (await monitor.probe("/readyz")).startsWith("200"));
  const corePercent = async (length: number, eachSecond?: () => Promise<void>): Promise<number> => {
    const [cpuSeconds, startedMs] = [node.cpuSeconds(), performance.now()];
    for (let second = 0; second < length; second++) await Promise.all([eachSecond?.(), Bun.sleep(1000)]);
    return (100_000 * (node.cpuSeconds() - cpuSeconds)) / (performance.now() - startedMs);
  };
  // A new cluster balances its leaders for a while, which would cost more than the scrapes.
  for (let round = 0, last = -1; round < SETTLE_ROUNDS_MAX; round++) {
    const elections = (await monitor.samples()).raft_elections_total!;
    if (elections === last) break;
    last = elections;
    await Bun.sleep(SETTLE_MS);
  }
  const roundTripsMs: number[] = [];
  const before = await corePercent(seconds / 2);
  const scraped = await corePercent(seconds, async () => {
    const startedMs = performance.now();
    await monitor.scrape();
    roundTripsMs.push(rounded(performance.now() - startedMs));
  });
  const idle = (before + (await corePercent(seconds / 2))) / 2;
  const client = await cluster.connect();
  const pingsMs: number[] = [];
  for (let round = 0; round < PINGED_SCRAPES; round++) {
    await client.ping(node.address);
    await Bun.sleep(300);
    const scrape = monitor.scrape();
    let longestMs = 0;
    while (Bun.peek.status(scrape) === "pending")
      longestMs = Math.max(longestMs, await client.ping(node.address));
    await scrape;
    pingsMs.push(rounded(longestMs));
  }
  console.log(
    JSON.stringify({
      shards,
      series: Object.keys(await monitor.samples()).length,
      idleCorePercent: rounded(idle),
      scrapeCorePercent: rounded(scraped - idle),
      scrapeMs: spread(roundTripsMs),
      longestPingMs: spread(pingsMs),
    }),
  );
} finally {
  await cluster.close();
}
