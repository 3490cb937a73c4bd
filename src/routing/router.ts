/**
 * The router finds the part that serves a request: the group of its key, all groups, this node itself, or the
 * cluster's administration. Requests of all protocols pass the router.
 *
 * For example, a Redis client of node n2 sends `HSET user:1 name Ada`, which arrives here as a `call`:
 *
 * 1. The router checks the keyspace and the user, and hashes `user:1` to a slot and so to
 *    a shard.
 * 2. `Forwarder` asks the keyspace's `Mode` for the node that executes the shard's requests. For `RaftMode`
 *    that is the leader, n1.
 * 3. `ForwardingQueue` stamps the write with a session, sends it to n1, and keeps it until the response
 *    arrives. If n1 fails, the queue sends it to the next leader, and the stamp prevents a second execution.
 * 4. On n1, `executeForPeer` takes the same steps, and `RaftMode` passes the write to the replica
 *    (`src/replica`).
 *
 * A client of the binary protocol gets NOT_LEADER instead of step 3, and connects to the leader itself. The
 * router does not divide a write among groups: an atomic one goes to the coordinator
 * (`coordinator-router.ts`). Nor does it keep the order of requests to different groups.
 */

import type { AtomicRequest } from "../../protocol/client/coordinated.ts";
import type { CompareShard, MaintainDisk } from "../../protocol/client/damage-requests.ts";
import type { DirectQuery } from "../../protocol/client/direct-query.ts";
import { withoutPop } from "../../protocol/client/local-pipeline.ts";
import type { Caller } from "../../protocol/client/request-context.ts";
import type { ReplySink, RequestHandler, Routing } from "../../protocol/client/request-handler.ts";
import { REQUEST_KINDS, type RequestTo } from "../../protocol/client/request-kinds.ts";
import { bytesOfRequest } from "../../protocol/client/request-memory.ts";
import { longestValueOf, refusalOfSize } from "../../protocol/client/request-size.ts";
import type { PreviewSplit } from "../../protocol/client/split-preview.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type KeyspaceId, type ShardId, shardId } from "../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type {
  Activity,
  Batch,
  ClientRequest,
  ClientResponse,
  Get,
  InKeyspace,
  QueueStatus,
  RedisClients,
  Scan,
  TopologyRequest,
} from "../../protocol/messages.ts";
import {
  type ShardRange,
  scanFieldsOf,
  shardRange,
  singleShards,
  widthOf,
} from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";
import { FIXED_LIMITS } from "../../protocol/step-limits.ts";
import type { AccessControl } from "../cluster/access/access-control.ts";
import type { Administration } from "../cluster/administration.ts";
import type { BackupService } from "../cluster/backup/backup-service.ts";
import type { Keyspaces } from "../cluster/keyspaces.ts";
import { partLimit } from "../data/scan-pages.ts";
import type { Clock } from "../env/env.ts";
import { NO_FEED } from "../leaderless/errors.ts";
import { unreachable } from "../lib/assert.ts";
import type { ScanSnapshots } from "../replica/read/scan-snapshots.ts";
import type { Stalls } from "../time/stalls.ts";
import type { CoordinatorRouter } from "./coordinator-router.ts";
import type { FeedRouter } from "./feed-router.ts";
import type { Forwarder } from "./forwarder.ts";
import { GatherScan } from "./gather-scan.ts";
import { NewKeyspaces } from "./new-keyspaces.ts";
import { ScanLimiter, type ScanLimits } from "./scan-limiter.ts";

export interface RouterDependencies {
  /** Returns the number of shards, or 0 while this node has no cluster metadata that lists them. */
  readonly shards: () => number;
  /**
   * Returns the shards of each Raft group according to the cluster metadata, which may lag behind a split.
   */
  readonly groups: () => readonly ShardRange[];
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  readonly stalls: Pick<Stalls, "isCatchingUp">;
  /** How long a request waits for this node to learn of its keyspace, which may have just been created. */
  readonly newKeyspaceWaitMs: number;
  readonly forwarder: Forwarder;
  readonly coordinator: CoordinatorRouter;
  readonly feed: FeedRouter;
  readonly scanLimits: { readonly gathers: ScanLimits; readonly shardScans: ScanLimits };
  readonly topology: (request: TopologyRequest) => ClientResponse;
  readonly nodeStatus: () => ClientResponse;
  /** This node's part of the status of the cluster. It names key prefixes, so it is only for peers. */
  readonly memberStatus: () => ClientResponse;
  readonly previewSplit: (request: PreviewSplit) => Promise<ClientResponse>;
  readonly activity: (request: Activity) => ClientResponse;
  readonly administration: Administration;
  readonly backups: Pick<BackupService, "execute">;
  readonly snapshots: Pick<ScanSnapshots, "scan" | "close">;
  readonly keyspaces: Pick<Keyspaces, "refusal" | "slotOf" | "quorumSettings">;
  readonly stepLimits: () => StepLimits;
  readonly access: Pick<AccessControl, "authorize">;
  readonly redisClients: (request: RedisClients, sink: ReplySink, requestId: number) => void;
  readonly compareShard: (request: CompareShard) => Promise<ClientResponse>;
  readonly maintainDisk: (request: MaintainDisk, sink: ReplySink, requestId: number) => void;
  /** Asks the other nodes for their status, and replies when they have answered or a deadline has passed. */
  readonly clusterStatus: (caller: Caller | undefined, sink: ReplySink, requestId: number) => void;
}

const PONG: ClientResponse = { kind: "pong" };
const BOOTSTRAPPING = errorResponse(
  "UNAVAILABLE",
  "this node knows of no shards yet: it has just joined, or the cluster is bootstrapping",
);
const BATCH_ACROSS_SHARDS = errorResponse(
  "CROSS_SHARD",
  "the keys of a batch must lie in one shard; give them the same {hash tag}",
);
/** `bytesOfRequest` counts each key with some bytes more than a frame does. */
const BATCH_MARGIN_BYTES = 1024 * 1024;
const SNAPSHOT_WITHOUT_SHARD = errorResponse(
  "BAD_REQUEST",
  "a scan of a snapshot must name the snapshot's shard",
);
const NO_CONNECTION = errorResponse("BAD_REQUEST", "only the connection of a client can authenticate");
const SCAN_OF_ONE_SHARD = errorResponse(
  "BAD_REQUEST",
  "a scan of a snapshot or of a leaderless keyspace cannot name a range of shards",
);

export class Router implements RequestHandler {
  readonly #deps: RouterDependencies;

  /** Limits the scans of all shards. */
  readonly #gathers: ScanLimiter;
  /**
   * Limits the scans that read a single shard or group. A scan of all shards sends such scans to other nodes
   * and waits for them. If both kinds shared one limiter, two nodes could deadlock.
   */
  readonly #shardScans: ScanLimiter;

  readonly #newKeyspaces: NewKeyspaces;

  constructor(deps: RouterDependencies) {
    this.#deps = deps;
    this.#newKeyspaces = new NewKeyspaces(
      deps.clock,
      (keyspace) => deps.keyspaces.refusal(keyspace)?.error !== "UNAVAILABLE",
      deps.newKeyspaceWaitMs,
      (request, sink, requestId, routing) => this.#admit(request, sink, requestId, routing, false),
    );
    const { gathers, shardScans } = deps.scanLimits;
    this.#gathers = new ScanLimiter(gathers, deps.clock, (scan, sink, requestId) =>
      this.#gather(scan, this.#rangesOf(scan.keyspace), sink, requestId),
    );
    this.#shardScans = new ScanLimiter(shardScans, deps.clock, (scan, sink, requestId, routing) => {
      if (scan.snapshot !== undefined) this.#scanSnapshot(scan, sink, requestId, routing);
      else deps.forwarder.execute(scan.shard!, scan, sink, requestId, routing);
    });
  }

  get queues(): readonly QueueStatus[] {
    return [this.#gathers.queue("waitingGathers"), this.#shardScans.queue("waitingShardScans")];
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    const refusal = this.#refusalOfSize(request);
    if (refusal !== undefined) sink.reply(requestId, refusal);
    else this.#admit(request, sink, requestId, routing, routing === "forward");
  }

  answerAtOnce(request: Get | DirectQuery): ClientResponse | undefined {
    const { key, keyspace } = request;
    if (this.#isBootstrapping(request)) return undefined;
    if (keyspace !== undefined && this.#deps.keyspaces.refusal(keyspace) !== undefined) return undefined;
    return this.#deps.forwarder.answerAtOnce(this.#shardOf(key, keyspace), request);
  }

  /**
   * Executes a request that another node has forwarded. The sender may have newer cluster metadata than this
   * node, so a request for an unknown keyspace waits until the keyspace is known. Refusing the
   * request would let later requests overtake its retry.
   */
  executeForPeer(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    if (request.kind === "status" && request.scope === "node")
      sink.reply(requestId, this.#deps.memberStatus());
    else this.#admit(routing === "relay" ? this.#toRelay(request) : request, sink, requestId, routing, true);
  }

  /** The leader cannot know that a pop has waited in this node's socket, while its client may have left. */
  #toRelay(request: ClientRequest): ClientRequest {
    return request.kind === "call" && this.#deps.stalls.isCatchingUp ? withoutPop(request) : request;
  }

  /**
   * Executes the request, unless its keyspace is unknown or unusable. If `mayWait` is set and this node has
   * not heard of the keyspace yet, the request waits instead of failing.
   */
  #admit(
    request: ClientRequest,
    sink: ReplySink,
    requestId: number,
    routing: Routing,
    mayWait: boolean,
  ): void {
    const { keyspace } = request as InKeyspace;
    const refusal = keyspace === undefined ? undefined : this.#deps.keyspaces.refusal(keyspace);
    const isNew =
      keyspace !== undefined && (refusal?.error === "UNAVAILABLE" || this.#newKeyspaces.hasWaiting(keyspace));
    if (this.#isBootstrapping(request)) sink.reply(requestId, BOOTSTRAPPING);
    else if (mayWait && isNew) this.#newKeyspaces.add(keyspace, request, sink, requestId, routing);
    else if (refusal !== undefined) sink.reply(requestId, refusal);
    else this.#route(request, sink, requestId, routing);
  }

  /** Leaderless keyspaces keep the fixed limits. */
  #refusalOfSize(request: ClientRequest): ClientResponse | undefined {
    if (request.kind !== "batch" && longestValueOf(request) <= VALUE_BYTES_MAX) return undefined;
    const isLeaderless = this.#isLeaderless((request as InKeyspace).keyspace);
    const limits = isLeaderless ? FIXED_LIMITS : this.#deps.stepLimits();
    const refusal = refusalOfSize(request, limits);
    if (refusal !== undefined || bytesOfRequest(request) <= limits.commandBytesMax + BATCH_MARGIN_BYTES)
      return refusal;
    return errorResponse(
      "TOO_LARGE",
      `the keys and values of a batch may have at most ${limits.commandBytesMax} bytes${limits.remedy}`,
    );
  }

  #isBootstrapping(request: ClientRequest): boolean {
    return this.#deps.shards() === 0 && REQUEST_KINDS[request.kind].needsShards;
  }

  #route(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    const { access, administration, coordinator, forwarder, keyspaces } = this.#deps;
    const denial = access.authorize(request);
    if (denial !== undefined) {
      // These requests may name a keyspace by id, but permissions use names. So `authorize` denies them
      // if this node does not know the id yet. Reply with the error for an unknown keyspace then, so that the
      // client retries.
      const hasId =
        request.kind === "dropKeyspace" ||
        request.kind === "changeKeyspace" ||
        request.kind === "limitKeyspace" ||
        request.kind === "setRedelivery";
      const refusal = hasId && request.id !== undefined ? keyspaces.refusal(request.id) : undefined;
      sink.reply(requestId, refusal ?? denial);
      return;
    }
    if (request.isCoordinated) {
      coordinator.toCoordinator(request as AtomicRequest, sink, requestId, routing);
      return;
    }
    // The casts are safe, because the type `RequestTo` is derived from `REQUEST_KINDS`.
    switch (REQUEST_KINDS[request.kind].target) {
      case "key": {
        const onKey = request as RequestTo<"key">;
        const home = this.#shardOf(onKey.key, onKey.keyspace);
        if (onKey.kind === "transaction")
          coordinator.toGroupOrCoordinator(home, onKey, sink, requestId, routing);
        else forwarder.execute(home, onKey, sink, requestId, routing);
        break;
      }
      case "participant":
        coordinator.toParticipant(request as RequestTo<"participant">, sink, requestId, routing);
        break;
      case "batch":
        this.#batch(request as RequestTo<"batch">, sink, requestId, routing);
        break;
      case "scan":
        this.#scan(request as RequestTo<"scan">, sink, requestId, routing);
        break;
      case "shard": {
        const onShard = request as RequestTo<"shard">;
        if (this.#refusesShard(onShard.shard, sink, requestId)) return;
        forwarder.execute(onShard.shard, onShard, sink, requestId, routing);
        break;
      }
      case "feed": {
        const changes = request as RequestTo<"feed">;
        if (this.#refusesShard(shardId(changes.from.shards.end - 1), sink, requestId)) return;
        if (this.#isLeaderless(changes.keyspace)) sink.reply(requestId, NO_FEED);
        else this.#deps.feed.execute(changes, sink, requestId, routing);
        break;
      }
      case "keyspaces":
      case "administration":
        administration.execute(request as RequestTo<"keyspaces" | "administration">, sink, requestId);
        break;
      case "backup":
        this.#deps.backups.execute(request as RequestTo<"backup">, sink, requestId);
        break;
      case "node":
        this.#answerHere(request as RequestTo<"node">, sink, requestId);
    }
  }

  /** Wakes the administration requests that wait for a change of the cluster metadata. */
  metadataChanged(): void {
    this.#deps.administration.metadataChanged();
  }

  leaderChanged(shard: ShardId): void {
    this.#deps.coordinator.leaderChanged(shard);
  }

  #answerHere(request: RequestTo<"node">, sink: ReplySink, requestId: number): void {
    switch (request.kind) {
      case "ping":
        sink.reply(requestId, PONG);
        break;
      case "topology":
        sink.reply(requestId, this.#deps.topology(request));
        break;
      case "status":
        if (request.scope === "node") sink.reply(requestId, this.#deps.nodeStatus());
        else this.#deps.clusterStatus(request.caller, sink, requestId);
        break;
      case "activity":
        sink.reply(requestId, this.#deps.activity(request));
        break;
      case "previewSplit":
        void this.#deps.previewSplit(request).then((response) => sink.reply(requestId, response));
        break;
      case "closeSnapshot":
        sink.reply(requestId, { kind: "boolean", value: this.#deps.snapshots.close(request.snapshot) });
        break;
      case "redisClients":
        this.#deps.redisClients(request, sink, requestId);
        break;
      case "compareShard":
        void this.#deps.compareShard(request).then((response) => sink.reply(requestId, response));
        break;
      case "maintainDisk":
        this.#deps.maintainDisk(request, sink, requestId);
        break;
      case "authenticate":
        sink.reply(requestId, NO_CONNECTION);
        break;
      default:
        unreachable(request, "a request that the node answers itself");
    }
  }

  #shardOf(key: Uint8Array, keyspace: KeyspaceId | undefined): ShardId {
    const { keyspaces, shards } = this.#deps;
    const slot = keyspace === undefined ? undefined : keyspaces.slotOf(keyspace);
    return shardOfSlot(slot ?? slotOf(key), shards());
  }

  #batch(request: Batch, sink: ReplySink, requestId: number, routing: Routing): void {
    const first = request.entries[0];
    if (first === undefined) {
      sink.reply(requestId, errorResponse("BAD_REQUEST", "the batch has no entries"));
      return;
    }
    const { keyspace, entries } = request;
    const { coordinator } = this.#deps;
    const home = this.#shardOf(first.key, keyspace);
    // Only the leader may reject a batch whose keys are in several groups. The batch could be a retry, and a
    // split could have separated its keys since the first attempt. A retry must get the response that the
    // leader has stored.
    const leaderChecks = !this.#isLeaderless(keyspace);
    if (leaderChecks || entries.every(({ key }) => this.#shardOf(key, keyspace) === home)) {
      coordinator.toGroupOrCoordinator(home, request, sink, requestId, routing);
    } else sink.reply(requestId, BATCH_ACROSS_SHARDS);
  }

  #isLeaderless(keyspace: KeyspaceId | undefined): boolean {
    return keyspace !== undefined && this.#deps.keyspaces.quorumSettings(keyspace) !== undefined;
  }

  #scan(request: Scan, sink: ReplySink, requestId: number, routing: Routing): void {
    const { snapshot, shard, shardEnd, keyspace } = request;
    if (snapshot !== undefined && shard === undefined) sink.reply(requestId, SNAPSHOT_WITHOUT_SHARD);
    else if (shardEnd !== undefined && (snapshot !== undefined || this.#isLeaderless(keyspace)))
      sink.reply(requestId, SCAN_OF_ONE_SHARD);
    else if (shard === undefined) this.#gathers.run(request, sink, requestId, routing);
    else if (!this.#refusesShard(shardId((shardEnd ?? shard + 1) - 1), sink, requestId))
      this.#shardScans.run(request, sink, requestId, routing);
  }

  /**
   * Scans a snapshot, which exists only on the node that opened it. That may be this node, even if it is not
   * the leader, so look here first. If the snapshot is not here and `routing` is `forward`, forward the scan
   * to the leader.
   */
  #scanSnapshot(scan: Scan, sink: ReplySink, requestId: number, routing: Routing): void {
    const { forwarder, snapshots } = this.#deps;
    const reply = (id: number, response: ClientResponse): void => {
      const isMissing = response.kind === "error" && response.error === "SNAPSHOT_GONE";
      if (isMissing && routing === "forward") forwarder.execute(scan.shard!, scan, sink, id, routing);
      else sink.reply(id, response);
    };
    snapshots.scan(scan, { reply }, requestId);
  }

  /** The fewest ranges of shards that a scan of the keyspace must request. */
  #rangesOf(keyspace: KeyspaceId | undefined): readonly ShardRange[] {
    const { keyspaces, groups, shards } = this.#deps;
    const slot = keyspace === undefined ? undefined : keyspaces.slotOf(keyspace);
    if (slot !== undefined) return [shardRange(shardOfSlot(slot, shards()))];
    return this.#isLeaderless(keyspace) ? singleShards(shards()) : groups();
  }

  /**
   * Scans each range on its leader, and merges the results. If a range spans groups because of a recent
   * split, the scan starts again with one request per shard.
   */
  #gather(request: Scan, ranges: readonly ShardRange[], sink: ReplySink, requestId: number): void {
    const shards = ranges.reduce((sum, range) => sum + widthOf(range), 0);
    const reply = (id: number, response: ClientResponse): void => {
      const hasSplit =
        response.kind === "error" && response.error === "CROSS_SHARD" && ranges.length < shards;
      if (hasSplit) this.#gather(request, singleShards(shards), sink, id);
      else sink.reply(id, response);
    };
    const gather = new GatherScan(request, ranges.length, { reply }, requestId);
    for (const range of ranges) {
      const limit = partLimit(request.limit, shards / widthOf(range));
      const part = { ...request, ...scanFieldsOf(range), limit };
      this.#deps.forwarder.execute(range.first, part, gather, range.first, "forward");
    }
  }

  #refusesShard(shard: ShardId, sink: ReplySink, requestId: number): boolean {
    const shards = this.#deps.shards();
    if (shard < shards) return false;
    const message = `there is no shard ${shard}: the cluster has ${shards}, numbered from 0`;
    sink.reply(requestId, errorResponse("BAD_REQUEST", message));
    return true;
  }
}
