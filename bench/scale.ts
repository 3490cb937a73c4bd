/** `bun run bench scale` measures what nine real nodes serve beside three (`scale/slow-nodes.ts`). */
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, someOf, whole } from "./harness/options.ts";
import { report } from "./harness/output.ts";
import { settleOption } from "./harness/settling.ts";
import { LOAD_NAMES } from "./scale/loads.ts";
import { measureSlowNodes, type SlowNodesOptions } from "./scale/slow-nodes.ts";

await workloadCommand("scale")
  .option("--loads <list>", `some of ${LOAD_NAMES.join()}`, someOf(LOAD_NAMES), LOAD_NAMES)
  .option("--clients <n>", "clients per node, each with one request in flight", whole(1, 1000), 48)
  .option("--flags <flags>", 'further flags of each node, such as "--groups 16"', (text) =>
    text.trim().split(/\s+/),
  )
  .option("--rounds <n>", "turns of each cluster", whole(1), 5)
  .option("--seconds <n>", "duration of a turn", positive, 8)
  .option("--warmup <n>", "seconds at full speed on each cluster, for each of its nodes", positive, 15)
  .addOption(settleOption())
  .addOption(baselineOption())
  .action(async (options: SlowNodesOptions & { readonly baseline?: string }) =>
    report(await measureSlowNodes({ ...options, checkout: await checkoutOf(options.baseline) })),
  )
  .parseAsync();
