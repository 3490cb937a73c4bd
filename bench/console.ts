/**
 * `bun run bench:console` measures the web console in Chromium, on a small cluster and on large ones. Each
 * time is the median of several visits, from the navigation or click until the content is on the page.
 */
import { Command } from "commander";
import { chromium, type Locator } from "playwright-core";
import { CHROMIUM } from "../test/support/browser.ts";
import { TestCluster } from "../test/support/cluster.ts";
import { median } from "./engine/report.ts";

const given = new Command("bench:console")
  .option("--keys <n>", "number of keys in the large clusters", "1000000")
  .option("--visits <n>", "how often each view is opened", "11")
  .parse()
  .opts();
const CLUSTERS = [
  { shards: 64, groups: 1, keys: 1000 },
  { shards: 1024, groups: 1, keys: Number(given.keys) },
  { shards: 1024, groups: 1024, keys: Number(given.keys) },
];
const BATCH_KEYS = 5000;
const START_MS_MAX = 120_000;
/** By then the leaders are balanced, and the compactions after the load have ended. */
const SETTLE_MS = 15_000;

if (CHROMIUM === null) throw new Error("this benchmark needs chromium on the PATH");
for (const { shards, groups, keys } of CLUSTERS) {
  const cluster = await TestCluster.prepare({ shards, groups, http: true });
  try {
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.untilServing();
    const client = await cluster.connect({ requestTimeoutMs: START_MS_MAX });
    for (let first = 0; first < keys; first += BATCH_KEYS) {
      const length = Math.min(BATCH_KEYS, keys - first);
      await client.putMany(Array.from({ length }, (_, n) => [`key:${first + n}`, "x".repeat(100)]));
    }
    await Bun.sleep(SETTLE_MS);
    const figures = await measure(`http://127.0.0.1:${cluster.node("n1").httpPort}/`);
    console.log(JSON.stringify({ shards, groups, keys, ...figures }));
  } finally {
    await cluster.close();
  }
}

async function measure(url: string): Promise<Record<string, number>> {
  await using browser = await chromium.launch({ executablePath: CHROMIUM! });
  const page = await browser.newPage({ bypassCSP: true });
  const times: Record<string, number[]> = {};
  const time = async (name: string, action: () => Promise<unknown>, content?: string): Promise<void> => {
    const startedMs = performance.now();
    await action();
    // Locators poll ever more rarely, which would distort the time.
    if (content !== undefined) await page.waitForFunction(`document.querySelector("${content}") !== null`);
    times[name] = [...(times[name] ?? []), performance.now() - startedMs];
  };
  const click = (link: Locator) => () => link.dispatchEvent("click");
  for (let visit = 0; visit < Number(given.visits); visit++) {
    await page.goto("about:blank");
    await time("overviewMs", async () => (await fetch(`${url}v1/overview`)).bytes());
    await time("clusterViewMs", () => page.goto(url), ".shard-map");
    await time("keyListMs", click(page.getByRole("link", { name: "Keys", exact: true })), ".key-list li");
    await time("keyMs", click(page.locator(".key-list a").first()), "textarea");
    await time("nodeViewMs", click(page.getByRole("link", { name: "Nodes", exact: true })), "table.dense");
  }
  const compressed = await fetch(url, { headers: { "accept-encoding": "gzip" }, decompress: false });
  return {
    ...Object.fromEntries(Object.entries(times).map(([name, values]) => [name, Math.round(median(values))])),
    pageBytes: (await compressed.bytes()).length,
    overviewBytes: (await (await fetch(`${url}v1/overview`)).bytes()).length,
  };
}
