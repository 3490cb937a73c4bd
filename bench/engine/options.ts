import { Command, InvalidArgumentError, Option } from "commander";
import { whole } from "../whole-number.ts";
import { BUN_ENGINES, type BunEngine, OPS, type Op } from "./benchmarks.ts";

/** The checked arguments. */
export interface BenchOptions {
  readonly num: number;
  readonly engines: readonly BunEngine[];
  readonly rocksdb: boolean;
  readonly ops: ReadonlySet<Op>;
  readonly rounds: number;
  readonly seed: number;
  /** `undefined` selects a temporary directory. */
  readonly directory: string | undefined;
  /** `undefined` selects each engine's default. */
  readonly memtableBytes: number | undefined;
  /** The directory for CPU profiles of Flotilla's groups. */
  readonly profileDirectory: string | undefined;
  readonly json: boolean;
}

/** Keys store their number in 32 bits. */
const NUM_MAX = 1_000_000_000;

/**
 * Parses the arguments. Throws `CommanderError` after it has printed the problem or the help. The help has
 * exit code 0.
 */
export function parseOptions(args: readonly string[]): BenchOptions {
  const command = createCommand();
  command.parse([...args], { from: "user" });
  const raw = command.opts<RawOptions>();
  return {
    num: raw.num,
    engines: enginesOf(raw.engine),
    rocksdb: raw.rocksdb ?? false,
    ops: new Set(raw.ops),
    rounds: raw.rounds,
    seed: raw.seed,
    directory: raw.dir,
    memtableBytes: raw.memtable,
    profileDirectory: raw.profile,
    json: raw.json ?? false,
  };
}

interface RawOptions {
  readonly num: number;
  readonly engine: BunEngine | "both" | "all";
  readonly ops: readonly Op[];
  readonly rounds: number;
  readonly seed: number;
  readonly dir?: string;
  readonly memtable?: number;
  readonly profile?: string;
  readonly rocksdb?: boolean;
  readonly json?: boolean;
}

function enginesOf(name: RawOptions["engine"]): readonly BunEngine[] {
  if (name === "all") return BUN_ENGINES;
  return name === "both" ? ["flotilla", "classic-level"] : [name];
}

function createCommand(): Command {
  return new Command("bench:engine")
    .description("Run db_bench's benchmarks on the storage engine, LevelDB (classic-level) and LMDB.")
    .exitOverride()
    .allowExcessArguments(false)
    .option("--num <n>", "number of keys, of 16 bytes with values of 100 bytes", whole(1, NUM_MAX), 1_000_000)
    .addOption(
      new Option("--engine <name>", "which engines; both: without lmdb")
        .choices([...BUN_ENGINES, "both", "all"])
        .default("both"),
    )
    .option("--rocksdb", "also run RocksDB's db_bench, which must be on the PATH")
    .addOption(
      new Option("--ops <a,b,...>", "benchmarks to run").argParser(lines).default(OPS, "all of them"),
    )
    .option("--rounds <n>", "number of rounds; the output has their medians", whole(1, 1000), 1)
    .option("--seed <n>", "seed of all randomness", whole(1, 0xffff_ffff), 1)
    .option(
      "--dir <path>",
      "directory for the stores, which are removed at the end (default: a temporary directory)",
    )
    .option(
      "--memtable <bytes>",
      "memtable size of both engines (default: each engine's own)",
      whole(65_536, 2 ** 30),
    )
    .option("--profile <path>", "directory for CPU profiles of Flotilla's processes")
    .option("--json", "print a JSON object per benchmark instead of tables");
}

function lines(text: string): Op[] {
  return text.split(",").map((name) => {
    const op = OPS.find((known) => known === name);
    if (op === undefined)
      throw new InvalidArgumentError(
        `${JSON.stringify(name)} is not a benchmark; choose from ${OPS.join(", ")}.`,
      );
    return op;
  });
}
