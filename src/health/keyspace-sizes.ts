/** The sizes of the keyspaces in a whole cluster, and the warnings about them. */
import type { KeyspaceUsage } from "../../protocol/client/keyspace-usage.ts";
import type { SizeLimit } from "../../protocol/client/keyspaces.ts";
import { sumUsage } from "../../protocol/client/usage-sums.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { bytes, percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

/** The same threshold as in the alert FlotillaKeyspaceNearlyFull. */
const FULLNESS_MAX = 0.9;

export function* checkKeyspaces(status: ClusterStatus): Iterable<Finding> {
  for (const usage of sumUsage(status)) {
    const { name, limit, isRefusing } = usage;
    const fullness = usage.peakBytes / (limit?.bytes ?? 0);
    if (
      limit === undefined ||
      (limit.whenFull === "refuse" ? fullness < FULLNESS_MAX : !isRefusing || fullness < 1)
    )
      continue;
    yield finding(
      fullness >= 1 ? "critical" : "warning",
      null,
      `keyspace ${name} is ${fullness >= 1 ? "full, and refuses writes" : `${percent(fullness)} full`}: its limit is ${bytes(limit.bytes)}${unevenNote(usage)}`,
      `Delete keys, or raise the limit: flotilla keyspace change ${name} --max-size <size>`,
    );
  }
}

/** Explains why a keyspace that is well below its limit is affected by it. */
export function unevenNote({ bytes: size, peakBytes }: KeyspaceUsage): string {
  const note = ` (it holds ${bytes(size)}, but each group gets an equal share, and one Raft group has more keys than others)`;
  return size < FULLNESS_MAX * peakBytes ? note : "";
}

/** A figure of `usage`, marked if it is an estimate. */
export function marked({ isEstimate }: Pick<KeyspaceUsage, "isEstimate">, figure: string): string {
  return isEstimate ? `~${figure}` : figure;
}

export function limitText({ bytes: count, whenFull }: SizeLimit): string {
  return `${bytes(count)}, ${whenFull}`;
}
