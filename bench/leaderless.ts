/**
 * `bun run bench leaderless` measures leaderless keyspaces on real nodes on this machine:
 *
 * - requests: puts and gets, beside those of a keyspace of the mode `raft` on the same nodes.
 * - deaths: the longest time without an acknowledged write when a node is killed.
 * - repair: what the replicas send each other to repair 0.1 % of the data.
 * - versions: how many bytes each value has beside it.
 *
 * `bun run bench idle-groups --leaderless` measures idle ones.
 */
import { workloadCommand } from "./harness/command-line.ts";
import { comparisonTable } from "./harness/comparison.ts";
import { positive, someOf, whole } from "./harness/options.ts";
import { report, reportJson, tell } from "./harness/output.ts";
import { measureDeaths } from "./leaderless/deaths.ts";
import { measureRepair } from "./leaderless/repairs.ts";
import { compareRequests } from "./leaderless/requests.ts";
import { versionBytes } from "./leaderless/versions.ts";

const PARTS = ["versions", "requests", "deaths", "repair"] as const;

const { parts, rounds, seconds, kills, mib } = workloadCommand("leaderless")
  .option("--parts <list>", `some of ${PARTS.join()}`, someOf(PARTS), PARTS)
  .option("--rounds <n>", "requests: how often each measurement is repeated", whole(1), 5)
  .option("--seconds <n>", "requests: how long each measurement takes", positive, 2)
  .option("--kills <n>", "deaths: how many nodes are killed for each mode", whole(1), 10)
  .option("--mib <n>", "repair: amount of data", whole(1), 1024)
  .parse()
  .opts<Record<"rounds" | "seconds" | "kills" | "mib", number> & { parts: typeof PARTS }>();

for (const part of parts) {
  tell(part);
  if (part === "versions") reportJson({ part, ...versionBytes() });
  if (part === "requests") report(comparisonTable(await compareRequests(rounds, seconds)));
  if (part === "deaths") for (const gaps of await measureDeaths(kills)) reportJson({ part, ...gaps });
  if (part === "repair") reportJson({ part, ...(await measureRepair(mib)) });
}
