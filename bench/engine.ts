/**
 * `bun run bench:engine` runs the benchmarks of db_bench, the tool of LevelDB and RocksDB, on Flotilla's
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
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { CommanderError } from "commander";
import {
  type BunEngine,
  type EngineName,
  type Figure,
  type Group,
  groupsFor,
  LOAD_GROUP,
  OPS,
  type Op,
} from "./engine/benchmarks.ts";
import type { GroupTask } from "./engine/group-main.ts";
import { type BenchOptions, parseOptions } from "./engine/options.ts";
import { medianFigure, textReport } from "./engine/report.ts";
import { rocksdbIsThere, runRocksdb } from "./engine/rocksdb.ts";

const BLOCK_CACHE_BYTES = 512 * 1024 * 1024;

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  let options: BenchOptions;
  try {
    options = parseOptions(args);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  if (options.rocksdb && !rocksdbIsThere()) {
    console.error("bench:engine: --rocksdb needs db_bench on the PATH (Debian: rocksdb-tools)");
    return 2;
  }
  if (options.directory !== undefined) mkdirSync(options.directory, { recursive: true });
  const root = mkdtempSync(join(options.directory ?? tmpdir(), "flotilla-bench-engine-"));
  const run = new Run(options);
  try {
    for (let round = 0; round < options.rounds; round++) await oneRound(options, round, root, run);
  } catch (error) {
    console.error(`bench:engine: ${(error as Error).message}`);
    return 1;
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
  run.finish();
  return 0;
}

/** The figures so far. With JSON output and one round, each figure is printed at once. */
class Run {
  readonly #options: BenchOptions;
  readonly #figures = new Map<Op, Map<EngineName, Figure[]>>();

  constructor(options: BenchOptions) {
    this.#options = options;
  }

  add(figure: Figure): void {
    const { json, rounds } = this.#options;
    const line = this.#figures.get(figure.op) ?? new Map<EngineName, Figure[]>();
    this.#figures.set(figure.op, line);
    line.set(figure.engine, [...(line.get(figure.engine) ?? []), figure]);
    if (json && rounds === 1) console.log(JSON.stringify(figure));
    else console.error(`${figure.op.padEnd(16)} ${figure.engine.padEnd(13)} ${figure.us_op} us/op`);
  }

  finish(): void {
    const { json, rounds } = this.#options;
    const ordered = new Map(
      OPS.flatMap((op) => (this.#figures.has(op) ? [[op, this.#figures.get(op)!]] : [])),
    );
    if (!json) {
      console.log(textReport(ordered));
    } else if (rounds > 1) {
      for (const line of ordered.values()) {
        for (const figures of line.values())
          console.log(JSON.stringify({ ...medianFigure(figures), rounds }));
      }
    }
  }
}

async function oneRound(options: BenchOptions, round: number, root: string, run: Run): Promise<void> {
  const { engines, ops } = options;
  // RocksDB's benchmarks run in one go: before the others in every second round, so that a slower time of day
  // affects all engines.
  if (options.rocksdb && round % 2 === 1) await rocksdbRound(options, root, run);
  for (const [index, group] of groupsFor(ops).entries()) {
    for (const engine of (index + round) % 2 === 0 ? engines : engines.toReversed()) {
      const loaded = group.store === "loaded" || group.name === LOAD_GROUP;
      const directory = join(root, engine, loaded ? LOAD_GROUP : group.name);
      await runGroup(options, round, engine, group, directory, run);
      if (!loaded) rmSync(directory, { recursive: true, force: true });
    }
  }
  for (const engine of engines) rmSync(join(root, engine), { recursive: true, force: true });
  if (options.rocksdb && round % 2 === 0) await rocksdbRound(options, root, run);
}

async function rocksdbRound({ num, seed, ops }: BenchOptions, root: string, run: Run): Promise<void> {
  const directory = join(root, "rocksdb");
  const figures = await runRocksdb({ directory, num, seed, blockCacheBytes: BLOCK_CACHE_BYTES, ops });
  for (const figure of figures) run.add(figure);
}

async function runGroup(
  { num, seed, ops, memtableBytes, profileDirectory }: BenchOptions,
  round: number,
  engine: BunEngine,
  group: Group,
  directory: string,
  run: Run,
): Promise<void> {
  const task: GroupTask = {
    engine,
    group: group.name,
    directory,
    num,
    seed,
    memtableBytes,
    ops: [...ops],
    blockCacheBytes: BLOCK_CACHE_BYTES,
  };
  const profile =
    profileDirectory === undefined || engine !== "flotilla"
      ? []
      : [
          "--cpu-prof",
          "--cpu-prof-md",
          "--cpu-prof-dir",
          resolve(profileDirectory),
          "--cpu-prof-name",
          `${group.name}-${round}`,
        ];
  mkdirSync(directory, { recursive: true });
  const child = Bun.spawn(
    [process.execPath, ...profile, join(import.meta.dir, "engine/group-main.ts"), JSON.stringify(task)],
    { stdin: "ignore", stdout: "pipe", stderr: "inherit" },
  );
  let rest = "";
  const decoder = new TextDecoder();
  for await (const chunk of child.stdout) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) run.add(JSON.parse(line) as Figure);
  }
  const code = await child.exited;
  if (code !== 0) throw new Error(`${engine} failed in the group ${group.name}: exit code ${code}`);
}
