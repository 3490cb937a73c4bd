/** `flotilla bench`: measures a running cluster. */

import { commandPrefix } from "../lib/own-command.ts";
import { BENCH } from "../load/program.ts";
import { runBench } from "./run-bench.ts";

const program = { ...BENCH, name: commandPrefix("bench", process.env) };
process.exit(await runBench(process.argv.slice(2), program, process.env));
