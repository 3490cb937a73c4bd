import { errorResponse } from "../../protocol/errors.ts";
import { INDEX_ZERO, type KeyspaceId, type NodeId, type ShardId } from "../../protocol/ids.ts";
import type {
  ClientResponse,
  Consistency,
  QuorumLevel,
  QuorumSettings,
  ReadRequest,
  Scan,
  WriteRequest,
} from "../../protocol/messages.ts";
import type { Engine } from "../storage/engine.ts";
import { decodeRecord } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import type { Actor } from "./core/version.ts";
import { NO_FEED, REPLICAS_UNKNOWN, UNREADABLE, unreachable } from "./errors.ts";
import { explainKey } from "./key-versions.ts";
import { KeyWriter } from "./key-writer.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import type { Questions } from "./questions.ts";
import { ReadCoordinator, type ReadObserver } from "./read-coordinator.ts";
import { type KeyRead, responseToRead } from "./read-results.ts";
import type { Acknowledgement } from "./record-store.ts";
import type { Place, ReplicaMessage } from "./replica-messages.ts";
import { restoreRecords } from "./restored-records.ts";
import { ScanCoordinator } from "./scan-coordinator.ts";
import { WriteCoordinator } from "./write-coordinator.ts";

/** The requests that can name a leaderless keyspace. */
export type KeyspaceRequest = WriteRequest | Exclude<ReadRequest, { kind: "readKeys" }>;

export interface CoordinatorDependencies {
  readonly context: LeaderlessContext;
  readonly actor: Actor;
  readonly engine: Engine;
  readonly questions: Questions;
  readonly takeId: () => number;
}

type ReplicaResponse = Extract<ReplicaMessage, { readonly kind: "written" | "record" | "page" | "refused" }>;

/**
 * Executes clients' requests on leaderless keyspaces: sends them to the replicas, and collects the responses.
 */
export class LeaderlessCoordinator {
  readonly #deps: CoordinatorDependencies;
  readonly #context: LeaderlessContext;
  readonly #writes: WriteCoordinator;
  readonly #reads: ReadCoordinator;
  readonly #writer: KeyWriter;
  readonly #scans: ScanCoordinator;

  constructor(deps: CoordinatorDependencies) {
    const { takeId } = deps;
    this.#deps = deps;
    this.#context = deps.context;
    this.#writes = new WriteCoordinator(this.#context, takeId);
    this.#reads = new ReadCoordinator(this.#context, this.#writes, takeId);
    this.#writer = new KeyWriter(this.#context, deps.actor, this.#reads, this.#writes);
    this.#scans = new ScanCoordinator(this.#context, this.#writes, takeId);
  }

  execute(shard: ShardId, request: KeyspaceRequest, reply: (response: ClientResponse) => void): void {
    const sets = this.#context.setsOf(shard);
    const { keyspace } = request as { readonly keyspace?: KeyspaceId };
    const settings = keyspace === undefined ? undefined : this.#context.settingsOf(keyspace);
    if (sets === undefined || settings === undefined) {
      reply(REPLICAS_UNKNOWN);
      return;
    }
    switch (request.kind) {
      case "openSession":
        reply(
          errorResponse("BAD_REQUEST", "a leaderless keyspace has no sessions; send the write without one"),
        );
        return;
      case "call":
      case "query":
        reply(
          errorResponse("BAD_REQUEST", "a leaderless keyspace has no leader that could run this command"),
        );
        return;
      case "clear":
        reply(
          errorResponse(
            "BAD_REQUEST",
            "a leaderless keyspace can't be emptied; drop it, and create it again",
          ),
        );
        return;
      case "getWithRevision":
      case "transaction":
        reply(
          errorResponse(
            "BAD_REQUEST",
            "a leaderless keyspace has no revisions, transactions or locks; use one of the mode raft",
          ),
        );
        return;
      case "openSnapshot":
        reply(errorResponse("BAD_REQUEST", "a leaderless keyspace has no snapshots; scan without one"));
        return;
      case "watchStart":
        reply(NO_FEED);
        return;
      case "get":
      case "exists":
      case "ttl":
        this.#read(shard, request, sets, settings, reply);
        return;
      case "explain":
        void explainKey(
          this.#context,
          this.#deps.engine,
          this.#deps.questions,
          this.#placeOf(shard, request.keyspace!, request.key),
          sets,
        )
          .catch(this.#context.failureResponse)
          .then(reply);
        return;
      case "scan":
        this.#scan(request, sets, levelOfRead(request.consistency, settings), reply);
        return;
      case "count":
        reply(errorResponse("BAD_REQUEST", "a leaderless keyspace has no counters; scan it"));
        return;
      case "search":
        reply(errorResponse("BAD_REQUEST", "a leaderless keyspace has no search indexes"));
        return;
      case "restoreData":
        restoreRecords({ context: this.#context, writes: this.#writes }, request, sets, settings, reply);
        return;
      case "batch":
        this.#writer.writeBatch(shard, request, sets, settings, reply);
        return;
      default:
        this.#writer.write(shard, request, sets, settings, reply);
    }
  }

  received(from: NodeId, message: ReplicaResponse): void {
    switch (message.kind) {
      case "written":
        this.#writes.written(message.id, from);
        return;
      case "record":
        if (message.isIncomplete) this.#reads.refused(message.id, from, INDEX_ZERO);
        else this.#reads.answered(message.id, from, message.record);
        return;
      case "page":
        this.#scans.answered(message.id, from, message);
        return;
      case "refused":
        this.#writes.refused(message.id, from, message.reason, message.version);
        this.#reads.refused(message.id, from, message.version);
        this.#scans.refused(message.id, from, message.version);
    }
  }

  /** This node's own disk has stored a record or hint of a write, or has refused it. */
  stored({ hintFor, id }: Acknowledgement, isDurable: boolean): void {
    const { self } = this.#context;
    if (hintFor !== undefined) this.#writes.hinted(id, hintFor, isDurable);
    else if (isDurable) this.#writes.written(id, self);
    else this.#writes.refused(id, self, "readOnly", INDEX_ZERO);
  }

  disconnected(node: NodeId): void {
    this.#writes.disconnected(node);
    this.#reads.disconnected(node);
    this.#scans.disconnected(node);
  }

  endTurn(): void {
    this.#reads.endTurn();
    this.#writer.endTurn();
  }

  /** Fails the requests that began before `startedMs`, and resends the unanswered messages of the others. */
  tick(startedMs: number, nowMs: number): void {
    // Expiry comes first: after a long pause of this process, old messages must not be sent again.
    this.#writes.expire(startedMs);
    this.#reads.expire(startedMs);
    this.#scans.expire(startedMs);
    this.#writes.resend(nowMs);
    this.#reads.resend(nowMs);
    this.#scans.resend(nowMs);
  }

  #read(
    shard: ShardId,
    request: KeyRead,
    sets: QuorumSets,
    settings: QuorumSettings,
    reply: (response: ClientResponse) => void,
  ): void {
    const level = levelOfRead(request.consistency, settings);
    const place = this.#placeOf(shard, request.keyspace!, request.key);
    const observer: ReadObserver = {
      read: (bytes) => {
        let response: ClientResponse;
        try {
          response = responseToRead(
            request,
            settings.conflicts,
            bytes && decodeRecord(bytes),
            this.#context.clock.wallMs(),
          );
        } catch (error) {
          response = this.#context.failureResponse(error);
        }
        reply(response);
      },
      failed: (isUnreadable) => reply(isUnreadable ? UNREADABLE : unreachable(sets, level, "try again")),
    };
    this.#reads.read(place, sets, level, observer);
  }

  #scan(scan: Scan, sets: QuorumSets, level: QuorumLevel, reply: (response: ClientResponse) => void): void {
    if (scan.snapshot !== undefined) {
      reply(errorResponse("BAD_REQUEST", "a leaderless keyspace has no snapshots; scan without one"));
      return;
    }
    this.#scans.scan(scan, sets, level, (response) =>
      reply(response ?? unreachable(sets, level, "try again")),
    );
  }

  /** The key is copied: it is a part of the request's frame. */
  #placeOf(shard: ShardId, keyspace: KeyspaceId, key: Uint8Array): Place {
    return { shard, keyspace, key: key.slice() };
  }
}

function levelOfRead(consistency: Consistency, settings: QuorumSettings): QuorumLevel {
  if (consistency === "stale") return "one";
  return consistency === "linearizable" || consistency === "lease" ? settings.read : consistency;
}
