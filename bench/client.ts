/**
 * `bun run bench:client` compares the processor time of the client library with that of ioredis: microseconds
 * a request on Node, 64 requests at a time, values of 100 bytes, medians of rounds in which the clients take
 * turns. One Flotilla node serves both.
 */
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { plainTable } from "../src/cli/table.ts";
import { Project } from "../test/package/runtimes.ts";
import { freePorts } from "../test/support/free-port.ts";
import { NodeProcess } from "../test/support/node-process.ts";
import { median } from "./engine/report.ts";

const { requests, rounds, runtime } = new Command("bench:client")
  .option("--requests <n>", "requests of each client in a round", "20000")
  .option("--rounds <n>", "number of rounds", "5")
  .option("--runtime <name>", "node or bun", "node")
  .parse()
  .opts<{ requests: string; rounds: string; runtime: string }>();

const PROGRAM_MS_MAX = 600_000;
const directory = mkdtempSync(join(tmpdir(), "flotilla-bench-"));
const node = new NodeProcess("n1", freePorts(1)[0]!, ["--data", directory, "--host", "127.0.0.1"]);
using project = new Project();
symlinkSync(
  join(import.meta.dir, "../node_modules/ioredis"),
  join(project.directory, "node_modules/ioredis"),
);
project.addFile("rounds.mjs", join(import.meta.dir, "client/rounds.ts"));
try {
  await node.start();
  const { code, output } = await project.run(runtime, "rounds.mjs", {
    args: [node.address, requests, rounds],
    msMax: PROGRAM_MS_MAX,
  });
  if (code !== 0) throw new Error(output);
  const table = plainTable(["client", "put", "get"], {}, { right: [1, 2] });
  const results: Readonly<Record<string, number[]>> = JSON.parse(output);
  const medianOf = (name: string): string => median(results[name]!).toFixed(2);
  for (const name of Object.keys(results).filter((key) => key.startsWith("put "))) {
    const client = name.slice("put ".length);
    table.push([client, medianOf(name), medianOf(`get ${client}`)]);
  }
  console.log(`microseconds of processor time per request on ${runtime}\n\n${table}`);
} finally {
  await node.kill("SIGKILL");
  rmSync(directory, { recursive: true });
}
