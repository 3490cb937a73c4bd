/** `bun run bench`: runs a workload of `workloads.ts`, or the microbenchmarks. */

import { tableOf } from "./harness/output.ts";
import { WORKLOADS } from "./workloads.ts";

const name = process.argv[2];
const workload = WORKLOADS.find((each) => each.name === name);
if (workload !== undefined) {
  // Each workload is a program that parses its own arguments.
  process.argv.splice(2, 1);
  await import(`./${workload.file ?? `${name}.ts`}`);
} else if (name === "--help" || name === "-h") {
  console.log(`Usage: bun run bench <workload> [options]   run a workload; its --help lists the options
       bun run bench [regex]                run the microbenchmarks whose names match
`);
  console.log(
    tableOf(
      ["workload", "what it measures"],
      WORKLOADS.map((each) => [each.name, each.summary]),
    ),
  );
} else {
  await import("./micro.ts");
}
// Benchmarks leave files and threads open, so the process must be ended.
process.exit();
