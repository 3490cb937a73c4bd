/**
 * The one path of all requests that the system group decides:
 *
 * 1. A node that does not lead the system group forwards the request to the leader, once.
 * 2. The leader confirms with a majority that it still leads (ReadIndex, Raft thesis §6.4). Until then its
 *    metadata may be old: a new leader has not applied everything that its predecessor acknowledged, and a
 *    deposed one never will.
 * 3. The handler of the request looks at the metadata. It answers, or proposes a command.
 * 4. A proposal is answered when its effect is visible.
 *
 * `administration.ts` has the handlers.
 */

import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { RequestTo } from "../../../protocol/client/request-kinds.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse, Get } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import type { Clock } from "../../env/env.ts";
import type { GroupReader } from "../../replica/read/group-reader.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Membership } from "../membership/membership.ts";
import type { PendingAnswers } from "../pending-answers.ts";
import type { SystemCommand } from "./cluster-metadata.ts";
import { encodeSystemCommand } from "./system-encoding.ts";

/** The administrative requests that the system group decides; the others concern the group of a shard. */
export type SystemRequest = Exclude<
  RequestTo<"administration" | "keyspaces">,
  { readonly kind: "transferLeader" | "groupLog" | "recover" | "repair" | "listUsers" }
>;

/** How one kind of request is executed. */
export interface SystemRequestHandler<Request extends SystemRequest = SystemRequest> {
  /** Answers on any node, without a majority: where an old answer will do, or where it can never change. */
  answerLocally?(request: Request): ClientResponse | undefined;
  /**
   * Runs on the confirmed leader of the system group, which knows every change that was acknowledged before
   * the request came.
   */
  decide(request: Request): ClientResponse | Proposal;
}

export interface Proposal {
  readonly kind: "proposal";
  /** `undefined`: the system group has decided this already, and only the effect is awaited. */
  readonly command: SystemCommand | undefined;
  /** The answer, once the effect is visible. */
  readonly answer: () => ClientResponse | undefined;
  /** Why the command had no effect, asked once it is applied: another request may have come first. */
  readonly fault?: () => ErrorResponse | undefined;
  /**
   * The answer once the command is applied and has no fault, where its effect can't be told from that of
   * others.
   */
  readonly whenApplied?: ClientResponse;
}

const NO_LEADER = errorResponse(
  "UNAVAILABLE",
  "this node knows no leader of the system group; try again, or ask another node",
);
const HANDING_OVER = errorResponse(
  "UNAVAILABLE",
  "the leader of the system group is handing over its leadership; try again",
);
const DEPOSED = errorResponse("UNAVAILABLE", "the system group has elected another leader; try again");
const UNCONFIRMED = errorResponse(
  "UNAVAILABLE",
  "no majority of the system group confirmed in time that this node leads it; try again",
);
const NOT_BOOTSTRAPPED = errorResponse("UNAVAILABLE", "the cluster is not bootstrapped yet; try again");

const CONFIRMED: ClientResponse = { kind: "pong" };
/** A read of nothing: the system group serves it once leadership is confirmed. */
const LEADERSHIP_CHECK: Get = {
  kind: "get",
  key: new Uint8Array(0),
  consistency: "linearizable",
  keyspace: undefined,
};
/** Serves the reads of the system group, which are all checks of its leadership. */
export const SYSTEM_READER: Pick<GroupReader, "read" | "prepareScan"> = {
  read: () => CONFIRMED,
  prepareScan: () => true,
};

export interface SystemRequestsDependencies {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly host: Pick<ReplicaHost, "systemReplica">;
  readonly membership: Pick<Membership, "metadata">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly pending: PendingAnswers;
}

export class SystemRequests {
  readonly #deps: SystemRequestsDependencies;

  constructor(deps: SystemRequestsDependencies) {
    this.#deps = deps;
  }

  execute<Request extends SystemRequest>(
    request: Request,
    handler: SystemRequestHandler<Request>,
    sink: ReplySink,
    requestId: number,
  ): void {
    const { host, membership } = this.#deps;
    const response = handler.answerLocally?.(request);
    if (response !== undefined) sink.reply(requestId, response);
    else if (!host.systemReplica.isLeader) this.#forward(request, sink, requestId);
    else if (membership.metadata.clusterId === "") sink.reply(requestId, NOT_BOOTSTRAPPED);
    else this.#confirmLeadership(sink, requestId, () => this.#decide(request, handler, sink, requestId));
  }

  #forward(request: SystemRequest, sink: ReplySink, requestId: number): void {
    const { host, network, self } = this.#deps;
    const { leader } = host.systemReplica;
    if (leader === undefined || leader === self || request.forwarded) sink.reply(requestId, NO_LEADER);
    else network.forward(leader, { ...request, forwarded: true }, sink, requestId);
  }

  #confirmLeadership(sink: ReplySink, requestId: number, then: () => void): void {
    const { clock, host } = this.#deps;
    const check: ReplySink = {
      reply: (_, response) => {
        // Not within the shard's own answer: `then` may propose an entry to the same shard.
        if (response === CONFIRMED) clock.endOfTurn(then);
        else sink.reply(requestId, refusalOf(response));
      },
    };
    host.systemReplica.reads.add(shardId(0), LEADERSHIP_CHECK, check, 0, clock.nowMs());
  }

  #decide<Request extends SystemRequest>(
    request: Request,
    handler: SystemRequestHandler<Request>,
    sink: ReplySink,
    requestId: number,
  ): void {
    const { host, pending } = this.#deps;
    const decision = handler.decide(request);
    if (decision.kind !== "proposal") {
      sink.reply(requestId, decision);
      return;
    }
    const { command, answer, fault, whenApplied } = decision;
    if (command === undefined) {
      pending.add(answer, sink, requestId);
      return;
    }
    const index = host.systemReplica.proposeRaw(encodeSystemCommand(command));
    if (index === undefined) {
      sink.reply(requestId, HANDING_OVER);
      return;
    }
    const outcome = () =>
      answer() ?? (host.systemReplica.appliedIndex >= index ? (fault?.() ?? whenApplied) : undefined);
    pending.add(outcome, sink, requestId);
  }
}

/** Why a check of leadership failed, in words about the system group. */
function refusalOf(response: ClientResponse): ClientResponse {
  if (response.kind !== "error" || response.error === "OVERLOADED") return response;
  return response.error === "NOT_LEADER" ? DEPOSED : UNCONFIRMED;
}
