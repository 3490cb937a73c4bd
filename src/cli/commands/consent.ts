/** Risky changes: what they cost in redundancy, and whether the user consents to them. */

import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { FlotillaError } from "../../client/client.ts";
import { howToRelieve } from "../../health/removals.ts";
import { withoutReplaced } from "../../health/replacements.ts";
import { counted } from "../../lib/counted.ts";
import type { CommandContext, CommandOption, Options } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";

export type Dialogue = Pick<CommandContext, "warn" | "ask">;

export const YES: CommandOption = {
  flags: "--yes",
  summary: "do not ask for confirmation; without a terminal, a command that would ask needs this",
};

export const DECLINED: Reply = textReply(false, "nothing was changed", { changed: false });

/** The reply of a command that has changed nothing. */
export function refused(reason: string): Reply {
  return textReply(false, reason, { changed: false, reason });
}

/** Whether to go on with a change whose warnings depend on the status. See `acceptsWarnings`. */
export async function isAccepted(
  context: CommandContext,
  options: Options,
  warningsOf: (status: ClusterStatus) => readonly (string | undefined)[],
): Promise<boolean> {
  let status: ClusterStatus;
  try {
    status = await context.client.status();
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return acceptsWarnings(context, options, [`cannot check whether this change is safe: ${error.message}`]);
  }
  return acceptsWarnings(context, options, warningsOf(status));
}

/** Prints the warnings that are defined. If there is one, the change needs consent. */
export async function acceptsWarnings(
  context: Dialogue,
  options: Options,
  warnings: readonly (string | undefined)[],
): Promise<boolean> {
  const given = warnings.filter((warning) => warning !== undefined);
  for (const warning of given) context.warn(`warning: ${warning}`);
  return given.length === 0 || (await hasConsent(context, options, "continue"));
}

/**
 * The rule for all commands: consent is `--yes`, or an answer on a terminal. `action` is a phrase such as
 * "delete 3 keys".
 */
export async function hasConsent(
  { warn, ask }: Dialogue,
  { yes }: Options,
  action: string,
): Promise<boolean> {
  if (yes !== undefined) return true;
  if (ask !== undefined) return isConfirmed(ask, `${action[0]!.toUpperCase()}${action.slice(1)}?`);
  warn(`to ${action} without a terminal, add --yes`);
  return false;
}

export async function isConfirmed(
  ask: (question: string) => Promise<string>,
  question: string,
): Promise<boolean> {
  return /^y(es)?$/i.test((await ask(`${question} (y/N) `)).trim());
}

/** What it costs when `node` gives up all its replicas, as sentences; `undefined`: no redundancy. */
export function costOfLeaving(status: ClusterStatus, node: string): string | undefined {
  const { nodes, shards, redundancy } = status;
  const leaving = nodes.find(({ id, standing }) => id === node && standing !== "removed");
  if (leaving === undefined) return undefined;
  const { replicas, toleratedFailures } = redundancy;
  const present = nodes.filter(({ standing }) => standing !== "removed");
  const down = present
    .filter(({ state }) => state === "dead" || state === "left")
    .map(({ id }) => String(id));
  const stuck = shards.filter(({ copies, lag, leader }) => {
    if (leader !== null || !lag.some((row) => row.node === node)) return false;
    // A shard without a leader elects one if a majority of its voters is up.
    const voters = lag.filter((row) => !copies.includes(row.node));
    return 2 * voters.filter((row) => down.includes(row.node)).length >= voters.length;
  });
  if (stuck.length > 0 && down.length > 0) {
    const what = stuck.length === 1 ? "1 shard has" : `${stuck.length} shards have`;
    return `${what} no majority, and can't leave ${node} until ${down.join(", ")} ${down.length === 1 ? "is" : "are"} started again. If the disks are lost, see recover --help.`;
  }
  const others = withoutReplaced(present.filter(({ id, standing }) => id !== node && standing === "member"));
  // The change itself is refused.
  if (others.length === 0) return undefined;
  const downOthers = others.map(({ id }) => String(id)).filter((id) => down.includes(id));
  const costs: string[] = [];
  if (others.length < replicas) {
    costs.push(
      `without ${node}, ${nodesInWords(others.length)} left to hold shards, and each shard should have ${replicas} replicas. ${loss(others.length)}`,
    );
  }
  if (downOthers.length > 0 && others.length - downOthers.length < replicas) {
    costs.push(
      `${downOthers.join(", ")} ${downOthers.length === 1 ? "is" : "are"} down, and can't take replicas.`,
    );
  }
  if (toleratedFailures === 0 && costs.length > 0 && !down.includes(node)) {
    costs.push(`Keep ${node} running until status shows that it holds no shards.`);
  }
  const cure = howToRelieve(status, node);
  if (leaving.replaces !== undefined && down.includes(leaving.replaces) && cure !== undefined) {
    costs.push(`${node} may be unable to leave while ${leaving.replaces} is down. ${cure}`);
  }
  return costs.length === 0 ? undefined : costs.join(" ");
}

function loss(nodes: number): string {
  if (nodes === 1) return "If that one fails, nothing is served, and if its disk is lost, all data is.";
  const spare = (nodes - 1) >> 1;
  return spare === 0
    ? "If one more node fails, nothing is served."
    : `Then ${spare} more can fail before shards are not served.`;
}

const nodesInWords = (count: number): string => (count === 1 ? "1 node is" : `${count} nodes are`);

/** What it costs to delete the learners of `node`, in `shard` or everywhere; `undefined`: no redundancy. */
export function costOfLearners(
  { shards, redundancy }: ClusterStatus,
  node: string,
  shard: number | undefined,
): string | undefined {
  const { replicas } = redundancy;
  const short = shards.filter((each) => {
    const { copies, lag } = each;
    const others = lag.filter((row) => row.node !== node && row.entries !== null);
    const isMeant = shard === undefined || hasShard(rangeOf(each), shard);
    return isMeant && copies.some((id) => id === node) && others.length < replicas;
  });
  if (short.length === 0) return undefined;
  const where = short.length === 1 ? `shard ${short[0]!.shard} has` : `${short.length} shards have`;
  return `without the learner on ${node}, ${where} fewer than ${counted(replicas, "replica that works", "replicas that work")}.`;
}
