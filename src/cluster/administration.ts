/**
 * What operators and joining nodes ask of the cluster. `handlers` has an entry for each request that the
 * system group decides: a new one needs its message in `protocol/`, an entry here, and a command in
 * `src/cli/`.
 */

import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { RequestTo } from "../../protocol/client/request-kinds.ts";
import { RESTORING } from "../../protocol/client/restore-messages.ts";
import { type ErrorName, errorResponse } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type {
  ChangeMember,
  ChangeReplica,
  ChangeRequirement,
  ChangeUser,
  ClientResponse,
  ErrorResponse,
  GroupLogRequest,
  Join,
  NodeStatus,
  Rebalance,
  RepairRequest,
} from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import type { Clock, Log } from "../env/env.ts";
import type { LeaderlessService } from "../leaderless/leaderless-service.ts";
import { parseAddress } from "../lib/address.ts";
import { failureResponse } from "../net/request-failure.ts";
import {
  concernedIndexes,
  isDesired,
  isFulfilled,
  planRequest,
  type ReplicaRequest,
} from "../placement/replica-requests.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import { tokenOf } from "./access/access-control.ts";
import type { Administrators } from "./access/administrators.ts";
import type { Requirements } from "./access/requirements.ts";
import type { Users } from "./access/users.ts";
import { catalogHandlers } from "./backup/catalog-requests.ts";
import { FunctionRequests, type FunctionRequestsDependencies } from "./function-requests.ts";
import { type Keyspaces, keyspaceHandlers } from "./keyspaces.ts";
import type { LeaderHints } from "./leader-hints.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import type { Membership } from "./membership/membership.ts";
import type { Recovery } from "./membership/recovery.ts";
import { PendingAnswers } from "./pending-answers.ts";
import type { Placement } from "./placement/placement.ts";
import { decideReplicaCount } from "./placement/replica-count-request.ts";
import { decideAutoSplit } from "./placement/split-request.ts";
import type { Restores } from "./restores.ts";
import { explainJoin } from "./status/join-explanation.ts";
import {
  faultOf,
  groupsOf,
  type ReplicaChange,
  type SystemCommand,
  USED_TOKEN,
} from "./system/cluster-metadata.ts";
import {
  type Proposal,
  type SystemRequest,
  type SystemRequestHandler,
  SystemRequests,
} from "./system/system-requests.ts";

/** The maximum number of log entries that one answer describes. */
const LOG_ENTRIES_MAX = 1000;
/** These refusals never change: names and incarnations are bound once. */
const FINAL_REFUSALS: ReadonlySet<ErrorName> = new Set<ErrorName>(["REMOVED", "WRONG_INCARNATION"]);
const REFUSED_DURING_RESTORE: ReadonlySet<AdministrationRequest["kind"]> = new Set([
  "createKeyspace",
  "changeKeyspace",
  "limitKeyspace",
  "setRedelivery",
  "dropKeyspace",
  "splitGroup",
  "changeIndexes",
]);
const DONE = { kind: "boolean", value: true } as const;

type AdministrationRequest = RequestTo<"administration" | "keyspaces">;

export interface AdministrationDependencies {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Log;
  readonly host: ReplicaHost;
  readonly membership: Membership;
  readonly keyspaces: Keyspaces;
  readonly leaders: Pick<LeaderHints, "leaderOf">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly placement: Placement;
  readonly recovery: Pick<Recovery, "begin">;
  readonly leaderless: Pick<LeaderlessService, "repair">;
  readonly users: Users;
  readonly administrators: Pick<Administrators, "approve">;
  readonly requirements: Requirements;
  readonly restores: Pick<Restores, "decide">;
  readonly sendToClients: FunctionRequestsDependencies["send"];
  readonly status: () => NodeStatus;
  /** How long a request may wait until its effect is visible. */
  readonly timeoutMs: number;
}

type Handlers = {
  readonly [Kind in SystemRequest["kind"]]: SystemRequestHandler<
    Extract<SystemRequest, { readonly kind: Kind }>
  >;
};

export class Administration {
  readonly #deps: AdministrationDependencies;
  readonly #pending: PendingAnswers;
  readonly #systemRequests: SystemRequests;
  readonly #leaderTransfer: LeaderTransfer;
  readonly #handlers: Handlers;
  #openWrites = 0;

  constructor(deps: AdministrationDependencies) {
    this.#deps = deps;
    this.#pending = new PendingAnswers(deps.clock, deps.host.time.pauses, deps.timeoutMs);
    this.#systemRequests = new SystemRequests({ ...deps, pending: this.#pending });
    this.#leaderTransfer = new LeaderTransfer({ ...deps, pending: this.#pending });
    this.#handlers = handlers(deps, this.#pending);
  }

  /** Whether a change of the functions or the search indexes has no response yet. */
  get hasWrites(): boolean {
    return this.#openWrites > 0;
  }

  execute(request: AdministrationRequest, sink: ReplySink, requestId: number): void {
    if (request.kind === "transferLeader") this.#leaderTransfer.execute(request, sink, requestId);
    else if (request.kind === "groupLog") sink.reply(requestId, this.#groupLog(request));
    else if (request.kind === "repair") sink.reply(requestId, this.#repair(request));
    else if (request.kind === "listUsers") sink.reply(requestId, this.#deps.users.list());
    else if (request.kind === "changeUser" && !request.forwarded)
      this.#changeUser(request, sink, requestId).catch((error: unknown) =>
        sink.reply(requestId, failureResponse(error, this.#deps.log)),
      );
    else if (request.kind === "changeRequirement") this.#changeRequirement(request, sink, requestId);
    else if (request.kind === "recover")
      this.#pending.add(this.#deps.recovery.begin(request), sink, requestId);
    else if (this.#deps.membership.metadata.restore?.isRunning && REFUSED_DURING_RESTORE.has(request.kind))
      sink.reply(requestId, RESTORING);
    else {
      const handler = this.#handlers[request.kind] as SystemRequestHandler;
      const isWrite = request.kind === "changeFunctions" || request.kind === "changeIndexes";
      this.#systemRequests.execute(request, handler, isWrite ? this.#counted(sink) : sink, requestId);
    }
  }

  #counted(sink: ReplySink): ReplySink {
    this.#openWrites++;
    return {
      reply: (requestId, response) => {
        this.#openWrites--;
        sink.reply(requestId, response);
      },
    };
  }

  /** Answers once this node has the change too, so that the user can authenticate here at once. */
  async #changeUser(request: ChangeUser, sink: ReplySink, requestId: number): Promise<void> {
    const { membership, users } = this.#deps;
    const prepared = await users.prepare(request);
    if (prepared.kind === "error") {
      sink.reply(requestId, prepared);
      return;
    }
    const current = () => membership.metadata.users.find(({ name }) => name === request.user);
    const before = current();
    const handler = this.#handlers.changeUser;
    const whenDone: ReplySink = {
      reply: (_id, response) => {
        if (response.kind !== "boolean" || !response.value) sink.reply(requestId, response);
        else this.#pending.add(() => (current() === before ? undefined : response), sink, requestId);
      },
    };
    this.#systemRequests.execute(prepared, handler, whenDone, 0);
  }

  /** Responds once this node has saved the change too, so that it can be restarted at once. */
  #changeRequirement(request: ChangeRequirement, sink: ReplySink, requestId: number): void {
    const { membership } = this.#deps;
    const isApplied = () =>
      (membership.metadata.requirements[request.name] === "required") === request.isRequired;
    const whenDone: ReplySink = {
      reply: (_id, response) => {
        if (response.kind === "error") sink.reply(requestId, response);
        else this.#pending.add(() => (isApplied() ? response : undefined), sink, requestId);
      },
    };
    this.#systemRequests.execute(request, this.#handlers.changeRequirement, whenDone, 0);
  }

  /** The cluster metadata has changed: requests may wait for that. */
  metadataChanged(): void {
    this.#pending.check();
  }

  #repair({ shard, sinceMs }: RepairRequest): ClientResponse {
    const { host, leaderless, leaders, membership } = this.#deps;
    if (host.replicaOf(shard)?.isLeader === true) return leaderless.repair(shard, sinceMs);
    const node = leaders.leaderOf(shard);
    const address = node === undefined ? undefined : membership.addressOf(node);
    if (node === undefined || address === undefined) {
      return errorResponse("UNAVAILABLE", `shard ${shard} has no leader now; try again`);
    }
    return errorResponse("NOT_LEADER", `${node} leads shard ${shard}`, { node, address });
  }

  #groupLog({ shard, limit }: GroupLogRequest): ClientResponse {
    const { host, membership, self } = this.#deps;
    const replica = shard === undefined ? host.systemReplica : host.replicaOf(shard);
    if (replica === undefined) {
      const exists = shard !== undefined && shard < membership.metadata.settings.shards;
      const message = exists ? `${self} has no replica of shard ${shard}` : `there is no shard ${shard}`;
      return errorResponse("BAD_REQUEST", message);
    }
    const log = { ...replica.describeLog(Math.min(limit, LOG_ENTRIES_MAX)), node: self };
    return { kind: "groupLog", log: { ...log, shard: shard ?? log.shard } };
  }
}

function handlers(deps: AdministrationDependencies, pending: PendingAnswers): Handlers {
  const { administrators, keyspaces, membership, placement, requirements, users } = deps;
  const functions = new FunctionRequests({
    clock: deps.clock,
    metadata: () => membership.metadata,
    term: () => deps.host.systemReplica.term,
    send: deps.sendToClients,
    onRevoked: () => deps.clock.endOfTurn(() => pending.check()),
  });
  return {
    readFunctions: { decide: (request) => functions.read(request) },
    changeFunctions: { decide: (request) => functions.change(request) },
    changeIndexes: { decide: (request) => functions.changeIndexes(request) },
    ...keyspaceHandlers(keyspaces, membership),
    ...catalogHandlers(deps),
    ...users.handlers,
    changeUser: {
      decide: (request) => {
        const decision = users.handlers.changeUser.decide(request);
        if (decision.kind !== "proposal" || !requirements.isEnforcedByAny("auth")) return decision;
        return administrators.approve(request) ?? decision;
      },
    },
    changeRequirement: requirements,
    changeRestore: deps.restores,
    splitGroup: { decide: (request) => placement.decideSplit(request, deps.timeoutMs) },
    setAutoSplit: { decide: (request) => decideAutoSplit(membership, request) },
    setReplicas: { decide: (request) => decideReplicaCount(membership, request) },
    changeMember: { decide: (request) => changeMember(membership, request) },
    changeReplica: { decide: (request) => changeReplica(membership, placement, request) },
    join: {
      answerLocally: (request) => {
        // This node may not have learned of the token yet, so only the leader can tell whether it is used.
        if (hasUsedToken(membership, request)) return undefined;
        const admission = membership.admission(request);
        const isFinal = "error" in admission && FINAL_REFUSALS.has(admission.error);
        return isFinal ? errorResponse(admission.error, admission.message) : undefined;
      },
      decide: (request) => join(membership, placement, request, requirements.inherited),
    },
    rebalance: {
      answerLocally: (request) => (request.dryRun ? dryRun(membership, placement) : undefined),
      decide: (_request: Rebalance) => {
        placement.driver.reconsider();
        placement.driver.tick();
        return { kind: "placement", placement: placement.status() };
      },
    },
  };
}

function changeMember(membership: Membership, request: ChangeMember): ClientResponse | Proposal {
  const answer = () => (membership.isDone(request) ? DONE : undefined);
  // A client that lost the first answer sends the request again.
  if (membership.isDone(request)) return DONE;
  const command = membership.change(request);
  if (typeof command === "string") return errorResponse("BAD_REQUEST", command);
  const fault = (): ErrorResponse | undefined => {
    const found = membership.change(request);
    return typeof found === "string" ? errorResponse("BAD_REQUEST", found) : undefined;
  };
  return { kind: "proposal", command, answer, fault };
}

function join(
  membership: Membership,
  placement: Placement,
  request: Join,
  requires: readonly string[],
): ClientResponse | Proposal {
  const answer = (): ClientResponse | undefined => {
    const cluster = membership.joined(request);
    if (cluster === undefined) return undefined;
    const explanation = explainJoin(membership.metadata, placement.view(), request.node);
    return { kind: "joined", cluster: { ...cluster, requires, explanation } };
  };
  const known = answer();
  if (known !== undefined) return known;
  if (hasUsedToken(membership, request)) return errorResponse("DENIED", USED_TOKEN);
  if (parseAddress(request.address) === undefined) {
    return errorResponse(
      "BAD_REQUEST",
      `the address of ${request.node} must be host:port, found "${request.address}"`,
    );
  }
  const admission = membership.admission(request);
  if ("error" in admission) return errorResponse(admission.error, admission.message);
  const token = tokenOf(request);
  const command: SystemCommand = token === undefined ? admission : { ...admission, token };
  const fault = (): ErrorResponse | undefined => {
    const found = membership.admission(request);
    return "error" in found ? errorResponse(found.error, found.message) : undefined;
  };
  return { kind: "proposal", command, answer, fault };
}

/** A used token only repeats its join. It must not move a member, or learn the incarnation of one. */
function hasUsedToken({ metadata }: Membership, request: Join): boolean {
  const token = tokenOf(request);
  return token !== undefined && !metadata.tokens.some(({ hash }) => hash === token);
}

function dryRun(membership: Membership, placement: Placement): ClientResponse {
  if (membership.metadata.clusterId === "") {
    return errorResponse("UNAVAILABLE", "the cluster is not bootstrapped yet; try again");
  }
  return { kind: "placement", placement: placement.status() };
}

function changeReplica(
  membership: Membership,
  placement: Placement,
  request: ChangeReplica,
): ClientResponse | Proposal {
  const { metadata } = membership;
  const { action, node, shard } = request;
  if (shard !== undefined && shard >= metadata.shards.length)
    return errorResponse("BAD_REQUEST", `there is no shard ${shard}`);
  const groups = groupsOf(metadata.shards);
  const groupIndex = shard === undefined ? undefined : groups.indexOf(metadata.shards[shard]!);
  const replicaRequest: ReplicaRequest = { action, node, groupIndex };
  const plan = planRequest(placement.view(), replicaRequest);
  if (plan.kind === "refused") return errorResponse("BAD_REQUEST", plan.message);
  if (plan.kind === "later") return errorResponse("UNAVAILABLE", plan.message);
  const changes = plan.changes.map(({ groupIndex: at, ...change }) => {
    const { shards, version } = groups[at]!;
    return { ...change, shard: shard ?? shards.first, version };
  });
  const command: SystemCommand = { kind: "changeReplicas", changes };
  const fault = faultOf(metadata, command);
  if (fault !== undefined) return errorResponse("BAD_REQUEST", fault);
  // `metadata.shards` has one replica set for each shard, so its indexes are shard numbers.
  const pendingShards = new Set(
    shard === undefined ? concernedIndexes(replicaRequest, metadata.shards) : [shard],
  );
  return {
    kind: "proposal",
    command: changes.length === 0 ? undefined : command,
    answer: () => replicaAnswer(membership, replicaRequest, pendingShards, changes),
  };
}

/**
 * The answer once the request is fulfilled in every shard. A shard counts from the moment it is fulfilled,
 * and is removed from `pendingShards`: placement may change it again before the last shard has followed.
 */
function replicaAnswer(
  { metadata: { shards } }: Membership,
  request: ReplicaRequest,
  pendingShards: Set<number>,
  changes: readonly ReplicaChange[],
): ClientResponse | undefined {
  for (const shard of pendingShards) if (isFulfilled(request, shards[shard]!)) pendingShards.delete(shard);
  if (pendingShards.size === 0) return DONE;
  const overtaken = changes.find(({ shard, version }) => {
    return (
      pendingShards.has(shard) && shards[shard]!.version > version && !isDesired(request, shards[shard]!)
    );
  });
  if (overtaken === undefined) return undefined;
  return errorResponse(
    "UNAVAILABLE",
    `another request changed the replicas of shard ${overtaken.shard} first; try again`,
  );
}
