import { logIndex } from "../../../protocol/ids.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicasDependencies } from "./replica-factory.ts";

/**
 * A group that a recovery restarts empty has a log from index 1. Compacting that entry makes later members
 * start from a snapshot, so they never replay writes to shards that the group has given up.
 */
export function compactFirstEntry(
  { engine, host, logStore, fail }: Pick<ReplicasDependencies, "engine" | "host" | "logStore" | "fail">,
  replica: Replica,
): void {
  const { group } = replica;
  if (replica.appliedIndex === 0 || logStore.group(group).compacted.index > 0) return;
  engine.flush().then(() => {
    if (host.group(group) === replica && !replica.isInstalling) logStore.compact(group, logIndex(1));
  }, fail);
}
