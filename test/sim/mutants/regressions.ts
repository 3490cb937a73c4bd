/**
 * Bugs that the simulator found in released code. Planting them again shows that the simulator still finds
 * them. `../regressions.txt` describes each.
 */
import { type Mutant, mutant } from "./mutant.ts";

const PLAN = "src/placement/plan.ts";

export const FOUND_MUTANTS: readonly Mutant[] = [
  mutant(
    "table-is-deleted-before-its-manifest-edit-is-durable",
    "src/storage/recovery.ts",
    "  if (leftOver.some(({ parsed }) => parsed !== undefined)) makeManifestDurable(fs, directory);\n",
    "",
  ),
  mutant(
    "client-caches-an-empty-topology",
    "src/client/request-runner.ts",
    'return response.kind === "topology" && response.topology.shards.length === 0;',
    'return response.kind === "topology" && response.topology.shards.length < 0;',
  ),
  {
    name: "replica-set-shrinks-while-its-new-member-waits",
    file: PLAN,
    edits: [
      { find: "      if (waiting.has(move.groupIndex)) continue;\n", replace: "" },
      {
        find: '  return (node.isLeaving ? 0 : 2) + (node.health === "up" ? 1 : 0);',
        replace: '  return node.isLeaving ? 0 : node.health === "up" ? 2 : 1;',
      },
    ],
  },
  mutant(
    "silent-follower-counts-as-active",
    "src/raft/progress.ts",
    "    this.#waitingSince = now;\n  }\n\n  heard(",
    "    this.#waitingSince = this.answeredAt = now;\n  }\n\n  heard(",
  ),
  mutant("only-holder-of-a-shard-is-not-waited-for", PLAN, "    if (mayHoldAll) continue;\n", ""),
  mutant(
    "stopping-node-reports-too-many-clients",
    "src/server/server.ts",
    "      // The operating system accepted the connection just before the listener closed.\n      connection.finish();\n",
    "      this.#refuse(connection, utf8(TOO_MANY_CLIENTS));\n",
  ),
  mutant(
    "tail-of-a-replaced-log-counts-as-damage",
    "src/replica/log/log-store.ts",
    "    writeRestarted(this.#gathering, group, index, term);\n",
    "    writeCompacted(this.#gathering, group, index, term);\n",
  ),
  mutant(
    "returning-replica-is-told-to-commit",
    "src/raft/raft.ts",
    "heartbeat.commit <= (this.#config.floor?.index ?? 0)",
    "heartbeat.commit < 0",
  ),
  mutant(
    "leader-serves-expired-keys-during-transfer",
    "src/replica/read/read-path.ts",
    "    for (const { sink, requestId } of reads) sink.reply(requestId, notLeader());\n",
    "    this.#serve(reads, false, this.#deps.clock.nowMs());\n",
  ),
  mutant(
    "mget-sees-half-of-a-transaction",
    "src/server/redis/connection/plan.ts",
    "keys!.length > mutationsMax",
    "keys!.length > 1",
  ),
  mutant(
    "pipelined-reads-go-back-in-time",
    "src/server/redis/connection/batches.ts",
    "stage !== undefined && !isPublish)",
    'stage !== undefined && !isPublish).filter(({ stage, writes }) => stage !== "sent" || writes)',
  ),
  mutant(
    "client-fails-on-an-unlisted-leader",
    "src/client/topology-cache.ts",
    "forgotten !== undefined && address === forgotten.address",
    "address === forgotten?.address",
  ),
  mutant(
    "topology-misses-a-reelection",
    "src/cluster/topology.ts",
    "return [leadership, ",
    "return [claim?.leader, ",
  ),
  mutant(
    "parent-announces-its-term-for-the-child",
    "src/node/services.ts",
    "!replica.splits.pending?.isInLog",
    "true",
  ),
  mutant(
    "split-request-expires-by-a-disputed-clock",
    "src/cluster/replicas/replicas.ts",
    " && !clock.isDisputed",
    "",
  ),
  mutant("leaving-leader-writes-without-a-session", "src/routing/raft-mode.ts", " && voters[0] === self", ""),
];
