/** Bugs in what a node does about damaged tables. */
import { type Mutant, mutant } from "./mutant.ts";

const MEMBERS = "src/replica/group-membership.ts";
const MISSING = "src/replica/missing-data.ts";
const STEPS = "src/cluster/damage/engine-rebuild.ts";

export const REBUILD_MUTANTS: readonly Mutant[] = [
  mutant(
    "missing-data-is-forgotten-in-a-restart",
    "src/replica/group-meta.ts",
    "plain.push(meta.lostAfter);",
    ";",
  ),
  mutant("replica-without-data-serves-stale-reads", MEMBERS, "index > 0 && hasData &&", "index > 0 &&"),
  mutant("leader-without-data-never-hands-over", MISSING, "damage?.handOver(group, nodes) === true", "false"),
  mutant(
    "replica-without-data-wins-no-election",
    "src/raft/raft.ts",
    'case "voteReply":',
    'case "voteReply": if (this.isSuspended) break;',
  ),
  mutant("skipped-entries-are-not-applied-after-the-snapshot", MISSING, "core.redeliver(index);", ""),
  mutant(
    "snapshot-continues-after-its-parts-were-dropped",
    "src/replica/replica.ts",
    "this.#installer.cancel();",
    "",
  ),
  mutant("log-base-is-not-updated", MISSING, ": index > base.index &&", ": false &&"),
  mutant(
    "rebuilds-overlap",
    "src/cluster/damage/rebuild.ts",
    "this.#isWanted && this.#deps.membership.metadata.rebuildingNode === this.#deps.self",
    "this.#isWanted",
  ),
  mutant(
    "rebuild-begins-without-an-intact-leader",
    STEPS,
    "if (leader !== undefined && leader !== self && isConnected(leader) && !isDamaged(leader))",
    "if (true)",
  ),
  mutant("damaged-learner-is-promoted", MEMBERS, "isNew && this.#deps.damage?.isDamaged(node)", "false"),
  mutant(
    "last-intact-voter-is-dropped",
    MEMBERS,
    "before.some(this.#isIntact) && !after.some(this.#isIntact)",
    "false",
  ),
  mutant(
    "differing-leader-sends-snapshots",
    "src/replica/snapshot/snapshot-sender.ts",
    " && !this.#deps.isUntrusted?.()",
    "",
  ),
  mutant(
    "copy-of-a-damaged-page-is-committed",
    "src/replica/write/write-transaction.ts",
    "this.#data.pages?.(mutation.fromShard, mutation.keyspace, mutation.fromId, 0) ?? []",
    "[]",
  ),
  mutant(
    "damaged-key-stops-all-expiry",
    "src/replica/write/executor.ts",
    "if (!this.#deps.layout.isDamaged?.()) return false;",
    "return false;",
  ),
  mutant(
    "plain-write-fails-beside-intact-replicas",
    "src/replica/write/executor.ts",
    "layout.hasSuccessor?.()) response = TRY_SUCCESSOR;",
    "false) response = TRY_SUCCESSOR;",
  ),
  mutant(
    "stale-read-fails-beside-intact-replicas",
    "src/routing/raft-mode.ts",
    "response === TRY_SUCCESSOR ||",
    "",
  ),
  mutant("old-files-are-not-kept", STEPS, "if (!this.#isKept) return this.#keepFiles();", ""),
  mutant(
    "old-files-are-deleted-early",
    STEPS,
    "? this.#finish() : undefined;",
    "? this.#finish() : this.#deps.kept.remove();",
  ),
  mutant("salvaged-node-passes-for-an-intact-one", STEPS, "isOlderThanSalvage() || ", ""),
  mutant("snapshot-replaces-the-last-copy", "src/replica/replica.ts", "if (mustKeepData)", "if (false)"),
  mutant(
    "declined-snapshot-keeps-its-stream",
    "src/replica/replica.ts",
    "this.#snapshots.decline(part);",
    "{}",
  ),
  mutant(
    "snapshot-replaces-disputed-data",
    "src/cluster/damage/damage-policy.ts",
    "record.isDisputed(shards) || ",
    "",
  ),
  mutant("lagging-node-misses-a-salvage", "src/cluster/damage/damaged-nodes.ts", "isOlder ?", "false ?"),
  mutant("last-copy-is-deleted", STEPS, "if (record.mayBeLastCopy)", "if (false)"),
  mutant(
    "disputed-copy-is-deleted",
    "src/cluster/damage/shard-digests.ts",
    'action !== "agrees"',
    'action === "differs"',
  ),
  mutant(
    "session-stores-the-response-to-damage",
    "src/replica/write/executor.ts",
    " && response !== TRY_SUCCESSOR;",
    ";",
  ),
  mutant(
    "damaged-leader-stays",
    "src/replica/handover.ts",
    'if (isDamaged()) return "damaged";\n    return disk',
    "return disk",
  ),
];
