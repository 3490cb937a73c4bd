/** The microbenchmarks. The optional argument is a regular expression that selects some by name. */
import { run } from "mitata";
import * as codec from "./codec.bench.ts";
import { superviseRun } from "./harness/command-line.ts";
import { pattern } from "./harness/options.ts";
import * as raft from "./raft.bench.ts";
import * as storage from "./storage.bench.ts";

superviseRun("bench", true);
const [text = ""] = process.argv.slice(2);
const filter = pattern(text);
for (const part of [storage, codec, raft]) await part.register();
const { benchmarks } = await run({ colors: process.stdout.isTTY === true, filter });
if (benchmarks.length === 0) {
  console.error(
    `bench: "${text}" is not a workload, and matches no microbenchmark; see bun run bench --help`,
  );
  process.exitCode = 2;
}
