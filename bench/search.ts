/**
 * `bun run bench search` fills one node and PostgreSQL with the same documents, and compares the rates of one
 * client's writes and queries. The stores take turns, and must find the same. Then it restarts the node, and
 * times the build of each index. Without `postgres` on the PATH, it measures Flotilla alone, and without
 * pgvector it does so for vectors. Last, it compares Flotilla's aggregations with its searches.
 */
import { eventually } from "../test/support/eventually.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, someOf, whole } from "./harness/options.ts";
import { type Cell, formatNumber, report, tableOf, tell } from "./harness/output.ts";
import { startPostgres } from "./harness/postgres.ts";
import { isInstalled } from "./harness/programs.ts";
import { callRedis, redisClient } from "./harness/servers.ts";
import { median, percentile, sum } from "./harness/statistics.ts";
import { latenciesUntil, timeMs } from "./harness/timing.ts";
import { MIB, peakMibOf } from "./harness/usage.ts";
import { AGGREGATIONS, measureAggregations } from "./search/aggregations.ts";
import { type Query, TABLES, type Table } from "./search/cases.ts";
import { documentOf } from "./search/data.ts";
import { type Found, flotillaStore, postgresStore, type Store } from "./search/stores.ts";

const BATCH = 100;
const ROUNDS = 200;
const TURNS = 4;

const names = [...TABLES.map(({ name }) => name), AGGREGATIONS];
const { documents, seconds, tables, memoryMib, approximate } = workloadCommand("search")
  .option("--documents <n>", "documents of each table", whole(BATCH), 100_000)
  .option("--seconds <s>", "time for each query and store, after as much to warm up", positive, 4)
  .option("--tables <names>", `some of ${names}`, someOf(names), names)
  .option("--memory-mib <n>", "the node's memory, to see an index that does not fit", whole(512))
  .option("--approximate", "also measure pgvector's HNSW index, whose build takes minutes")
  .parse()
  .opts<{ documents: number; seconds: number; tables: string[]; memoryMib?: number; approximate?: true }>();

await using servers = await startFlotilla(1, {
  groups: 1,
  flags: memoryMib ? ["--memory-mib", `${memoryMib}`] : [],
});
await using postgres = isInstalled("postgres") ? await startPostgres() : undefined;
const extensions = await postgres?.sql.unsafe(
  "select name from pg_available_extensions where name = 'vector'",
);
const hasVectors = extensions?.length === 1;
if (postgres !== undefined && !hasVectors) tell("PostgreSQL lacks the extension pgvector");
const port = servers.ports[0]!;
const rows: Cell[][] = [];
const builds: Cell[][] = [];

for (const table of TABLES.filter(({ name }) => tables.includes(name))) {
  using ours = flotillaStore(servers);
  const peer = table.extra === "vector" && !hasVectors ? undefined : postgres;
  const stores: Store[] = peer === undefined ? [ours] : [ours, postgresStore(peer)];
  addRow(`a write of ${table.what}`, await fill(table, stores));
  await peer?.run(`vacuum analyze ${table.name}`);
  for (const query of table.queries) addRow(query.what, await measure(table, query, stores, true));
  if (approximate && table.extra === "vector") {
    tell("building pgvector's index");
    const create =
      "set maintenance_work_mem = '1GB'; create index on vectors using hnsw (vector vector_cosine_ops)";
    rows.push(["the build of HNSW", undefined, peer && (await timeMs(() => peer.run(create))), undefined]);
    addRow("exact neighbors beside HNSW", await measure(table, table.queries[0]!, stores, false));
  }
  builds.push(await restart(table));
}
report(`${formatNumber(documents)} documents`);
if (builds.length > 0)
  report(
    tableOf(["", "ours, ms", "PostgreSQL, ms", "our rate ÷ PostgreSQL's"], rows),
    tableOf(
      [
        "index of",
        "bytes per document",
        "missing MiB",
        "peak of the node, MiB",
        "build after a restart, s",
        "GET meanwhile: p99, ms",
      ],
      builds,
    ),
  );
if (tables.includes(AGGREGATIONS)) report(await measureAggregations(servers, documents, seconds));

function addRow(what: string, [ours, peer]: readonly number[]): void {
  rows.push([what, ours, peer, peer && peer / ours!]);
}

/** Returns the milliseconds for each document, by store. */
async function fill(table: Table, stores: readonly Store[]): Promise<readonly number[]> {
  tell(`filling ${table.name}`);
  const times = stores.map((): number[] => []);
  for (const store of stores) await store.create(table);
  for (let first = 0; first < documents; first += BATCH) {
    const length = Math.min(BATCH, documents - first);
    const batch = Array.from({ length }, (_, at) => documentOf(first + at, documents, table.extra));
    for (const [at, store] of stores.entries())
      times[at]!.push(await timeMs(store.writer(table, first, batch)));
  }
  return times.map((each) => sum(each) / documents);
}

/** Returns the median milliseconds, by store. The first half of the turns warms up. */
async function measure(
  table: Table,
  query: Query,
  stores: readonly Store[],
  isExact: boolean,
): Promise<readonly number[]> {
  tell(query.what);
  const times = stores.map((): number[] => []);
  const results = new Map<number, string>();
  for (let turn = 0; turn < TURNS; turn++)
    for (const [at, store] of stores.entries()) {
      const endMs = performance.now() + (2000 * seconds) / TURNS;
      for (let round = 0; round === 0 || performance.now() < endMs; round++) {
        const search = store.searcher(table, query, round % ROUNDS);
        let found: Found | undefined;
        const took = await timeMs(async () => {
          found = await search();
        });
        if (turn >= TURNS / 2) times[at]!.push(took);
        const result = String(found![query.compared]);
        if (isExact && (results.get(round) ?? result) !== result)
          throw new Error(`${query.what}: the stores have found ${results.get(round)} and ${result}`);
        results.set(round, result);
      }
    }
  return times.map(median);
}

async function restart({ name, what }: Table): Promise<Cell[]> {
  tell("restarting");
  const infoOf = (): Promise<Record<string, number>> => callRedis(port, ["FT.INFO", name]);
  const { total_index_memory_sz_mb: mib, missing_index_memory_sz_mb: missingMib } = await infoOf();
  const peakMib = peakMibOf(...servers.processes);
  await servers.processes[0]!.kill();
  await servers.processes[0]!.start();
  await eventually("the node serves", () => callRedis(port, ["SET", "key", "1"]));
  using client = redisClient(port);
  const build = timeMs(() =>
    eventually("the index is built", async () => (await infoOf()).indexing === 0, { deadlineMs: 3_600_000 }),
  );
  const latencies = await latenciesUntil(build, () => client.get("key"), 1);
  await client.send("FLUSHALL", []);
  return [
    what,
    (mib! * MIB) / documents,
    missingMib,
    peakMib,
    (await build) / 1000,
    percentile(latencies, 99),
  ];
}
