/**
 * `bun bench/pipelines.ts` compares the CPU time of pipelines of MSET, MGET and DEL on one Raft group and on
 * eight.
 *
 * One node with default flags gets each pipeline on one connection. The CPU time is that of its event loop,
 * and the median of the rounds after a warm-up. Each line of JSON is one command with one number of keys.
 * Needs Linux.
 */
import { withCluster } from "../test/support/cluster.ts";
import type { NodeProcess } from "../test/support/node-process.ts";
import { RespClient } from "../test/support/server/resp-client.ts";
import { loopCpuMs } from "../test/support/watched-command.ts";
import { median } from "./engine/report.ts";

const KEYS = Array.from({ length: 100_000 }, (_, i) => `key:${i}`);
/** In this order, MGET and DEL find their keys. */
const COMMANDS = ["MSET", "MGET", "DEL"] as const;
const CASES = [10, 100, 1000].flatMap((keysPerCommand) =>
  COMMANDS.map((command) => ({ command, keysPerCommand })),
);
const ROUNDS = 3;

const [one, eight] = [await measure(1), await measure(8)];
for (const [i, each] of CASES.entries()) {
  const [oneGroupMs, eightGroupsMs] = [Math.round(one[i]!), Math.round(eight[i]!)];
  const ratio = Number((eightGroupsMs / oneGroupMs).toFixed(1));
  console.log(JSON.stringify({ ...each, oneGroupMs, eightGroupsMs, ratio }));
}

/** The CPU time of each of `CASES`. */
async function measure(groups: number): Promise<number[]> {
  const samplesMs = CASES.map((): number[] => []);
  await withCluster({ nodes: 1, shards: 8, groups }, async ({ nodes }) => {
    for (let round = 0; round <= ROUNDS; round++)
      for (const [i, { command, keysPerCommand }] of CASES.entries())
        samplesMs[i]!.push(await cpuMsOf(nodes[0]!, command, keysPerCommand));
  });
  return samplesMs.map((samples) => median(samples.slice(1)));
}

async function cpuMsOf(node: NodeProcess, command: string, keysPerCommand: number): Promise<number> {
  const pipeline = Array.from({ length: KEYS.length / keysPerCommand }, (_, i) => {
    const keys = KEYS.slice(i * keysPerCommand, (i + 1) * keysPerCommand);
    return [command, ...(command === "MSET" ? keys.flatMap((key) => [key, "value"]) : keys)];
  });
  using client = await RespClient.connect(node.port);
  const beforeMs = loopCpuMs(node);
  const error = (await client.pipeline(pipeline)).find((reply) => reply.startsWith("-"));
  if (error !== undefined) throw new Error(`${command} of ${keysPerCommand} keys failed: ${error}`);
  return loopCpuMs(node) - beforeMs;
}
