import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ErrorResponse, Exists } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";
import type { Replica } from "../../replica/replica.ts";

export const NO_LEADER = errorResponse("UNAVAILABLE", "this node knows no leader of the shard; try again");
const CHECK: Exists = { kind: "exists", key: new Uint8Array(0), consistency: "linearizable" };

/**
 * Runs a linearizable read on a leader. If that succeeds, the replica has applied every write that was
 * acknowledged before the call. `then` runs at the end of a turn, when the engine has those writes too.
 */
export function confirmLeadership(
  clock: Pick<Clock, "nowMs" | "endOfTurn">,
  replica: Replica,
  then: (error: ErrorResponse | undefined) => void,
): void {
  const reply: ReplySink["reply"] = (_id, response) => {
    if (response.kind === "error") then(response.error === "NOT_LEADER" ? NO_LEADER : response);
    else clock.endOfTurn(() => then(undefined));
  };
  replica.reads.add(replica.shards.first, CHECK, { reply }, 0, clock.nowMs());
}
