/** Three servers on slow links. The clients sit beside the server that they ask. */
import { within } from "../test/support/eventually.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { isSelected } from "./harness/harness.ts";
import { listOf, pattern, positive, someOf } from "./harness/options.ts";
import { type Cell, formatNumber, report, tableOf, tell } from "./harness/output.ts";
import { requirePrograms } from "./harness/programs.ts";
import { bytesPerSecond, type LinkSpeed, LOOPBACK } from "./harness/slow-links.ts";
import { byRole, type Cluster, flotillaCluster } from "./network/cluster.ts";
import { etcdCluster } from "./network/etcd-cluster.ts";
import {
  BURSTS,
  idleBytesPerSecond,
  measureOperation,
  OPERATIONS,
  type Operation,
  prepareOperations,
} from "./network/operations.ts";
import { type Plan, plainTcpRate, TRANSFERS } from "./network/transfers.ts";

const PARTS = ["operations", "bursts", "transfers"];
const STORES = ["ours", "baseline", "etcd"];
const IDLE = "an idle second";
const LARGE_BYTES = 8_000_000;
/** A transfer of many values has as many bytes as the link carries in this time. */
const BULK_SECONDS = 8;

const options = workloadCommand("network")
  .addOption(baselineOption())
  .option("--parts <list>", `some of ${PARTS.join()}`, someOf(PARTS), PARTS)
  .option("--stores <list>", `some of ${STORES.join()}`, someOf(STORES), STORES)
  .option("--rows <regex>", "measure only the rows that match", pattern)
  .option("--round-trip-ms <ms>", "round trip between two servers", positive, 40)
  .option(
    "--mbit <list>",
    "rates of the links for bursts and transfers, in Mbit/s",
    listOf(positive),
    [20, 100],
  )
  .option("--scale <n>", "multiplies the size of a transfer, and the time spent on an operation", positive, 1)
  .option("--limit-seconds <n>", "give up on a row after this time", positive, 30)
  .option(
    "--flags <text>",
    "further flags of this checkout's nodes",
    (text) => text.split(" "),
    [] as string[],
  )
  .parse()
  .opts<{
    baseline?: string;
    parts: string[];
    stores: string[];
    rows?: RegExp;
    roundTripMs: number;
    mbit: number[];
    scale: number;
    limitSeconds: number;
    flags: string[];
  }>();

const { parts, roundTripMs, scale, flags } = options;
const deadlineMs = 1000 * options.limitSeconds;
const checkout = await checkoutOf(options.baseline);
const stores = new Map<string, () => Promise<Cluster>>();
if (options.stores.includes("ours")) stores.set("ours", () => flotillaCluster({ flags }));
if (options.stores.includes("baseline") && checkout)
  stores.set(options.baseline!, () => flotillaCluster({ checkout }));
if (options.stores.includes("etcd")) stores.set("etcd", etcdCluster);
if (stores.has("etcd")) requirePrograms("etcd");

let hasRows = false;
if (parts.includes("operations")) await reportOperations(OPERATIONS, { ...LOOPBACK, roundTripMs });
for (const mbit of options.mbit) {
  if (parts.includes("bursts")) await reportOperations(BURSTS, { roundTripMs, mbit });
  if (parts.includes("transfers")) await reportTransfers({ roundTripMs, mbit });
}
if (!hasRows) throw new Error("no row was measured; check --rows and --stores");

async function reportOperations(operations: readonly Operation[], speed: LinkSpeed): Promise<void> {
  const rows: Cell[][] = [];
  const hasIdle = operations === OPERATIONS && isSelected(IDLE, options);
  for (const [store, start] of stores) {
    const selected = operations.filter(
      ({ what, etcd }) => isSelected(what, options) && (store !== "etcd" || etcd),
    );
    if (selected.length === 0 && !hasIdle) continue;
    await using cluster = await start();
    await prepareOperations(cluster);
    if (hasIdle) rows.push([IDLE, store, undefined, await idleBytesPerSecond(cluster), undefined, undefined]);
    for (const operation of selected) {
      tell(`${operation.what}: ${store}`);
      const row: Cell[] = [operation.what, store];
      for (const server of (await byRole(cluster)).slice(0, 2)) {
        const cost = measureOperation(cluster, server, operation, { speed, seconds: scale });
        const { roundTrips, bytes } = await within(operation.what, cost, { deadlineMs });
        row.push(roundTrips, bytes);
      }
      rows.push(row);
    }
  }
  const grouped = [...Map.groupBy(rows, ([what]) => what).values()].flat();
  reportTable(speed, ["leader: round trips", "bytes", "follower: round trips", "bytes"], grouped);
}

async function reportTransfers(speed: LinkSpeed): Promise<void> {
  const selected = TRANSFERS.filter(({ what }) => isSelected(what, options));
  if (selected.length === 0) return;
  const bulkBytes = Math.ceil(scale * BULK_SECONDS * bytesPerSecond(speed));
  const plan: Plan = {
    speed,
    largeBytes: Math.ceil(Math.min(1, scale) * LARGE_BYTES),
    bulkBytes,
    deadlineMs,
  };
  const tcpRate = await plainTcpRate(plan);
  const rows: Cell[][] = [];
  const notes = [`Plain TCP carries ${formatNumber(tcpRate / 1e6)} MB/s.`];
  for (const { what, needsFlotilla, measure } of selected) {
    for (const [store, start] of stores) {
      if (store === "etcd" && needsFlotilla) continue;
      tell(`${what}: ${store}`);
      await using cluster = await start();
      const outcome = await measure(cluster, plan);
      const { failure, seconds, sentBytes, othersErrors } = outcome;
      const pace =
        failure === undefined
          ? [seconds, (100 * outcome.valueBytes) / seconds / tcpRate]
          : ["failed", undefined];
      const harm = [outcome.elections, othersErrors.length, outcome.othersLongestGetMs];
      rows.push([what, store, ...pace, sentBytes / 1e6, sentBytes / outcome.necessaryBytes, ...harm]);
      if (failure ?? othersErrors[0]) notes.push(`${what}, ${store}: ${failure ?? othersErrors[0]}`);
    }
  }
  const head = ["seconds", "% of TCP", "MB", "/ necessary", "elections", "others: errors", "longest GET, ms"];
  reportTable(speed, head, rows, notes);
}

function reportTable({ mbit }: LinkSpeed, head: string[], rows: Cell[][], notes: string[] = []): void {
  if (rows.length === 0) return;
  hasRows = true;
  const title = `${roundTripMs} ms, ${mbit === LOOPBACK.mbit ? "unlimited rate" : `${mbit} Mbit/s`}`;
  report(tableOf([title, "store", ...head], rows), ...notes, "");
}
