import type { MaintainDisk } from "../../protocol/client/damage-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import { formatRange } from "../../protocol/shard-range.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

/** Executes the request, or forwards it to the member that it names. */
export function maintainDisk(
  services: Services,
  request: MaintainDisk,
  sink: ReplySink,
  requestId: number,
): void {
  const components = services.components!;
  const { node } = request;
  if (node === services.config.id) sink.reply(requestId, execute(components, request));
  else if (components.membership.nodes.some(({ id }) => id === node))
    services.peers.forward(node, request, sink, requestId);
  else sink.reply(requestId, errorResponse("BAD_REQUEST", `there is no member ${node}`));
}

function execute(components: Components, { action, node }: MaintainDisk): ClientResponse {
  const { damage, scrubber } = components;
  if (action === "rebuild") return requestRebuild(components, node);
  if (action === "scrub") return { kind: "integer", value: BigInt(scrubber.begin()) };
  damage.clearFailure();
  if (damage.save()) return { kind: "boolean", value: true };
  return errorResponse(
    "READ_ONLY",
    `${node} cannot write to its disk, so it would report the error again after a restart`,
  );
}

/** A request marks the node as damaged until its rebuild ends. So it is refused if that could never begin. */
function requestRebuild({ damagedNodes, host, rebuild }: Components, self: NodeId): ClientResponse {
  const sourceless = host.replicas.find(
    ({ machine, members }) =>
      machine !== undefined && members.voters.every((node) => node === self || damagedNodes.isDamaged(node)),
  );
  if (sourceless !== undefined) {
    const message = `cannot rebuild ${self}: no other voter has an intact copy of ${formatRange(sourceless.shards)}`;
    return errorResponse("BAD_REQUEST", message);
  }
  rebuild.request();
  return { kind: "boolean", value: true };
}
