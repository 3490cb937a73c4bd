/** Settings that differ between the nodes, or that do not suit the data. */
import { sumUsage } from "../../protocol/client/usage-sums.ts";
import { isDatabase } from "../../protocol/databases.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { type Finding, finding } from "./finding.ts";
import { upgradeText } from "./upgrade.ts";

export function checkSettings(cluster: ClusterStatus): readonly Finding[] {
  // The defaults of two versions may differ, and doctor reports an incomplete upgrade anyway.
  const isUpgrading = upgradeText(cluster).length > 0;
  return [...(isUpgrading ? [] : checkAgreement(cluster)), ...checkHiddenDatabases(cluster)];
}

/** Whether the findings depend on the number of keys in the databases, which the nodes estimate on demand. */
export function needsKeyCounts(cluster: ClusterStatus): boolean {
  return reportingCluster(cluster).length > 0 && sumUsage(cluster).some(({ name }) => isDatabase(name));
}

function valuesOf({ nodes }: ClusterStatus): readonly { id: string; flag: string; value: string }[] {
  return nodes.flatMap(({ id, standing, status }) =>
    standing === "removed"
      ? []
      : Object.entries(status?.settings ?? {}).map(([flag, value]) => ({ id, flag, value })),
  );
}

function* checkAgreement(cluster: ClusterStatus): Iterable<Finding> {
  for (const [flag, values] of Map.groupBy(valuesOf(cluster), ({ flag }) => flag)) {
    const sides = Array.from(
      Map.groupBy(values, ({ value }) => value),
      ([value, nodes]) => `${value} on ${nodes.map(({ id }) => id).join(", ")}`,
    );
    if (sides.length === 1) continue;
    yield finding(
      "warning",
      null,
      `the nodes disagree on --${flag}: ${sides.join("; ")}`,
      "Restart the nodes that differ, one at a time, with the same settings as the others.",
    );
  }
}

function reportingCluster(cluster: ClusterStatus): readonly string[] {
  return valuesOf(cluster)
    .filter(({ flag, value }) => flag === "report-standalone" && value === "false")
    .map(({ id }) => id);
}

/** A Redis Cluster has only database 0. The finding is a note, because cluster clients need this setup. */
function* checkHiddenDatabases(cluster: ClusterStatus): Iterable<Finding> {
  const nodes = reportingCluster(cluster);
  const databases = sumUsage(cluster)
    .filter(({ name, keys }) => isDatabase(name) && keys > 0)
    .map(({ name }) => Number(name))
    .sort((a, b) => a - b);
  if (nodes.length === 0 || databases.length === 0) return;
  const used =
    databases.length === 1 ? `database ${databases[0]} has` : `databases ${databases.join(", ")} have`;
  yield finding(
    "note",
    null,
    `${nodes.join(", ")} ${nodes.length === 1 ? "reports" : "report"} a Redis Cluster although ${used} keys, so tools such as RedisShake copy only database 0, and report success`,
    "Unless you use Redis Cluster clients, restart the nodes with --preset redis. Otherwise, copy the data with flotilla export.",
  );
}
