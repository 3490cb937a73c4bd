/**
 * `bun run bench indexes` shows what grows with the number of search indexes. Three nodes have no index, one
 * index, and an index for each of many tenants. They take turns at the same commands, and the table has the
 * median CPU time of each node's main thread.
 */
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { type Cell, report, tableOf, tell } from "./harness/output.ts";
import { redisClient } from "./harness/servers.ts";
import { median } from "./harness/statistics.ts";
import { mainThreadMicrosOf } from "./harness/usage.ts";

const { indexes, groups, turns } = workloadCommand("indexes")
  .option("--indexes <n>", "indexes of the third node", whole(2), 1000)
  .option("--groups <n>", "Raft groups", whole(1), 1)
  .option("--turns <n>", "measurements of each command, after as many to warm up", whole(1), 15)
  .parse()
  .opts<{ indexes: number; groups: number; turns: number }>();

interface Case {
  readonly what: string;
  readonly needsIndex: boolean;
  readonly batches: number;
  /** Commands that are pipelined. */
  readonly batch: (number: number) => readonly string[];
}

const pipelined = (line: (number: number) => string) => (batch: number) =>
  Array.from({ length: 100 }, (_, at) => line(100 * batch + at));
const create = (tenant: number): string => `FT.CREATE t${tenant} PREFIX 1 t${tenant}: SCHEMA n NUMERIC`;

const CASES: readonly Case[] = [
  // These keys sort between the prefixes, so no shortcut at their first byte applies.
  {
    what: "SET outside the indexes",
    needsIndex: false,
    batches: 50,
    batch: pipelined((n) => `SET t${n}x 1`),
  },
  {
    what: "HSET inside an index",
    needsIndex: true,
    batches: 20,
    batch: pipelined((n) => `HSET t0:${n % 1000} n ${Math.random()}`),
  },
  { what: "FT.SEARCH", needsIndex: true, batches: 200, batch: () => ["FT.SEARCH t0 @n>2"] },
  {
    what: "FT.DROPINDEX or FT.CREATE",
    needsIndex: true,
    batches: 4,
    batch: (n) => [n % 2 === 0 ? "FT.DROPINDEX t0" : create(0)],
  },
];

await using cleanup = new AsyncDisposableStack();
const nodes = [];
for (const count of [0, 1, indexes]) {
  const { ports, processes } = cleanup.use(await startFlotilla(1, { groups }));
  const client = cleanup.use(redisClient(ports[0]!));
  const send = (line: string): Promise<unknown> => {
    const [name, ...args] = line.split(" ");
    return client.send(name!, args);
  };
  tell(`creating ${count} indexes`);
  for (let tenant = 0; tenant < count; tenant++) await send(create(tenant));
  nodes.push({ count, send, cpuMicros: () => mainThreadMicrosOf(processes[0]!) });
}

const rows: Cell[][] = [];
for (const { what, needsIndex, batches, batch } of CASES) {
  tell(what);
  const samples = nodes.map((): number[] => []);
  for (let turn = -turns; turn < turns; turn++)
    for (const [at, { count, send, cpuMicros }] of nodes.entries()) {
      if (needsIndex && count === 0) continue;
      const before = cpuMicros();
      for (let number = 0; number < batches; number++) await Promise.all(batch(number).map(send));
      if (turn >= 0) samples[at]!.push((cpuMicros() - before) / batches / batch(0).length);
    }
  addRow(
    what,
    samples.map((each) => (each.length === 0 ? undefined : median(each))),
  );
}
const busyMicros = nodes.map(({ cpuMicros }) => cpuMicros());
await Bun.sleep(1000 * turns);
addRow(
  "an idle second",
  nodes.map(({ cpuMicros }, at) => (cpuMicros() - busyMicros[at]!) / turns),
);
report("CPU time in µs", tableOf(["", "no index", "one", `${indexes}`, "many ÷ fewest"], rows));

function addRow(what: string, [none, one, many]: readonly (number | undefined)[]): void {
  rows.push([what, none, one, many, many! / (none ?? one!)]);
}
