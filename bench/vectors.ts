/**
 * `bun run bench vectors` loads synthetic vectors into a vector set and into search indexes, and asks for the
 * ten nearest neighbors. Each row has a server of its own. Recall is the share of the true neighbors, by the
 * vectors as they were sent, so it includes the error of a vector set's quantization. The CPU time of a load
 * is that of all threads, and that of a query is the main thread's.
 */
import { eventually } from "../test/support/eventually.ts";
import { embeddings, productOf } from "../test/support/search/embeddings.ts";
import { peerNamed } from "../test/support/server/redis-peers.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { type Cell, report, tableOf, tell } from "./harness/output.ts";
import { startRedis } from "./harness/peers.ts";
import { callRedis, redisClient, type Servers } from "./harness/servers.ts";
import { timeMs } from "./harness/timing.ts";
import { cpuMicrosOf, mainThreadMicrosOf } from "./harness/usage.ts";

const { vectors, dimensions, queries, rows, checkout } = workloadCommand("vectors")
  .option("--vectors <n>", "vectors; Redis needs about ten minutes for 300,000", whole(1000), 30_000)
  .option("--dimensions <n>", "dimensions", whole(1), 768)
  .option("--queries <n>", "different queries", whole(1), 50)
  .option("--rows <names>", "the rows to measure", "Redis,VSIM,HNSW,FLAT")
  .option("--checkout <directory>", "another source tree for the nodes")
  .parse()
  .opts<{ vectors: number; dimensions: number; queries: number; rows: string; checkout?: string }>();

const [COUNT, BATCH, ROUNDS] = [10, 100, 4];
/** The filter passes one vector in this many. */
const KINDS = 100;

type Words = readonly [string, ...unknown[]];
interface Case {
  readonly create?: string;
  add(number: number, vector: Uint8Array): Words;
  search(vector: Uint8Array, isFiltered: boolean): Words;
}

const SET: Case = {
  add: (number, vector) => [
    "VADD",
    "v",
    "FP32",
    vector,
    `${number}`,
    "SETATTR",
    `{"kind":${number % KINDS}}`,
  ],
  search: (vector, isFiltered) => [
    "VSIM",
    "v",
    "FP32",
    vector,
    "NOTHREAD",
    ...(isFiltered ? ["FILTER", ".kind == 0"] : []),
  ],
};
const indexOf = (algorithm: string): Case => ({
  create: `v SCHEMA kind TAG vector VECTOR ${algorithm} 6 TYPE FLOAT32 DIM ${dimensions} DISTANCE_METRIC COSINE`,
  add: (number, vector) => ["HSET", `${number}`, "kind", `${number % KINDS}`, "vector", vector],
  search: (vector, isFiltered) => [
    "FT.SEARCH",
    "v",
    `${isFiltered ? "@kind:{0}" : "*"}=>[KNN ${COUNT} @vector $q]`,
    ...["NOCONTENT", "DIALECT", "2", "PARAMS", "2", "q", vector],
  ],
});
const CASES: Readonly<Record<string, Case>> = {
  Redis: SET,
  VSIM: SET,
  HNSW: indexOf("HNSW"),
  FLAT: indexOf("FLAT"),
};

/** Returns the queries, and the source of the vectors that follow them. */
function data(): [Float32Array[], () => Float32Array] {
  const next = embeddings(1, dimensions);
  return [Array.from({ length: queries }, next), next];
}

/** By query: the true neighbors without the filter, and with it. */
function trueNeighbors(): number[][][] {
  const [asked, next] = data();
  const best = asked.map((): [number, number][][] => [[], []]);
  for (let number = 0; number < vectors; number++) {
    const vector = next();
    for (const [at, query] of asked.entries()) {
      const product = productOf(query, vector);
      for (const list of best[at]!.slice(0, number % KINDS === 0 ? 2 : 1)) {
        if (product < (list[COUNT - 1]?.[1] ?? -1)) continue;
        list.push([number, product]);
        list.sort((a, b) => b[1] - a[1]).splice(COUNT);
      }
    }
  }
  return best.map((lists) => lists.map((list) => list.map(([number]) => number)));
}

async function measure(servers: Servers, { create, add, search }: Case, restarts: boolean): Promise<Cell[]> {
  const [server, port] = [servers.processes[0]!, servers.ports[0]!];
  const [asked, next] = data();
  let client = redisClient(port);
  const send = ([name, ...args]: Words) => client.send(name, args as string[]);
  const ask = async (query: Float32Array, isFiltered: boolean): Promise<number[]> => {
    const reply = await send(search(new Uint8Array(query.buffer), isFiltered));
    return (reply.results?.map(({ id }: { id: string }) => id) ?? reply).map(Number);
  };
  if (create !== undefined) await send(["FT.CREATE", ...create.split(" ")]);
  const startMicros = cpuMicrosOf(server);
  for (let first = 0; first < vectors; first += BATCH) {
    const length = Math.min(BATCH, vectors - first);
    await Promise.all(
      Array.from({ length }, (_, at) => send(add(first + at, new Uint8Array(next().buffer)))),
    );
  }
  // The first query of a vector set builds its codes.
  await ask(asked[0]!, false);
  const cells: Cell[] = [(cpuMicrosOf(server) - startMicros) / vectors];
  for (const isFiltered of [false, true]) {
    let found = 0;
    for (const [at, query] of asked.entries())
      found += new Set(await ask(query, isFiltered)).intersection(
        new Set(truth[at]![Number(isFiltered)]),
      ).size;
    const beforeMicros = mainThreadMicrosOf(server);
    const ms = await timeMs(async () => {
      for (let round = 0; round < ROUNDS; round++) for (const query of asked) await ask(query, isFiltered);
    });
    const count = ROUNDS * queries;
    cells.push(
      (mainThreadMicrosOf(server) - beforeMicros) / 1000 / count,
      ms / count,
      (100 * found) / COUNT / queries,
    );
  }
  client.close();
  if (!restarts) return [...cells, undefined];
  await server.kill();
  await server.start();
  await eventually("the node serves keys", () => callRedis(port, ["EXISTS", "v"]).then(() => true));
  client = redisClient(port);
  cells.push((await timeMs(() => ask(asked[0]!, false))) / 1000);
  client.close();
  return cells;
}

tell("finding the true neighbors");
const truth = trueNeighbors();
const table: Cell[][] = [];
for (const name of rows.split(",")) {
  const program = name === "Redis" ? peerNamed("Redis 8.8")?.path : undefined;
  if (name === "Redis" && program === undefined) continue;
  tell(name);
  await using servers = await (program === undefined
    ? startFlotilla(1, { checkout })
    : startRedis({ program }));
  table.push([name, ...(await measure(servers, CASES[name]!, program === undefined))]);
}
const columns = ["CPU, ms", "ms", "recall, %"];
report(
  `${vectors} synthetic vectors of ${dimensions} dimensions`,
  tableOf(
    [
      "",
      "CPU to load one, µs",
      ...columns,
      ...columns.map((name) => `1%: ${name}`),
      "first query after a restart, s",
    ],
    table,
  ),
);
