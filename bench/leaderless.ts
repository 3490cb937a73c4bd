/**
 * `bun run bench:leaderless` measures leaderless keyspaces on real nodes on this machine:
 *
 * - requests: puts and gets, beside those of a keyspace of the mode `raft` on the same nodes.
 *
 * - deaths: the longest time without an acknowledged write when a node is killed.
 *
 * - repair: what the replicas send each other to repair 0.1 % of the data.
 *
 * - versions: how many bytes each value has beside it.
 *
 * `bun run bench:idle --leaderless` measures idle ones. The exit code is 2 for invalid arguments. Linux only.
 */
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { createProgress } from "../src/load/progress.ts";
import { resultOf, textTable } from "./compare/report.ts";
import { measureDeaths } from "./leaderless/deaths.ts";
import { measureRepair } from "./leaderless/repairs.ts";
import { compareRequests } from "./leaderless/requests.ts";
import { versionBytes } from "./leaderless/versions.ts";
import { whole } from "./whole-number.ts";

const PARTS = ["versions", "requests", "deaths", "repair"] as const;
type Part = (typeof PARTS)[number];
const DIFFERING_SHARE = 0.001;

interface Options {
  readonly parts: readonly Part[];
  readonly rounds: number;
  readonly seconds: number;
  readonly kills: number;
  readonly mib: number;
}

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const command = new Command("bench:leaderless")
    .description("Measure leaderless keyspaces.")
    .exitOverride()
    .allowExcessArguments(false)
    .option("--parts <list>", `some of ${PARTS.join(",")}`, partsOf, PARTS)
    .option("--rounds <n>", "requests: how often each measurement is repeated", whole(1, 100_000), 5)
    .option("--seconds <n>", "requests: how long each measurement takes", whole(1, 100_000), 2)
    .option("--kills <n>", "deaths: how many nodes are killed for each mode", whole(1, 100_000), 10)
    .option("--mib <n>", "repair: amount of data", whole(1, 100_000), 1024);
  try {
    command.parse([...args], { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const { kills, mib, parts, rounds, seconds } = command.opts<Options>();
  const progress = createProgress(process.stderr);
  for (const part of parts) {
    progress.show(part);
    if (part === "requests") {
      const comparisons = await compareRequests(rounds, seconds, (text) => progress.show(text));
      progress.finish();
      console.log(textTable(comparisons.map(resultOf)));
      continue;
    }
    const figures =
      part === "deaths"
        ? await measureDeaths(kills)
        : [part === "repair" ? await measureRepair(mib, DIFFERING_SHARE) : versionBytes()];
    progress.finish();
    for (const figure of figures) console.log(JSON.stringify({ part, ...figure }));
  }
  return 0;
}

function partsOf(text: string): readonly Part[] {
  const chosen = text.split(",");
  for (const name of chosen)
    if (!(PARTS as readonly string[]).includes(name))
      throw new InvalidArgumentError(`Expected some of ${PARTS.join()}.`);
  return chosen as Part[];
}
