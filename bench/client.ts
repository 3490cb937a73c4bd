/**
 * `bun run bench client` compares the processor time of the client library with that of ioredis: microseconds
 * a request on Node, 64 requests at a time, values of 100 bytes, medians of rounds in which the clients take
 * turns. One Flotilla node serves both.
 */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../test/house/source-files.ts";
import { Project } from "../test/package/runtimes.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { requirePrograms } from "./harness/programs.ts";
import { median } from "./harness/statistics.ts";

const { requests, rounds, runtime } = workloadCommand("client")
  .option("--requests <n>", "requests of each client in a round", whole(1), 20_000)
  .option("--rounds <n>", "number of rounds", whole(1), 5)
  .option("--runtime <name>", "node or bun", "node")
  .parse()
  .opts<{ requests: number; rounds: number; runtime: string }>();

const PROGRAM_MS_MAX = 600_000;
requirePrograms(runtime);
await using node = await startFlotilla(1);
using project = new Project();
symlinkSync(join(ROOT, "node_modules/ioredis"), join(project.directory, "node_modules/ioredis"));
project.addFile("rounds.mjs", join(import.meta.dir, "client/rounds.ts"));

const { code, output } = await project.run(runtime, "rounds.mjs", {
  args: [node.addresses[0], requests, rounds].map(String),
  msMax: PROGRAM_MS_MAX,
});
if (code !== 0) throw new Error(output);
const results: Readonly<Record<string, number[]>> = JSON.parse(output);
const clients = Object.keys(results).flatMap((name) => /^put (.*)/.exec(name)?.[1] ?? []);
const rows = clients.map((name) => [name, median(results[`put ${name}`]!), median(results[`get ${name}`]!)]);
report(`microseconds of CPU time per request on ${runtime}`, "", tableOf(["client", "put", "get"], rows));
