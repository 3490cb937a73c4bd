/**
 * The coordinator's group stores a committed transaction across groups until all participants have logged
 * it. Like the entries of a log, such a commit may edit keys that the tables have lost.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { decodeMutations, encodeMutations, type Mutation } from "../../../protocol/log/mutations.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { GroupMeta } from "../../replica/group-meta.ts";
import { CommitRecords } from "../../replica/locks/commit-records.ts";
import { LockTable } from "../../replica/locks/lock-table.ts";
import { type LocksDump, NO_LOCKS } from "../../replica/locks/locks-dump.ts";
import { decodeDump } from "../../replica/state/machine-dump.ts";
import { commandsOf } from "./entry-commands.ts";
import type { EntryFilter } from "./entry-filter.ts";
import type { GroupPlan } from "./kept-log.ts";

/** The mutations of the commits in a group's meta. */
export function storedCommitsOf(meta: GroupMeta): Mutation[] {
  const [, [, records]] = locksOf(meta);
  return records.flatMap(([, , , mutations]) => decodeMutations(mutations));
}

/**
 * Returns the entries with which the coordinator's group replaces its commits, or none if all can stay.
 * `plans` are in the order of their shards, and `filter` has adapted their entries.
 */
export function adaptCommits(plans: readonly GroupPlan[], filter: EntryFilter): LogCommand[][] {
  const locks = new LockTable();
  const commits = new CommitRecords();
  locks.restore(plans.flatMap(({ meta }) => locksOf(meta)[0]));
  commits.restore(locksOf(plans[0]?.meta)[1]);
  for (const logged of plans.flatMap(({ kept }) => kept.entries.flatMap(commandsOf))) {
    if (logged.kind !== "batchCommand") continue;
    locks.apply(logged.command, 0);
    commits.apply(logged.command, 0, 0);
  }
  const { records } = commits;
  const adapted = records.map(({ id, shards, mutations }) => {
    const kept = decodeMutations(mutations).flatMap((mutation) => {
      // A shard without the locks ignores its part.
      if (!locks.isHeldBy(mutation.shard, id)) return mutation;
      const { revision } = plans.findLast((plan) => plan.shards.first <= mutation.shard)!;
      return filter.adaptCommitted(mutation, revision) ?? [];
    });
    return { id, shards, isStrict: true, mutations: encodeMutations(new ByteWriter(), kept) };
  });
  if (adapted.every(({ mutations }, at) => equalBytes(mutations, records[at]!.mutations))) return [];
  // Replacing all commits keeps their order.
  return adapted.map((commit) => [
    { kind: "batchCommand", command: { kind: "forget", ids: [commit.id] } },
    { kind: "batchCommand", command: { kind: "commit", ...commit } },
  ]);
}

function locksOf(meta: GroupMeta | undefined): LocksDump {
  return (meta && decodeDump(meta.dump).locks) ?? NO_LOCKS;
}
