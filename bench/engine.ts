/**
 * `bun run bench engine` runs the benchmarks of db_bench, the tool of LevelDB and RocksDB, on Flotilla's
 * storage engine, on `classic-level`, which is LevelDB for Bun and Node, and on LMDB. With `--rocksdb` it
 * also runs RocksDB's own program.
 *
 * Keys have 16 bytes. Values have 100 bytes and would compress to half, but no engine compresses them. All
 * engines get a block cache of 512 MiB and 10 bloom bits per key, and otherwise keep their defaults; LevelDB
 * and LMDB map their files into memory. They get the same keys in the same order, and each uses its fastest
 * calls for a benchmark (`engine/flotilla.ts`, `engine/classic-level.ts`, `engine/lmdb.ts`).
 *
 * Benchmarks that share a store form a group (`engine/benchmarks.ts`). Each group of each engine runs in its
 * own process, and the engines take turns to go first. After a benchmark that writes, the clock stops until
 * the engine is idle. So no benchmark pays for the compactions of another, and reads find the tree in its
 * final shape. Benchmarks that read are warmed up (`engine/run-benchmark.ts`), and their results are compared
 * with the content of the store.
 *
 * The exit code is 1 if an engine failed or gave a wrong answer, and 2 for invalid arguments.
 */
import { mkdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { type BunEngine, type Figure, groupsFor, LOAD_GROUP, OPS } from "./engine/benchmarks.ts";
import type { GroupTask } from "./engine/group-main.ts";
import { enginesOf, parseOptions } from "./engine/options.ts";
import { medianFigure, textReport } from "./engine/report.ts";
import { runRocksdb } from "./engine/rocksdb.ts";
import { temporaryDirectory } from "./harness/cleanup.ts";
import { report, tell } from "./harness/output.ts";
import { flagsOf, isInstalled, runProgram } from "./harness/programs.ts";
import { orderOfTurns } from "./harness/turns.ts";

const BLOCK_CACHE_BYTES = 512 * 1024 * 1024;

const { num, seed, rounds, json, rocksdb, dir, memtable, profile, ...options } = parseOptions();
const engines = enginesOf(options.engine);
const ops = new Set(options.ops);
if (rocksdb && !isInstalled("db_bench"))
  throw new InvalidArgumentError("--rocksdb needs db_bench on the PATH (Debian: rocksdb-tools)");
if (dir !== undefined) mkdirSync(dir, { recursive: true });

const figures: Figure[] = [];
for (let round = 0; round < rounds; round++) await oneRound(round);
figures.sort((a, b) => OPS.indexOf(a.op) - OPS.indexOf(b.op));
const byOp = [...Map.groupBy(figures, ({ op }) => op)];
const lines = new Map(byOp.map(([op, all]) => [op, Map.groupBy(all, ({ engine }) => engine)]));
if (!json) report(textReport(lines));
else if (rounds > 1)
  for (const all of lines.values().flatMap((line) => line.values()))
    report(JSON.stringify({ ...medianFigure(all), rounds }));

/** With JSON output and one round, each figure is printed at once. */
function add(results: readonly Figure[]): void {
  for (const figure of results) {
    figures.push(figure);
    if (json && rounds === 1) report(JSON.stringify(figure));
    else tell(`${figure.op}, ${figure.engine}: ${figure.us_op} us/op`);
  }
}

async function oneRound(round: number): Promise<void> {
  using root = temporaryDirectory(dir);
  const rocksdbTask = { directory: root.path, num, seed, blockCacheBytes: BLOCK_CACHE_BYTES, ops };
  // RocksDB's benchmarks run in one go: before the others in every second round, so that a slower time of day
  // affects all engines.
  if (rocksdb && round % 2 === 1) add(await runRocksdb(rocksdbTask));
  for (const [index, group] of groupsFor(ops).entries()) {
    for (const engine of orderOfTurns(engines, index + round)) {
      const loaded = group.store === "loaded" || group.name === LOAD_GROUP;
      const directory = join(root.path, engine, loaded ? LOAD_GROUP : group.name);
      mkdirSync(directory, { recursive: true });
      add(await runGroup(round, engine, group.name, directory));
      if (!loaded) rmSync(directory, { recursive: true });
    }
  }
  if (rocksdb && round % 2 === 0) add(await runRocksdb(rocksdbTask));
}

async function runGroup(
  round: number,
  engine: BunEngine,
  group: string,
  directory: string,
): Promise<Figure[]> {
  const sizes = { memtableBytes: memtable, blockCacheBytes: BLOCK_CACHE_BYTES };
  const task: GroupTask = { engine, group, directory, num, seed, ops: options.ops, ...sizes };
  const bun = [process.execPath];
  if (profile !== undefined && engine === "flotilla")
    bun.push(
      "--cpu-prof",
      "--cpu-prof-md",
      ...flagsOf({ dir: resolve(profile), name: `${group}-${round}` }, "--cpu-prof-"),
    );
  const output = await runProgram([
    ...bun,
    join(import.meta.dir, "engine/group-main.ts"),
    JSON.stringify(task),
  ]);
  return Bun.JSONL.parse(output) as Figure[];
}
