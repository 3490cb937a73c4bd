/**
 * `bun run bench:collections` measures large collections on one node, and prints a table for each part:
 *
 * - cost: commands on a million elements beside the same commands on a thousand.
 * - delay: the longest wait of one client while another reads a million elements.
 * - fields: commands on a million hash fields with deadlines, and the longest wait of a client while they
 *   expire.
 * - queue: the rate and the disk space of a list through which ten million jobs pass.
 * - memory: the peak resident memory of a node that is sized for 512 MiB and serves 2 GiB.
 * - uncached: HSET and ZADD on collections ten times as large as such a node's cache, and its restart after
 *   `kill -9`.
 *
 * Each part starts its own node on a free loopback port. The exit code is 1 if a measurement failed, and 2
 * for invalid arguments. Linux only.
 */
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { createProgress } from "../src/load/progress.ts";
import type { Part } from "./collections/bench-node.ts";
import { measureCosts } from "./collections/cost.ts";
import { measureDelays } from "./collections/delay.ts";
import { measureFields } from "./collections/fields.ts";
import { measureMemory } from "./collections/memory.ts";
import { measureQueue } from "./collections/queue.ts";
import { measureUncached } from "./collections/uncached.ts";
import { checkoutOf } from "./compare/baseline.ts";
import { whole } from "./whole-number.ts";

const PARTS: Readonly<Record<string, Part>> = {
  cost: measureCosts,
  delay: measureDelays,
  fields: measureFields,
  queue: measureQueue,
  memory: measureMemory,
  uncached: measureUncached,
};
const NAMES = Object.keys(PARTS);

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const command = new Command("bench:collections")
    .description("Measure large hashes, lists, sets, sorted sets and streams on one node.")
    .exitOverride()
    .allowExcessArguments(false)
    .option("--parts <list>", `some of ${NAMES.join()}`, partsOf, NAMES)
    .option("--percent <n>", "use this share of the elements, jobs and bytes", whole(1, 1000), 100)
    .option(
      "--baseline <directory>",
      "in the part uncached, take turns with another checkout of Flotilla",
      checkoutOf,
    );
  try {
    command.parse([...args], { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const { parts, percent, baseline } = command.opts<{
    parts: readonly string[];
    percent: number;
    baseline?: string;
  }>();
  for (const name of parts) {
    const progress = createProgress(process.stderr);
    try {
      const report = await PARTS[name]!(percent / 100, (text) => progress.show(`${name}: ${text}`), baseline);
      progress.finish();
      console.log(`${report}\n`);
    } catch (error) {
      progress.finish();
      console.error(`bench:collections: ${name}: ${(error as Error).message}`);
      return 1;
    }
  }
  return 0;
}

function partsOf(text: string): string[] {
  const chosen = text.split(",");
  if (chosen.every((name) => NAMES.includes(name))) return chosen;
  throw new InvalidArgumentError(`Expected some of ${NAMES.join()}.`);
}
