import { type ErrorName, errorResponse } from "../../protocol/errors.ts";
import { type GroupId, type NodeId, SYSTEM_GROUP, TERM_ZERO, type Term } from "../../protocol/ids.ts";
import type { ConfigurationReport, GroupMessage, PeerHello } from "../../protocol/peer/peer-messages.ts";
import type { PeerListener } from "../../protocol/peer/peer-network.ts";
import type { ClusterGossip } from "../cluster/cluster-gossip.ts";
import type { PeerDirectory } from "../cluster/membership/peer-directory.ts";
import type { Env } from "../env/env.ts";
import type { Refusal } from "../peers/peers-dependencies.ts";
import type { Server } from "../server/server.ts";
import type { NodeConfig } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import type { Components } from "./components.ts";
import type { Enforcement } from "./enforcement.ts";
import { httpOriginOf } from "./http-origin.ts";
import type { NodeOptions } from "./node-options.ts";

export const STARTING = errorResponse(
  "UNAVAILABLE",
  "this node is starting and has not recovered its data yet; try again",
);

interface PeerEventsDependencies {
  readonly config: NodeConfig;
  readonly env: Env;
  readonly options: NodeOptions;
  readonly runId: string;
  readonly directory: PeerDirectory;
  readonly server: Pick<Server, "connectedTo">;
  readonly gossip: ClusterGossip;
  readonly enforcement: Enforcement;
  readonly components: Components | undefined;
}

/** Passes the handshakes, messages and connection changes of peers to the components that they concern. */
export class PeerEvents implements PeerListener {
  readonly #node: PeerEventsDependencies;
  /** The nodes to which this node has an outgoing connection. */
  readonly #connected = new Set<NodeId>();
  #rejection: StartError | undefined;

  constructor(node: PeerEventsDependencies) {
    this.#node = node;
  }

  /** Why this node cannot take part in its cluster, if it has learned of a reason. */
  get rejection(): StartError | undefined {
    return this.#rejection;
  }

  received(group: GroupId, message: GroupMessage, sentMs: number): void {
    if (this.#node.components === undefined) return;
    const { host, router } = this.#node.components;
    const replica = group === SYSTEM_GROUP ? undefined : host.group(group);
    const leader = replica?.leader;
    host.received(group, message, sentMs);
    if (replica?.leader !== undefined && replica.leader !== leader)
      router.leaderChanged(replica.shards.first);
  }

  termOf(group: GroupId): Term {
    return this.#node.components?.host.termOf(group) ?? TERM_ZERO;
  }

  heardTerms(from: NodeId, id: number, terms: readonly Term[]): void {
    this.#node.components?.host.probes.answered(from, id, terms);
  }

  reported(reports: readonly ConfigurationReport[]): void {
    this.#node.components?.reconciler.recordReports(reports);
  }

  /** Whether the node is connected and gossip has not declared it dead. */
  isReachable(node: NodeId): boolean {
    return this.#connected.has(node) && this.#node.gossip.view.stateOf(node) !== "dead";
  }

  readonly isUp = (node: NodeId): boolean => node === this.#node.config.id || this.isReachable(node);

  connected(node: NodeId): void {
    this.#connected.add(node);
    this.#node.server.connectedTo(node);
    this.#node.directory.connected(node);
    this.#node.components?.host.connected(node);
    this.#node.gossip.connectionChanged(node);
  }

  disconnected(node: NodeId): void {
    this.#connected.delete(node);
    this.#node.components?.leaderless.host?.disconnected(node);
    this.#node.components?.host.disconnected(node);
    this.#node.components?.damagedNodes.disconnected(node);
    this.#node.gossip.connectionChanged(node);
  }

  hello(): PeerHello {
    const { membership, starts } = this.#node.components!;
    const httpOrigin = httpOriginOf(this.#node.config);
    const hello = {
      ...membership.hello(),
      runId: this.#node.runId,
      starts: starts.own,
      requires: this.#node.enforcement.names,
      ...(httpOrigin === undefined ? {} : { httpOrigin }),
    };
    return this.#node.env.transport.certificate === undefined ? hello : { ...hello, takesTls: true };
  }

  admit(hello: PeerHello): Refusal | undefined {
    if (this.#node.components === undefined) return STARTING;
    const { host, membership, starts } = this.#node.components;
    const error = starts.validate(hello) ?? membership.admit(hello);
    if (error !== undefined) {
      if (membership.isUnupgradedMember(hello))
        this.#rejection = new StartError(error.message, { refusal: error.error });
      return error;
    }
    if (starts.missingStart(hello) !== undefined) {
      for (const replica of host.replicas) replica.forgetProgress(hello.node);
    }
    try {
      starts.record(hello);
    } catch (error) {
      this.#node.options.onFatal(error as Error);
    }
    return undefined;
  }

  refusedBy(peer: NodeId, error: ErrorName, message: string): void {
    if (error === "REMOVED") this.#node.directory.refusedAsRemoved(peer, message);
    const reason = this.#node.components?.membership.refused(peer, error, message);
    if (reason === undefined) return;
    const isRemoved = error === "REMOVED";
    if (isRemoved) this.#node.components?.identityFile.saveRemoval();
    this.#rejection = new StartError(reason, { refusal: error });
    if (isRemoved) this.#node.options.onRemoved?.(reason);
  }
}
