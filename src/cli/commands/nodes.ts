/** Commands take a node by its id or by its address. */
import type { ClusterStatus, TopologyNode } from "../../../protocol/messages.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { parseAddress } from "../../lib/address.ts";
import type { CommandArgument } from "../command.ts";

export const NODE: CommandArgument = { syntax: "<node>", summary: "the node's id or address" };
/** The node that answers. */
export const ASKED_NODE: CommandArgument = {
  syntax: "[node]",
  summary: "the id or address of the node to ask; default: any node",
};

/**
 * Any address will do, so that a node can also be asked before it belongs to the cluster. `advice` ends the
 * error.
 */
export async function addressOfNode(client: Client, name: string, advice = ""): Promise<string> {
  if (parseAddress(name) !== undefined) return name;
  return (await find(client, name, ({ id }) => id === name, advice)).address;
}

export async function idOfNode(client: Client, name: string): Promise<string> {
  if (parseAddress(name) === undefined) return name;
  return (await find(client, name, ({ address }) => address === name)).id;
}

/** A warning if `name` is the address of several nodes, as after a replacement. It was resolved to `id`. */
export function doubtAboutAddress({ nodes }: ClusterStatus, name: string, id: string): string | undefined {
  const sharers = nodes.filter(({ address }) => address === name).map((node) => node.id);
  return sharers.length < 2
    ? undefined
    : `${name} is the address of ${sharers.join(" and ")}, and here means ${id}.`;
}

async function find(
  client: Client,
  name: string,
  isMeant: (node: TopologyNode) => boolean,
  advice = "",
): Promise<TopologyNode> {
  const { nodes } = await client.topology();
  const found = nodes.find(isMeant);
  if (found !== undefined) return found;
  const known = nodes.map(({ id, address }) => `${id} at ${address}`).join(", ");
  throw new FlotillaError("BAD_REQUEST", `there is no node ${name}, only ${known}${advice}`, "notDone");
}
