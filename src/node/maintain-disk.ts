import type { MaintainDisk } from "../../protocol/client/damage-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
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

function execute({ damage, scrubber }: Components, { action, node }: MaintainDisk): ClientResponse {
  if (action === "scrub") return { kind: "integer", value: BigInt(scrubber.begin()) };
  damage.clearFailure();
  if (damage.save()) return { kind: "boolean", value: true };
  return errorResponse(
    "READ_ONLY",
    `${node} cannot write to its disk, so it would report the error again after a restart`,
  );
}
