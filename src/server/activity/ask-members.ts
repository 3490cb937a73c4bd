import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";
import type { MissingNode } from "../../health/request-history.ts";

export interface MemberContacts {
  readonly clock: Pick<Clock, "timer">;
  readonly askNode: (node: NodeId, request: ClientRequest, sink: ReplySink) => void;
  readonly statusTimeoutMs: number;
}

/** Sends the request to each member, and collects the values that arrive in time. */
export async function askMembers(
  { askNode, clock, statusTimeoutMs }: MemberContacts,
  members: readonly NodeId[],
  request: ClientRequest,
): Promise<{ readonly values: readonly Uint8Array[]; readonly missing: readonly MissingNode[] }> {
  const ask = (node: NodeId): Promise<Uint8Array | MissingNode> =>
    new Promise((resolve) => {
      const timer = clock.timer(statusTimeoutMs, () => resolve({ node, error: "no response in time" }));
      const reply = (_: number, response: ClientResponse): void => {
        timer.cancel();
        if (response.kind === "value") resolve(new Uint8Array(response.value!));
        else resolve({ node, error: response.kind === "error" ? response.message : response.kind });
      };
      askNode(node, request, { reply });
    });
  const results = await Promise.all(members.map(ask));
  return {
    values: results.filter((result) => result instanceof Uint8Array),
    missing: results.filter((result) => "error" in result),
  };
}
