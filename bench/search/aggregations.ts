/** Compares the CPU time of aggregations with that of a sorted search of the same matches, on one node. */
import { seededRandom } from "../../src/lib/prng.ts";
import { type Cell, tableOf, tell } from "../harness/output.ts";
import { redisClient, type Servers } from "../harness/servers.ts";
import { mainThreadMicrosOf, peakMibOf, resetPeakMemory } from "../harness/usage.ts";
import { wordOf } from "./data.ts";

export const AGGREGATIONS = "aggregations";
const BATCH = 1000;
const TURNS = 4;
const SCHEMA =
  "time NUMERIC price NUMERIC stars NUMERIC region TAG SORTABLE name TEXT SORTABLE buyer TAG SORTABLE shop TAG";

const BY_PRICE = "SORTBY price DESC RETURN 1 price";
const TOP = "REDUCE COUNT 0 AS c SORTBY 2 @c DESC MAX 10";
/** Each has a description, the steps of the aggregation, and the options of the search. */
const CASES = [
  ["sorted by a number", "SORTBY 2 @price DESC MAX 10", BY_PRICE],
  ["sorted by time, all fields", "LOAD * SORTBY 2 @time DESC MAX 10", "SORTBY time DESC"],
  ["sorted by one of 5 numbers", "SORTBY 2 @stars DESC MAX 10", "SORTBY stars DESC RETURN 1 stars"],
  ["sorted by a text", "SORTBY 1 @name MAX 10", "SORTBY name RETURN 1 name"],
  ["the first 1,000 by time", "SORTBY 2 @time DESC MAX 1000", "SORTBY time DESC LIMIT 0 1000 RETURN 1 time"],
  ["counted by a tag with 15 values", "GROUPBY 1 @region REDUCE COUNT 0", BY_PRICE],
  ["summed by that tag", "GROUPBY 1 @region REDUCE SUM 1 @price", BY_PRICE],
  ["counted by a tag that is not sortable", "GROUPBY 1 @shop REDUCE COUNT 0", BY_PRICE],
  ["the top ten of a group for each document", `GROUPBY 1 @buyer ${TOP}`, BY_PRICE],
] as const;

/** Returns a table. The two commands take turns, and the first half of the turns warms up. */
export async function measureAggregations(
  servers: Servers,
  documents: number,
  seconds: number,
): Promise<string> {
  using client = redisClient(servers.ports[0]!);
  const node = servers.processes[0]!;
  const send = (name: string, args: string): Promise<unknown> => client.send(name, args.split(" "));
  tell("filling sales");
  await send("FT.CREATE", `sales PREFIX 1 sale: SCHEMA ${SCHEMA}`);
  for (let first = 0; first < documents; first += BATCH) {
    const length = Math.min(BATCH, documents - first);
    await Promise.all(Array.from({ length }, (_, at) => send("HSET", saleOf(first + at))));
  }
  const cpuMsOf = async (name: string, options: string): Promise<number> => {
    const [before, endMs] = [mainThreadMicrosOf(node), performance.now() + (1000 * seconds) / TURNS];
    let count = 0;
    for (; count === 0 || performance.now() < endMs; count++) await send(name, `sales * ${options}`);
    return (mainThreadMicrosOf(node) - before) / count / 1000;
  };
  const rows: Cell[][] = [];
  for (const [what, steps, options] of CASES) {
    tell(what);
    resetPeakMemory(node);
    let [aggregateMs, searchMs] = [0, 0];
    for (let turn = 0; turn < TURNS; turn++) {
      const weight = turn < TURNS / 2 ? 0 : 2 / TURNS;
      aggregateMs += weight * (await cpuMsOf("FT.AGGREGATE", steps));
      searchMs += weight * (await cpuMsOf("FT.SEARCH", options));
    }
    rows.push([what, aggregateMs, searchMs, aggregateMs / searchMs, peakMibOf(node)]);
  }
  return tableOf(["all documents", "aggregation, CPU ms", "search, CPU ms", "ratio", "peak, MiB"], rows);
}

function saleOf(number: number): string {
  const random = seededRandom(number);
  const fields = {
    time: number,
    price: random.below(1e9),
    stars: 1 + random.below(5),
    region: `Region${random.below(15)}`,
    name: `A${wordOf(random.below(50_000))}`,
    buyer: `buyer${number}`,
    shop: `shop${random.below(15)}`,
  };
  return `sale:${number} ${Object.entries(fields).flat().join(" ")}`;
}
