/** The command that scrubs all nodes now, and reports what they have found. */

import type { ClusterStatus } from "../../../protocol/messages.ts";
import { INTEGER } from "../../client/answers.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { progressText } from "../../health/damage.ts";
import type { Command } from "../command.ts";
import { type Attempt, verifyReply } from "../views/verify.ts";
import { maintainDisk, upgradedNode, type Via } from "./maintain-disk.ts";
import { untilDone } from "./waiting.ts";

type Member = ClusterStatus["nodes"][number];

export const VERIFY_COMMAND: Command = {
  name: "verify",
  arguments: [],
  options: [],
  summary: "look for damage on the disks of all nodes",
  details: [
    "Each node reads all its files at the rate of its --verify-mib-per-second, and",
    "verifies their checksums. Then the replicas of each shard are compared. Nodes",
    "also do this by themselves once a week, and continue if you interrupt the",
    "command. The exit code is 1 if a node is damaged or could not be checked.",
  ],
  examples: ["verify"],
  takesKeys: false,
  plan: () => async (context) => {
    const { client } = context;
    const via = await upgradedNode(client);
    const attempts = new Map<string, Attempt>();
    for (const node of (await client.status(via)).nodes)
      if (node.standing !== "removed") attempts.set(node.id, await begin(client, via, node));
    const remaining = ({ nodes }: ClusterStatus): string | undefined =>
      nodes.flatMap((node) => progressOf(node, attempts.get(node.id)) ?? []).join(", ") || undefined;
    await untilDone(context, remaining, { firstReportMs: 1000, via });
    // The last status may have the end of one node's pass, but not the difference that it told another node.
    return verifyReply(await client.status(via), attempts);
  },
};

async function begin(client: Client, via: Via, { id, status }: Member): Promise<Attempt> {
  if (status === null) return { obstacle: "it does not respond" };
  if (status.scrub === undefined) return { obstacle: `its version ${status.version} is too old` };
  try {
    return { pass: Number(await maintainDisk(client, via, { node: id, action: "scrub" }, INTEGER)) };
  } catch (error) {
    if (!(error instanceof FlotillaError && (error.retryable || error.outcome === "unknown"))) throw error;
    return { obstacle: error.message };
  }
}

/** `undefined` if there is no reason to wait for the node. */
function progressOf({ id, state, status }: Member, attempt: Attempt | undefined): string | undefined {
  if (attempt?.pass === undefined) return undefined;
  // A busy node may miss a single request for its status.
  if (status === null) return state === "dead" || state === "left" ? undefined : id;
  const { last, running } = status.scrub ?? {};
  if (running === undefined || (last?.number ?? 0) >= attempt.pass) return undefined;
  return `${id} (${progressText(running)})`;
}
