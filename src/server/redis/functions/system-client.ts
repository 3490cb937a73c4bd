/** Sends the requests of FUNCTION, FCALL and SELECT to the system group. */

import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import { ERRORS, errorResponse } from "../../../../protocol/errors.ts";
import type { ClientResponse, ErrorResponse } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import type { ServerLimits } from "../../../net/limits.ts";
import type { Timeouts } from "../../../time/pauses.ts";
import type { NodeInfo } from "../../node-info.ts";

export interface SystemClient {
  readonly clock: Clock;
  readonly time: { readonly pauses: Timeouts };
  readonly handler: RequestHandler;
  readonly limits: Pick<ServerLimits, "forwardMsMax">;
  readonly info: NodeInfo;
}

const RETRY_DELAY_MS = 25;

/**
 * Calls `send` until the response is final or the time is over, because Redis clients do not retry. The
 * request must be idempotent.
 */
export function askSystemGroup(
  { clock, limits, time }: Pick<SystemClient, "clock" | "limits" | "time">,
  send: (sink: ReplySink) => void,
  done: (response: ClientResponse) => void,
): void {
  const startedMs = clock.nowMs();
  let mayBeApplied = false;
  const sink: ReplySink = {
    reply: (_id, response) => {
      if (response.kind !== "error" || !isTransient(response)) return done(response);
      mayBeApplied ||= ERRORS[response.error].outcome === "unknown";
      if (startedMs > time.pauses.startedBefore(limits.forwardMsMax) && response.error !== "SHUTTING_DOWN")
        clock.timer(RETRY_DELAY_MS, () => send(sink));
      else done(mayBeApplied ? errorResponse("TIMEOUT", response.message) : response);
    },
  };
  send(sink);
}

function isTransient({ error }: ErrorResponse): boolean {
  return error === "TIMEOUT" || ERRORS[error].retryable;
}
