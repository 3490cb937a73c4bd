/** The commands that deal with a node's damaged or failing disk. */

import type { MaintainDisk } from "../../../protocol/client/damage-requests.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { BOOLEAN } from "../../client/answers.ts";
import { Client } from "../../client/cluster-client.ts";
import type { Answer } from "../../client/pending-request.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Command } from "../command.ts";
import { textReply } from "../reply.ts";
import { refused } from "./consent.ts";
import { addressOfNode, idOfNode, NODE } from "./nodes.ts";

export const CLEAR_FAILURE_COMMAND: Command = {
  name: "clear-failure",
  arguments: [NODE],
  options: [],
  summary: "stop reporting a node's past disk error",
  details: [
    "If a disk error has ended a node's process, doctor and an alert report that",
    "error after the restart. Check the disk first, and then run this command.",
  ],
  examples: ["clear-failure n2"],
  takesKeys: false,
  plan:
    ([name]) =>
    async ({ client }) => {
      const id = await idOfNode(client, fromUtf8(name!));
      const cluster = await client.status();
      const status = cluster.nodes.find((node) => node.id === id)?.status;
      if (status === undefined) return refused(`there is no node ${id}`);
      if (status === null) return refused(`${id} does not respond`);
      if (status.damage?.failure === undefined)
        return textReply(true, `${id} reports no disk error`, { changed: false });
      await maintainDisk(client, cluster, { node: status.id, action: "clearFailure" }, BOOLEAN);
      return textReply(true, `cleared the disk error of ${id}`, { changed: true });
    },
};

/** Any node can forward the request, unless the cluster still has nodes that do not know it. */
export async function maintainDisk<Result>(
  client: Client,
  { nodes }: ClusterStatus,
  request: Omit<MaintainDisk, "kind">,
  answer: Answer<Result>,
): Promise<Result> {
  const hasOldNodes = nodes.some(({ status }) => status !== null && status.scrub === undefined);
  const route = hasOldNodes ? { address: await addressOfNode(client, request.node) } : "any";
  return Client.runnerOf(client).run({ kind: "maintainDisk", ...request }, answer, route);
}
