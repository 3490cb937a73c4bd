/**
 * `bun run bench rebuild` fills three nodes, and flips a bit in a table of the leader while Redis clients use
 * all nodes. `flotilla verify` finds the damage, unless a request does first. The workload reports how long
 * that and the rebuild take, and then reads every key from the rebuilt node. The exit code is 1 if a client
 * got an error.
 */

import { randomBytes, randomInt } from "node:crypto";
import { closeSync, openSync, readdirSync, readSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { CLI } from "../test/support/cli.ts";
import { eventually } from "../test/support/eventually.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { type Cell, formatNumber, report, tableOf, tell } from "./harness/output.ts";
import { runProgram } from "./harness/programs.ts";
import { percentile } from "./harness/statistics.ts";
import { latenciesUntil, secondsSince } from "./harness/timing.ts";
import { connectClients, fillRedis, numbered, pipelineOf, sendPipeline } from "./load/redis-load.ts";

const VALUE_BYTES = 1000;
const CLIENTS_PER_NODE = 4;
const READ_PIPELINE = 500;
const POLLING = { intervalMs: 100, deadlineMs: 3_600_000 };

const { mib } = workloadCommand("rebuild")
  .option("--mib <n>", "size of all values", whole(40), 2000)
  .parse()
  .opts<{ mib: number }>();
const keys = Math.ceil((mib * 1024 * 1024) / VALUE_BYTES);
const anyKey = (): string => numbered("key:", randomInt(keys));

await using servers = await startFlotilla(3);
tell("filling");
await fillRedis(servers, keys, (index) => ["SET", numbered("key:", index), randomBytes(VALUE_BYTES)]);
const { port } = await servers.leader();
const leader = servers.processes.find((node) => node.port === port)!;
using admin = await servers.connect({ requestTimeoutMs: 60_000 });
const damageOfLeader = async () => (await admin.status({ scope: "node", address: leader.address })).damage;
const connections = await Promise.all(
  servers.ports.map((to) => connectClients(servers, CLIENTS_PER_NODE, to)),
);
const errors: string[] = [];

const rows = [await underLoad("before", () => Bun.sleep(Math.min(10_000, 25 * mib)))];
flipBit(join(leader.dataDirectory, "engine"));
// The exit code is 1, because a node is damaged.
const verifying = runProgram([process.execPath, CLI, "--addr", leader.address, "verify"]).catch(() => {});
rows.push(
  await underLoad("finding", () => eventually("the leader finds the damage", damageOfLeader, POLLING)),
  await underLoad("rebuilding", () =>
    eventually("the leader is rebuilt", async () => !(await damageOfLeader()), POLLING),
  ),
);
await verifying;
await readAllKeys();
for (const sockets of connections) sockets[Symbol.dispose]();
report(
  [
    tableOf(["phase", "seconds", "requests/s", "p99, ms", "longest, ms"], rows),
    `${formatNumber(keys)} keys, ${formatNumber(mib)} MiB; ${errors.length} errors. ${errors[0] ?? ""}`,
  ].join("\n"),
);
if (errors.length > 0) process.exitCode = 1;

/** Each client reads or writes a random key, and pauses for a millisecond. */
async function underLoad(phase: string, work: () => Promise<unknown>): Promise<Cell[]> {
  tell(phase);
  const startMs = performance.now();
  const end = work();
  const loops = connections.flat().map((socket) => {
    const request = (): Promise<unknown> => {
      const command = randomInt(3) === 0 ? ["SET", anyKey(), randomBytes(VALUE_BYTES)] : ["GET", anyKey()];
      return sendPipeline(socket, pipelineOf([command])).catch((error) => errors.push(String(error)));
    };
    return latenciesUntil(end, request, 1);
  });
  const latencies = (await Promise.all(loops)).flat();
  const seconds = secondsSince(startMs);
  return [phase, seconds, latencies.length / seconds, percentile(latencies, 99), percentile(latencies, 100)];
}

/** A compaction that replaces the table reads it, and so finds the damage too. */
function flipBit(directory: string): void {
  const tables = readdirSync(directory)
    .filter((name) => name.endsWith(".table"))
    .sort();
  const path = join(directory, tables[randomInt(Math.ceil(tables.length / 2))]!);
  const [file, byte, position] = [openSync(path, "r+"), new Uint8Array(1), statSync(path).size >> 1];
  readSync(file, byte, 0, 1, position);
  writeSync(file, Uint8Array.of(byte[0]! ^ 1), 0, 1, position);
  closeSync(file);
}

/** With READONLY, the node answers from its own tables. A missing key is an error. */
async function readAllKeys(): Promise<void> {
  tell("reading");
  const socket = connections[servers.ports.indexOf(port)]![0]!;
  await sendPipeline(socket, pipelineOf([["READONLY"]]));
  for (let first = 0; first < keys; first += READ_PIPELINE) {
    const length = Math.min(READ_PIPELINE, keys - first);
    await sendPipeline(
      socket,
      pipelineOf(Array.from({ length }, (_, at) => ["GET", numbered("key:", first + at)])),
    );
  }
}
