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
