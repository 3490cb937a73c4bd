/**
 * The command that shows or changes the number of replicas. The cluster makes the change, so the command can
 * be interrupted and repeated.
 */

import { REPLICAS_MAX } from "../../../protocol/limits.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { FlotillaError } from "../../client/client.ts";
import { bytes, duration } from "../../health/figures.ts";
import { lowerReplicaCount } from "../../health/growth.ts";
import { withoutReplaced } from "../../health/replacements.ts";
import { counted } from "../../lib/counted.ts";
import { type Action, type Command, type CommandContext, type Options, UsageError } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { numberOf } from "./arguments.ts";
import { acceptsWarnings, DECLINED, isConfirmed, refused, YES } from "./consent.ts";
import { settledStatus, untilDone } from "./waiting.ts";

export const REPLICA_COUNT_COMMAND: Command = {
  name: "replicas",
  arguments: [{ syntax: "[number]", summary: `the number of voters of each shard, 1 to ${REPLICAS_MAX}` }],
  options: [YES],
  summary: "show or change the number of replicas",
  details: [
    "A cluster with three replicas survives one failure, and a cluster with five",
    "survives two. The command returns when the replicas have moved. Interrupting the",
    "command does not stop the moves.",
    "",
    "You may ask for more replicas than there are nodes. With fewer replicas than",
    "nodes and auto-split on, the Raft groups split permanently, so the command asks",
    "first.",
  ],
  examples: ["replicas", "replicas 5", "replicas 3 --yes"],
  takesKeys: false,
  plan: planReplicas,
};

/**
 * The node that answers may hear of the change later than the leader. After this many polls, another change
 * must have followed.
 */
const STALE_POLLS_MAX = 20;

function planReplicas([argument]: readonly Uint8Array[], options: Options): Action {
  const wanted = argument && numberOf(argument, "the number of replicas");
  if (wanted !== undefined && (wanted < 1 || wanted > REPLICAS_MAX))
    throw new UsageError(`the number of replicas is ${wanted}: it must be from 1 to ${REPLICAS_MAX}.`);
  return async (context) => {
    const status = await settledStatus(context.client);
    if (status.clusterId === "") return refused("the cluster has not bootstrapped yet");
    const { replicas } = status.redundancy;
    if (wanted === undefined) return countReply(status, replicas, false);
    if (!(await acceptsCount(context, options, wanted))) return DECLINED;
    await context.client.setReplicas(wanted);
    return countReply(await untilReplicated(context, wanted), wanted, wanted !== replicas);
  };
}

/**
 * Offers to lower the number of replicas if too few nodes remain after the removal of `node`. `--yes` and
 * scripts get only the advice.
 */
export async function offerFewerReplicas(
  context: CommandContext,
  { yes }: Options,
  node: string,
): Promise<void> {
  const { ask, client, warn } = context;
  try {
    const { nodes, redundancy } = await client.status();
    // Draining nodes count, because they may hold replicas again.
    const left = withoutReplaced(
      nodes.filter(({ id, standing }) => id !== node && standing !== "removed"),
    ).length;
    const wanted = lowerReplicaCount(left, redundancy.replicas);
    if (wanted === undefined) return;
    warn(
      `${left} nodes remain for ${redundancy.replicas} replicas. Unless another node will join, lower the number: flotilla replicas ${wanted}`,
    );
    if (yes !== undefined || ask === undefined || !(await isConfirmed(ask, "Lower it now?"))) return;
    if (!(await acceptsCount(context, {}, wanted))) return;
    await client.setReplicas(wanted);
    warn(`${wanted} replicas of each shard`);
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    // The removal has succeeded, so the command must not fail.
    warn(`warning: cannot check or lower the number of replicas: ${error.message}`);
  }
}

async function acceptsCount(context: CommandContext, options: Options, wanted: number): Promise<boolean> {
  return acceptsWarnings(context, options, await context.client.setReplicas(wanted, { dryRun: true }));
}

/** Resolves when no move is left. A node that is down gets no replica, so some may still be missing then. */
function untilReplicated(context: CommandContext, wanted: number): Promise<ClusterStatus> {
  let stalePolls = 0;
  const remaining = ({ outlook, redundancy }: ClusterStatus): string | undefined => {
    if (redundancy.replicas !== wanted) {
      if (++stalePolls < STALE_POLLS_MAX) return "the nodes to hear of the change";
      const found = `the cluster now reports ${redundancy.replicas} replicas, not ${wanted}`;
      throw new FlotillaError("BAD_REQUEST", `${found}; another command may have changed them`, "unknown");
    }
    stalePolls = 0;
    if (outlook.underWay + outlook.toCome === 0) return undefined;
    const copied = outlook.bytes === 0 ? "" : `, about ${bytes(outlook.bytes)} to copy`;
    return `${counted(outlook.underWay + outlook.toCome, "move")} of shards${copied}, about ${duration(outlook.seconds * 1000)}`;
  };
  return untilDone(context, remaining, { firstReportMs: 0 });
}

function countReply({ nodes }: ClusterStatus, replicas: number, changed: boolean): Reply {
  const members = withoutReplaced(nodes.filter(({ standing }) => standing === "member"));
  const down = members.filter(({ status }) => status === null).map(({ id }) => id);
  const lines = [`${counted(replicas, "replica")} of each shard`];
  if (members.length < replicas)
    lines.push(`the cluster has ${counted(members.length, "node")}; nodes that join get the other replicas`);
  if (down.length > 0) lines.push(`no response from ${down.join(", ")}; status shows what is missing`);
  if (replicas % 2 === 0) lines.push(`${replicas} replicas survive no more failures than ${replicas - 1}`);
  return textReply(true, lines.join("\n"), { replicas, changed });
}
