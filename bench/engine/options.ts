import { InvalidArgumentError, Option } from "commander";
import { workloadCommand } from "../harness/command-line.ts";
import { whole } from "../harness/options.ts";
import { BUN_ENGINES, type BunEngine, OPS, type Op } from "./benchmarks.ts";

/** Keys store their number in 32 bits. */
const NUM_MAX = 1_000_000_000;

interface Options {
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

export function enginesOf(name: Options["engine"]): readonly BunEngine[] {
  if (name === "all") return BUN_ENGINES;
  return name === "both" ? ["flotilla", "classic-level"] : [name];
}

export function parseOptions(): Options {
  return workloadCommand("engine")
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
    .option("--json", "print a JSON object per benchmark instead of tables")
    .parse()
    .opts<Options>();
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
