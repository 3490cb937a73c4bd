/** The commands that deal with a node's damaged or failing disk. */

import type { MaintainDisk } from "../../../protocol/client/damage-requests.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { BOOLEAN } from "../../client/answers.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import type { Answer } from "../../client/pending-request.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Command } from "../command.ts";
import { textReply } from "../reply.ts";
import { acceptsWarnings, DECLINED, YES } from "./consent.ts";
import { idOfNode, NODE } from "./nodes.ts";

export const REBUILD_COMMAND: Command = {
  name: "rebuild",
  arguments: [NODE],
  options: [YES],
  summary: "replace a node's data with that of the others",
  details: [
    "The node copies all its data again from the leaders, and keeps its id and its",
    "vote. A damaged node does this by itself, unless --auto-rebuild is off. A node",
    "whose data differs from the other replicas does not, because the majority can",
    "be wrong. The command returns at once; status shows the progress.",
  ],
  examples: ["rebuild n2"],
  takesKeys: false,
  plan:
    ([name], options) =>
    async (context) => {
      const { id } = await respondingNode(context.client, name!);
      const warning = `all data of ${id} will be replaced with that of the other nodes. If the replicas differ, the majority can be wrong, and ${id} may have the only correct copy.`;
      if (!(await acceptsWarnings(context, options, [warning]))) return DECLINED;
      await maintainDisk(context.client, { node: id, action: "rebuild" }, BOOLEAN);
      return textReply(true, `${id} will rebuild its data; status shows the progress`, { changed: true });
    },
};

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
      const { id, damage } = await respondingNode(client, name!);
      if (damage?.failure === undefined)
        return textReply(true, `${id} reports no disk error`, { changed: false });
      await maintainDisk(client, { node: id, action: "clearFailure" }, BOOLEAN);
      return textReply(true, `cleared the disk error of ${id}`, { changed: true });
    },
};

async function respondingNode(client: Client, name: Uint8Array): Promise<NodeStatus> {
  const id = await idOfNode(client, fromUtf8(name));
  const status = (await client.status()).nodes.find((node) => node.id === id)?.status;
  if (status === undefined) throw new FlotillaError("BAD_REQUEST", `there is no node ${id}`, "notDone");
  if (status === null) throw new FlotillaError("UNAVAILABLE", `${id} does not respond`, "notDone");
  return status;
}

export function maintainDisk<Result>(
  client: Client,
  request: Omit<MaintainDisk, "kind">,
  answer: Answer<Result>,
): Promise<Result> {
  return Client.runnerOf(client).run({ kind: "maintainDisk", ...request }, answer, "any");
}
