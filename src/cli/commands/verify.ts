/** The command that scrubs all nodes now, and reports what they have found. */

import type { ClusterStatus } from "../../../protocol/messages.ts";
import { INTEGER } from "../../client/answers.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { progressText } from "../../health/damage.ts";
import type { Command } from "../command.ts";
import { type Attempt, verifyReply } from "../views/verify.ts";
import { maintainDisk } from "./maintain-disk.ts";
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
    const attempts = new Map<string, Attempt>();
    for (const node of (await client.status()).nodes)
      if (node.standing !== "removed") attempts.set(node.id, await begin(client, node));
    const remaining = ({ nodes }: ClusterStatus): string | undefined =>
      nodes.flatMap((node) => progressOf(node, attempts.get(node.id)) ?? []).join(", ") || undefined;
    await untilDone(context, remaining, { firstReportMs: 1000 });
    // The last status may have the end of one node's pass, but not the difference that it told another node.
    return verifyReply(await client.status(), attempts);
  },
};

async function begin(client: Client, { id, status }: Member): Promise<Attempt> {
  if (status === null) return { obstacle: "it does not respond" };
  try {
    return { pass: Number(await maintainDisk(client, { node: id, action: "scrub" }, INTEGER)) };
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
  const { last, running } = status.scrub;
  if (running === undefined || (last?.number ?? 0) >= attempt.pass) return undefined;
  return `${id} (${progressText(running)})`;
}
