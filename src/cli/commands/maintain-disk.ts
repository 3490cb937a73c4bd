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
import { addressOfNode, idOfNode, NODE } from "./nodes.ts";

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
      const { via, status } = await respondingNode(context.client, name!);
      const { id } = status;
      const warning = `all data of ${id} will be replaced with that of the other nodes. If the replicas differ, the majority can be wrong, and ${id} may have the only correct copy.`;
      await Client.runnerOf(context.client).expectFeature("rebuilds", "a rebuild");
      if (!(await acceptsWarnings(context, options, [warning]))) return DECLINED;
      await maintainDisk(context.client, via, { node: id, action: "rebuild" }, BOOLEAN);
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
      const { via, status } = await respondingNode(client, name!);
      const { id } = status;
      if (status.damage?.failure === undefined)
        return textReply(true, `${id} reports no disk error`, { changed: false });
      await maintainDisk(client, via, { node: id, action: "clearFailure" }, BOOLEAN);
      return textReply(true, `cleared the disk error of ${id}`, { changed: true });
    },
};

async function respondingNode(client: Client, name: Uint8Array): Promise<{ via: Via; status: NodeStatus }> {
  const id = await idOfNode(client, fromUtf8(name));
  const via = await upgradedNode(client);
  const status = (await client.status(via)).nodes.find((node) => node.id === id)?.status;
  if (status === undefined) throw new FlotillaError("BAD_REQUEST", `there is no node ${id}`, "notDone");
  if (status === null) throw new FlotillaError("UNAVAILABLE", `${id} does not respond`, "notDone");
  return { via, status };
}

/** The node to ask. Without an address, any node will do. */
export interface Via {
  readonly address?: string;
}

/** A node of an earlier version neither forwards these requests, nor passes on the damage in a status. */
export async function upgradedNode(client: Client): Promise<Via> {
  const responding = (await client.status()).nodes.filter(({ status }) => status !== null);
  if (responding.every(({ status }) => status!.scrub !== undefined)) return {};
  for (const { id } of responding) {
    const address = await addressOfNode(client, id);
    if ((await client.status({ scope: "node", address })).scrub !== undefined) return { address };
  }
  return {};
}

export function maintainDisk<Result>(
  client: Client,
  { address }: Via,
  request: Omit<MaintainDisk, "kind">,
  answer: Answer<Result>,
): Promise<Result> {
  const route = address === undefined ? "any" : { address };
  return Client.runnerOf(client).run({ kind: "maintainDisk", ...request }, answer, route);
}
