/**
 * Carries out CLIENT PAUSE and CLIENT UNPAUSE. The pause is part of the cluster metadata, so it outlasts
 * restarts and reaches nodes that join. Each node holds back its own clients (`src/server/pause-gate.ts`).
 *
 * The client's node asks the leader of the system group to commit the pause. It then asks every node to
 * confirm that it knows the pause, and that its earlier writes have ended. It asks twice, because a write
 * that one node has given up on may reach the log of a node that has confirmed already.
 */
import { decodeObject } from "../../protocol/cbor-object.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { LEVEL_10 } from "../../protocol/feature-level.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { ClientResponse, RedisClients } from "../../protocol/messages.ts";
import { storedPauseSchema } from "../../protocol/stored-pause.ts";
import type { Clock } from "../env/env.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import type { Replica } from "../replica/replica.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { Membership } from "./membership/membership.ts";
import { PendingAnswers } from "./pending-answers.ts";
import { encodeSystemCommand } from "./system/system-encoding.ts";

export interface PauseRequestsDependencies {
  readonly clock: Clock;
  readonly host: ReplicaHost;
  readonly membership: Pick<Membership, "metadata" | "nodes">;
  readonly isReachable: (node: NodeId) => boolean;
  /** Whether this node is forwarding or coordinating a write. */
  readonly hasWrites: () => boolean;
  readonly send: (request: RedisClients, sink: ReplySink) => void;
  readonly timeoutMs: number;
}

const NOTHING = new Uint8Array(0);
const DONE: ClientResponse = { kind: "boolean", value: true };
const TOO_OLD = errorResponse(
  "BAD_REQUEST",
  "a pause needs all nodes to run Flotilla 0.10.0 or later; nothing was paused",
);
const NO_LEADER = errorResponse("UNAVAILABLE", "the system group has no leader now; try again");

export class PauseRequests {
  readonly #deps: PauseRequestsDependencies;
  readonly #pending: PendingAnswers;

  constructor(deps: PauseRequestsDependencies) {
    this.#deps = deps;
    this.#pending = new PendingAnswers(deps.clock, deps.host.time.pauses, deps.timeoutMs);
  }

  /** Returns `false` if the request has another subject. */
  execute({ subject, name }: RedisClients, sink: ReplySink, requestId: number): boolean {
    if (subject === "pause") void this.#change(name).then((response) => sink.reply(requestId, response));
    else if (subject === "commitPause") this.#commit(name, sink, requestId);
    else if (subject === "confirmPause") this.#confirm(Number(fromUtf8(name)), sink, requestId);
    else return false;
    return true;
  }

  async #change(encoded: Uint8Array): Promise<ClientResponse> {
    const { host, isReachable, membership } = this.#deps;
    const begins = encoded.length > 0;
    if (membership.metadata.featureLevel.level < LEVEL_10.level) return begins ? TOO_OLD : DONE;
    const missing = begins ? membership.nodes.find(({ id }) => !isReachable(id)) : undefined;
    if (missing !== undefined)
      return errorResponse(
        "BAD_REQUEST",
        `a pause needs all nodes, and ${missing.id} is not reachable; nothing was paused`,
      );
    const { leader } = host.systemReplica;
    const committed = leader === undefined ? NO_LEADER : await this.#ask(leader, "commitPause", encoded);
    if (committed.kind !== "integer" || !begins) return committed;
    const version = utf8(String(committed.value));
    return (await this.#confirmAll(version)) ?? (await this.#confirmAll(version)) ?? DONE;
  }

  /** Returns an error unless all nodes confirm. */
  async #confirmAll(version: Uint8Array): Promise<ClientResponse | undefined> {
    const { nodes } = this.#deps.membership;
    const responses = await Promise.all(nodes.map(({ id }) => this.#ask(id, "confirmPause", version)));
    const missing = nodes.find((_, at) => responses[at]!.kind === "error");
    return (
      missing &&
      errorResponse(
        "TIMEOUT",
        `${missing.id} has not confirmed the pause, so writes may still take effect; repeat the command, or end the pause with CLIENT UNPAUSE`,
      )
    );
  }

  #ask(node: NodeId, subject: RedisClients["subject"], name: Uint8Array): Promise<ClientResponse> {
    return new Promise((resolve) =>
      this.#deps.send(
        { kind: "redisClients", node, subject, name, content: NOTHING },
        { reply: (_id, response) => resolve(response) },
      ),
    );
  }

  /** Responds with a version of the metadata that includes the command. */
  #commit(encoded: Uint8Array, sink: ReplySink, requestId: number): void {
    const { host, membership } = this.#deps;
    const replica = host.systemReplica;
    const { term } = replica;
    const fields = encoded.length === 0 ? {} : { pause: storedPauseSchema(decodeObject(encoded), "pause") };
    const index = replica.proposeRaw(encodeSystemCommand({ kind: "pauseClients", ...fields }));
    const answer = (): ClientResponse | undefined => {
      if (index === undefined) return NO_LEADER;
      // In a later term, another entry may have taken the index. The request then times out.
      if (replica.term !== term || replica.appliedIndex < index) return undefined;
      return { kind: "integer", value: BigInt(membership.metadata.version) };
    };
    this.#pending.add(answer, sink, requestId);
  }

  /** Waits for the metadata, then for the writes in flight, and then for the entries that they have left. */
  #confirm(version: number, sink: ReplySink, requestId: number): void {
    const { hasWrites, host, membership } = this.#deps;
    let lastIndexes: ReadonlyMap<Replica, number> | undefined;
    const answer = (): ClientResponse | undefined => {
      if (lastIndexes === undefined) {
        if (membership.metadata.version < version || hasWrites() || host.replicas.some(hasUnanswered))
          return undefined;
        lastIndexes = new Map(host.replicas.map((replica) => [replica, replica.status().lastIndex]));
      }
      const isApplied = (replica: Replica): boolean =>
        replica.appliedIndex >= Math.min(lastIndexes!.get(replica) ?? 0, replica.status().lastIndex);
      return host.replicas.every(isApplied) ? DONE : undefined;
    };
    this.#pending.add(answer, sink, requestId);
  }
}

function hasUnanswered({ writes, locks }: Replica): boolean {
  return writes.limitedCount > 0 || (locks.held?.waiting ?? 0) > 0;
}
