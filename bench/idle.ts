/**
 * Starts three nodes for each number of shards, and prints lines of JSON: the CPU use and the resident memory
 * of an idle node, and the memory per Raft group compared with the smallest number of shards.
 */

import { workloadCommand } from "./harness/command-line.ts";
import { type Nodes, startFlotilla } from "./harness/nodes.ts";
import { listOf, positive, whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { settleOption, untilBalanced } from "./harness/settling.ts";
import { sum } from "./harness/statistics.ts";
import { corePercentDuring, residentMibOf } from "./harness/usage.ts";
import { createLeaderless } from "./load/leaderless-keyspace.ts";

/** The size of the leaderless keyspace. The first round begins right after its last write. */
const KEYS = 2_000;

const { seconds, rounds, settleSeconds, ...options } = workloadCommand("idle-groups")
  .option("--shards <list>", "numbers of shards, the smallest first", listOf(whole(1)), [8, 256, 1024])
  .option("--seconds <n>", "how long CPU time is measured", positive, 30)
  .option("--rounds <n>", "how often that is measured", whole(1), 1)
  .option("--leaderless", "beside nodes with a leaderless keyspace")
  .addOption(settleOption())
  .parse()
  .opts<Record<"seconds" | "rounds" | "settleSeconds", number> & { shards: number[]; leaderless?: true }>();

let first: { readonly shards: number; readonly residentMib: number } | undefined;
for (const shards of options.shards) {
  await using plain = await startFlotilla(3, { shards });
  await using other = options.leaderless && (await startFlotilla(3, { shards }));
  await Promise.all([untilBalanced(plain, settleSeconds), other && untilBalanced(other, settleSeconds)]);
  if (other) await fillLeaderless(other);
  for (let round = 0; round < rounds; round++) {
    const [raft, leaderless] = await Promise.all([measure(plain), other && measure(other)]);
    first ??= { shards, residentMib: raft.residentMib };
    const kibPerGroup = ((raft.residentMib - first.residentMib) * 1024) / (shards - first.shards);
    const line = { shards, sinceSeconds: round * seconds, ...raft, leaderless };
    reportJson(shards === first.shards ? line : { ...line, kibPerGroup });
  }
}

async function fillLeaderless(nodes: Nodes): Promise<void> {
  using client = await nodes.connect();
  const keyspace = await createLeaderless(client);
  for (let number = 0; number < KEYS; number++) await keyspace.put(`key${number}`, "value");
}

/** The averages of the nodes. */
async function measure({ processes }: Nodes): Promise<{ corePercent: number; residentMib: number }> {
  return {
    corePercent: (await corePercentDuring(processes, Bun.sleep(seconds * 1000))) / processes.length,
    residentMib: sum(processes.map(residentMibOf)) / processes.length,
  };
}
