/**
 * `bun run bench pipelines` compares the CPU time of pipelines of MSET, MGET and DEL on one Raft group and on
 * eight.
 *
 * One node with default flags gets each pipeline on one connection. The CPU time is that of its event loop,
 * and the median of the rounds after a warm-up. Each line of JSON is one command with one number of keys.
 * Needs Linux.
 */
import type { NodeProcess } from "../test/support/node-process.ts";
import { RespClient } from "../test/support/server/resp-client.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { medians } from "./harness/statistics.ts";
import { takeTurns } from "./harness/turns.ts";
import { mainThreadMicrosOf } from "./harness/usage.ts";

const options = workloadCommand("pipelines")
  .option("--keys <n>", "keys in each pipeline", whole(1000), 100_000)
  .parse()
  .opts<{ keys: number }>();
const KEYS = Array.from({ length: options.keys }, (_, i) => `key:${i}`);
/** In this order, MGET and DEL find their keys. */
const COMMANDS = ["MSET", "MGET", "DEL"] as const;
const CASES = [10, 100, 1000].flatMap((keysPerCommand) =>
  COMMANDS.map((command) => ({ command, keysPerCommand })),
);

await using one = await startFlotilla(1, { shards: 8, groups: 1 });
await using eight = await startFlotilla(1, { shards: 8, groups: 8 });
const { samples } = await takeTurns("pipelines", { one, eight }, { rounds: 3, warmUpRounds: 1 }, (nodes) =>
  Array.fromAsync(CASES, ({ command, keysPerCommand }) =>
    cpuMsOf(nodes.processes[0]!, command, keysPerCommand),
  ),
);
for (const [i, each] of CASES.entries()) {
  const [oneGroupMs, eightGroupsMs] = [medians(samples.one!)[i]!, medians(samples.eight!)[i]!];
  reportJson({ ...each, oneGroupMs, eightGroupsMs, ratio: eightGroupsMs / oneGroupMs });
}

async function cpuMsOf(node: NodeProcess, command: string, keysPerCommand: number): Promise<number> {
  const pipeline = Array.from({ length: KEYS.length / keysPerCommand }, (_, i) => {
    const keys = KEYS.slice(i * keysPerCommand, (i + 1) * keysPerCommand);
    return [command, ...(command === "MSET" ? keys.flatMap((key) => [key, "value"]) : keys)];
  });
  using client = await RespClient.connect(node.port);
  const before = mainThreadMicrosOf(node);
  const error = (await client.pipeline(pipeline)).find((reply) => reply.startsWith("-"));
  if (error !== undefined) throw new Error(`${command} of ${keysPerCommand} keys failed: ${error}`);
  return (mainThreadMicrosOf(node) - before) / 1000;
}
