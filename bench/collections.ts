/**
 * `bun run bench collections` measures large collections on one node, and prints a table for each part:
 *
 * - cost: commands on a million elements beside the same commands on a thousand.
 * - delay: the longest wait of one client while another reads a million elements.
 * - fields: commands on a million hash fields with deadlines, and the longest wait of a client while they
 *   expire.
 * - queue: the rate and the disk space of a list through which ten million jobs pass.
 * - memory: the peak resident memory of a node that is sized for 512 MiB and serves 2 GiB.
 * - uncached: HSET and ZADD on collections ten times as large as such a node's cache, and its restart after
 *   `kill -9`.
 */
import type { Part } from "./collections/bench-node.ts";
import { measureCosts } from "./collections/cost.ts";
import { measureDelays } from "./collections/delay.ts";
import { measureFields } from "./collections/fields.ts";
import { measureMemory } from "./collections/memory.ts";
import { measureQueue } from "./collections/queue.ts";
import { measureUncached } from "./collections/uncached.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { someOf, whole } from "./harness/options.ts";
import { report } from "./harness/output.ts";

const PARTS: Readonly<Record<string, Part>> = {
  cost: measureCosts,
  delay: measureDelays,
  fields: measureFields,
  queue: measureQueue,
  memory: measureMemory,
  uncached: measureUncached,
};
const NAMES = Object.keys(PARTS);

const { parts, percent, baseline } = workloadCommand("collections")
  .option("--parts <list>", `some of ${NAMES.join()}`, someOf(NAMES), NAMES)
  .option("--percent <n>", "use this share of the elements, jobs and bytes", whole(1, 1000), 100)
  .addOption(baselineOption("in the part uncached, also measure"))
  .parse()
  .opts<{ parts: readonly string[]; percent: number; baseline?: string }>();
const checkout = await checkoutOf(baseline);
for (const name of parts) report(await PARTS[name]!(percent / 100, checkout), "");
