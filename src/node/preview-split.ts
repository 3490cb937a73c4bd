import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import {
  type PreviewSplit,
  type SplitPreview,
  splitPreviewSchema,
} from "../../protocol/client/split-preview.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { hasShard } from "../../protocol/shard-range.ts";
import { shardOfSlot } from "../../protocol/slots.ts";
import { splitOutlook } from "../cluster/placement/split-outlook.ts";
import { askMembers } from "../server/activity/ask-members.ts";
import { spanningTraffic, sumOfTraffic } from "../server/activity/spanning-traffic.ts";
import { maySeePrefix } from "./activity.ts";
import type { Parts } from "./components.ts";
import type { Services } from "./services.ts";

/** The placement comes from this node's metadata, and the traffic from the samples of all members. */
export async function previewSplit(
  services: Services,
  { keyspaces, membership, placement }: Pick<Parts, "keyspaces" | "membership" | "placement">,
  request: PreviewSplit,
): Promise<ClientResponse> {
  const { access, config, env, peers, server, timings } = services;
  const { metadata } = membership;
  const { shards } = metadata.settings;
  if (request.at >= shards)
    return errorResponse("BAD_REQUEST", `the cluster has only the shards 0-${shards - 1}`);
  const { groups, nodes } = splitOutlook(metadata, placement.view(), request.at);
  const own = spanningTraffic(server.sampler.samples, {
    groupOfSlot: (slot) => groups.findIndex((group) => hasShard(group, shardOfSlot(slot, shards))),
    isDivided: (id) =>
      id === undefined || (keyspaces.slotOf(id) === undefined && keyspaces.quorumSettings(id) === undefined),
    nameOf: (id) => keyspaces.nameOf(id),
  });
  const others = request.isLocal ? [] : membership.nodes.map(({ id }) => id).filter((id) => id !== config.id);
  const askNode = (node: NodeId, sent: ClientRequest, sink: ReplySink): void =>
    peers.forward(node, sent, sink, 0);
  const contacts = { askNode, clock: env.clock, statusTimeoutMs: timings.statusTimeoutMs };
  const { values, missing } = await askMembers(contacts, others, { ...request, isLocal: true });
  const all = sumOfTraffic([
    own,
    ...values.map((value) => splitPreviewSchema(decodeObject(value), "preview").traffic),
  ]);
  const prefixes = all.prefixes.filter((prefix) => maySeePrefix(access, request.caller, prefix));
  const preview: SplitPreview = {
    groups: groups.length,
    nodes,
    traffic: { ...all, prefixes },
    missing: missing.map(({ node }) => node),
  };
  return { kind: "value", value: encodeObject(preview), ageMs: 0 };
}
