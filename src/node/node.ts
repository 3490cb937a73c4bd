/**
 * The life cycle of a node: start, recovery and shutdown. `services.ts` and `build-components.ts` wire the
 * node together over an injected `Env`, and `cluster/placement/reconciler.ts` does its periodic work.
 */

import type { DirectQuery } from "../../protocol/client/direct-query.ts";
import type { ReplySink, RequestHandler, Routing } from "../../protocol/client/request-handler.ts";
import { type ErrorName, errorResponse } from "../../protocol/errors.ts";
import { shardId } from "../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Get } from "../../protocol/messages.ts";
import { LOCK_FILE } from "../cluster/membership/identity.ts";
import { currentSettings } from "../cluster/system/cluster-metadata.ts";
import { type Env, FileError, type Listener } from "../env/env.ts";
import { LogDamageError, LogSyncError } from "../replica/log/log-errors.ts";
import type { NodeConfig } from "../settings/config.ts";
import { faultOfRedisReads } from "../settings/plain-settings.ts";
import { StartError } from "../settings/start-error.ts";
import { completeTimings, faultOfTimings } from "../settings/timings.ts";
import { makeDurableDirectory } from "../storage/files/durable-directory.ts";
import { StorageError } from "../storage/storage-error.ts";
import { buildComponents } from "./build-components.ts";
import type { Components } from "./components.ts";
import { openHttpPort } from "./http-port.ts";
import type { NodeOptions } from "./node-options.ts";
import { openIdentity } from "./open-identity.ts";
import { STARTING } from "./peer-events.ts";
import { Services } from "./services.ts";

export interface FlotillaNode extends RequestHandler {
  /**
   * The parts that exist once the node has recovered its data. The simulator compares replicas through them.
   */
  readonly components: Components | undefined;
  /**
   * Resolves when the node has recovered its data and listens. Rejects with `StartError`; in that case
   * nothing was changed.
   */
  start(): Promise<void>;
  /**
   * Resolves when this node has created all its replicas, and each of them knows its leader. Rejects with
   * `StartError` if the cluster refuses this node.
   */
  ready(): Promise<void>;
  /**
   * If this node reaches no majority of the cluster, returns a message that names the missing nodes.
   * Otherwise returns `undefined`.
   */
  waitsFor(): string | undefined;
  /** Hands over leaderships, answers the requests that are in flight, makes everything durable and closes. */
  stop(): Promise<void>;
}

export function createNode(env: Env, config: NodeConfig, options: NodeOptions): FlotillaNode {
  return new Node(env, config, options);
}

const STOPPED = errorResponse("SHUTTING_DOWN", "this node has closed its connections, and is stopping");

const AWAITS_LEVEL =
  "waits for a majority of the nodes, including the leader of the system group, to run the new version";
const RAISING_LEVEL = errorResponse("UNAVAILABLE", `this node is starting, and ${AWAITS_LEVEL}; try again`);
/** What an operator needs to bring up a cluster that cannot raise its level, because it lacks a majority. */
const SERVED_BEFORE_LEVEL: ReadonlySet<ClientRequest["kind"]> = new Set<ClientRequest["kind"]>([
  "ping",
  "authenticate",
  "status",
  "topology",
  "listKeyspaces",
  "changeMember",
  "recover",
]);

class Node implements FlotillaNode {
  readonly #services: Services;
  #started: Promise<void> = Promise.resolve();
  #http: Listener | undefined;
  #isStopping = false;
  /** Set during the shutdown, once all connections are closed. Later requests are refused. */
  #isDisconnected = false;

  constructor(env: Env, config: NodeConfig, options: NodeOptions) {
    this.#services = new Services(env, config, options, this);
  }

  get components(): Components | undefined {
    return this.#services.components;
  }

  start(): Promise<void> {
    this.#started = this.#start();
    return this.#started;
  }

  async #start(): Promise<void> {
    const { config } = this.#services;
    const timings = completeTimings(config.timings);
    const invalid = faultOfTimings(timings) ?? faultOfRedisReads(config, timings.leaseDriftPercent);
    if (invalid !== undefined) throw new StartError(invalid);
    const listener = await this.#listen();
    try {
      // Open the HTTP port first, so that the liveness probe succeeds during a long recovery.
      const { http } = this.#services.config;
      if (http !== undefined) this.#http = await openHttpPort(http, this.#services, this);
      this.#services.components = await this.#recover();
    } catch (error) {
      listener.close();
      this.#http?.close();
      throw error;
    }
    this.#services.audit.start();
    this.#services.components.reconciler.followMetadata();
    this.#services.clock.start();
    this.#services.peers.start();
    this.#services.gossip.start();
  }

  async ready(): Promise<void> {
    const { host, membership, starts } = this.#services.components!;
    if (membership.awaitsLevel && membership.knowsUsers)
      this.#services.env.log.info(`the cluster has an old feature level, so this node ${AWAITS_LEVEL}`);
    const isReady = () =>
      membership.appliedMetadata !== undefined &&
      membership.knowsUsers &&
      !membership.isLevelDue &&
      // Wait until this node has created a replica of every group in which it is a voter. In a new cluster,
      // it has none at first.
      membership.replicaSets.every(
        ({ current }, shard) =>
          !current.voters.includes(this.#services.config.id) || host.replicaOf(shardId(shard)) !== undefined,
      ) &&
      host.replicas.every((replica) => replica.leader !== undefined);
    while (!isReady()) {
      if (this.#services.peerEvents.rejection !== undefined) {
        starts.markRefused();
        throw this.#services.peerEvents.rejection;
      }
      await new Promise<void>((resolve) =>
        this.#services.env.clock.timer(this.#services.timings.tickMs, resolve),
      );
    }
    const { replicas } = currentSettings(membership.metadata);
    const configured = this.#services.config.replicas ?? replicas;
    if (configured !== replicas) {
      this.#services.env.log.warn(
        "--replicas applies only to a new cluster: to change the number, run flotilla replicas",
        { configured, replicas },
      );
    }
  }

  waitsFor(): string | undefined {
    return this.#services.waitsFor();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    // `start` reports its own failure.
    await this.#started.catch(() => {});
    const components = this.#services.components;
    if (components === undefined) return;
    components.readiness.stop();
    components.scrubber.stop();
    this.#services.peers.setServing(false);
    await components.host.handover.beforeShutdown();
    this.#http?.close();
    await this.#services.server.stop();
    this.#services.gossip.stop();
    this.#services.peers.stop();
    this.#isDisconnected = true;
    await components.host.stop();
    components.rebuild.stop();
    components.coordinator.stop();
    await components.leaderless.stop();
    components.replicas.readings.closeAll();
    components.searches.stop();
    components.digests.stop();
    components.backups.closeSnapshots();
    // The flush spares the next start a replay of the log. If the disk is full, the log still has the data.
    await components.engine.flushAndClose();
    components.logStore.close();
    this.#services.audit.stop();
    components.lock.release();
    await this.#services.env.background.close();
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    const { components } = this.#services;
    if (components === undefined) sink.reply(requestId, STARTING);
    else if (this.#isDisconnected) sink.reply(requestId, STOPPED);
    else if (components.membership.awaitsLevel && !SERVED_BEFORE_LEVEL.has(request.kind))
      sink.reply(requestId, RAISING_LEVEL);
    else components.router.execute(request, sink, requestId, routing);
  }

  answerAtOnce(request: Get | DirectQuery): ClientResponse | undefined {
    const { components } = this.#services;
    if (components === undefined || this.#isDisconnected || components.membership.awaitsLevel)
      return undefined;
    return components.router.answerAtOnce(request);
  }

  countError(error: ErrorName): void {
    this.#services.stats.clientErrors[error]++;
  }

  async #listen(): Promise<Listener> {
    const { host, port } = this.#services.config;
    try {
      return await this.#services.server.listen(host, port);
    } catch (error) {
      throw new StartError((error as Error).message, { cause: error });
    }
  }

  async #recover(): Promise<Components> {
    const { fs } = this.#services.env;
    const directory = this.#services.config.dataDirectory;
    makeDurableDirectory(fs, directory);
    const lock = fs.lock(`${directory}/${LOCK_FILE}`);
    if (lock === undefined) {
      throw new StartError(
        `the data directory ${directory} is in use by another process; name another one with --data`,
      );
    }
    try {
      const identity = await openIdentity(this.#services, () => this.#isStopping);
      return await buildComponents(this.#services, lock, identity);
    } catch (error) {
      lock.release();
      const isExpected = [LogDamageError, LogSyncError, StorageError, FileError].some(
        (kind) => error instanceof kind,
      );
      throw isExpected ? new StartError((error as Error).message, { cause: error }) : error;
    }
  }
}
