/**
 * `bun run bench console` measures the web console in Chromium, on a small cluster and on large ones. Each
 * time is the median of several visits, from the navigation or click until the content is on the page.
 */
import { chromium, type Locator } from "playwright-core";
import { CHROMIUM } from "../test/support/browser.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { settleOption, untilBalanced } from "./harness/settling.ts";
import { median } from "./harness/statistics.ts";

const given = workloadCommand("console")
  .option("--keys <n>", "number of keys in the large clusters", whole(1), 1_000_000)
  .option("--shards <n>", "number of shards in the large clusters", whole(1), 1024)
  .option("--visits <n>", "how often each view is opened", whole(1), 11)
  .addOption(settleOption())
  .parse()
  .opts<Record<"keys" | "shards" | "visits" | "settleSeconds", number>>();
const CLUSTERS = [
  { shards: 64, groups: 1, keys: 1000 },
  { shards: given.shards, groups: 1, keys: given.keys },
  { shards: given.shards, groups: given.shards, keys: given.keys },
];
const BATCH_KEYS = 5000;
const START_MS_MAX = 120_000;

if (CHROMIUM === null) throw new Error("this benchmark needs chromium on the PATH");
for (const { shards, groups, keys } of CLUSTERS) {
  await using nodes = await startFlotilla(3, { shards, groups, http: true });
  using client = await nodes.connect({ requestTimeoutMs: START_MS_MAX });
  for (let first = 0; first < keys; first += BATCH_KEYS) {
    const length = Math.min(BATCH_KEYS, keys - first);
    await client.putMany(Array.from({ length }, (_, n) => [`key:${first + n}`, "x".repeat(100)]));
  }
  await untilBalanced(nodes, given.settleSeconds);
  const figures = await measure(`http://127.0.0.1:${nodes.processes[0]!.httpPort}/`);
  reportJson({ shards, groups, keys, ...figures });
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
  for (let visit = 0; visit < given.visits; visit++) {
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
