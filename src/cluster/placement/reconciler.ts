import type { NodeId } from "../../../protocol/ids.ts";
import type { ConfigurationReport } from "../../../protocol/peer/peer-messages.ts";
import type { Env } from "../../env/env.ts";
import type { Peers } from "../../peers/peers.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Requirements } from "../access/requirements.ts";
import type { ClusterGossip } from "../cluster-gossip.ts";
import type { DamagedNodes } from "../damage/damaged-nodes.ts";
import type { Keyspaces } from "../keyspaces.ts";
import type { Bootstrap } from "../membership/bootstrap.ts";
import type { Discovery } from "../membership/discovery.ts";
import { randomId } from "../membership/identity.ts";
import type { IdentityFile } from "../membership/identity-file.ts";
import type { Membership } from "../membership/membership.ts";
import type { PeerDirectory } from "../membership/peer-directory.ts";
import type { Replicas } from "../replicas/replicas.ts";
import type { Restores } from "../restores.ts";
import type { ClusterMetadata, SystemCommand } from "../system/cluster-metadata.ts";
import { encodeSystemCommand } from "../system/system-encoding.ts";
import type { Placement } from "./placement.ts";

export interface ReconcilerDependencies {
  readonly self: NodeId;
  readonly env: Pick<Env, "clock" | "random">;
  readonly host: Pick<ReplicaHost, "systemReplica" | "followMembers">;
  readonly membership: Membership;
  readonly bootstrap: Pick<Bootstrap, "maintain">;
  readonly identityFile: Pick<IdentityFile, "saveMetadata">;
  readonly replicas: Pick<Replicas, "follow" | "reports">;
  readonly keyspaces: Pick<Keyspaces, "propagateDrops">;
  readonly restores: Pick<Restores, "openGroups">;
  readonly placement: Pick<Placement, "driver" | "splits">;
  readonly discovery: Pick<Discovery, "tick">;
  readonly requirements: Pick<Requirements, "commands">;
  readonly damagedNodes: Pick<DamagedNodes, "commands">;
  readonly directory: PeerDirectory;
  readonly peers: Pick<Peers, "membersChanged" | "report">;
  readonly gossip: Pick<ClusterGossip, "membersChanged">;
  /** Called after this node has adapted its connections and replicas to new cluster metadata. */
  readonly onMetadataChanged: () => void;
}

/**
 * The reconcile loop of one node. It compares the cluster's desired state, the metadata of the system group,
 * with the current state of this node, and closes the gap: connections, replicas, members of the groups that
 * it leads. Then it reports the current state to the leader of the system group.
 */
export class Reconciler {
  readonly #deps: ReconcilerDependencies;
  /** The metadata at the last call of `followMetadata`. */
  #followed: ClusterMetadata | undefined;
  #ledSystemGroup = false;

  constructor(deps: ReconcilerDependencies) {
    this.#deps = deps;
  }

  tick(): void {
    const { env, host, membership, onMetadataChanged, peers, placement, replicas, self } = this.#deps;
    if (membership.appliedMetadata !== this.#followed) {
      this.followMetadata();
      host.followMembers();
      onMetadataChanged();
      this.#deps.restores.openGroups();
      placement.splits.tick();
      placement.driver.tick();
      this.#proposeLevel();
      this.#proposeRequirements();
    }
    if (membership.metadata.clusterId === "") {
      // The cluster is not bootstrapped yet. Propose that as soon as this node leads the system group. If the
      // proposal is lost, `maintain` repeats it.
      if (host.systemReplica.isLeader && !this.#ledSystemGroup) this.#proposeMissingMetadata();
      this.#ledSystemGroup = host.systemReplica.isLeader;
      return;
    }
    const reports = replicas.reports.take(env.clock.nowMs());
    if (reports.length === 0) return;
    const { leader } = host.systemReplica;
    if (leader === self) this.recordReports(reports);
    else if (leader !== undefined) peers.report(leader, reports);
  }

  /**
   * Runs about once a second. Retries proposals and other work that may have failed, and handles changes that
   * the metadata does not show, such as a node's new address.
   */
  maintain(): void {
    const { bootstrap, discovery, host, identityFile, keyspaces, membership, placement } = this.#deps;
    if (!membership.mayTakePart) bootstrap.maintain();
    this.followMetadata();
    identityFile.saveMetadata(membership.savedMetadata);
    discovery.tick();
    keyspaces.propagateDrops();
    this.#deps.restores.openGroups();
    this.#proposeLevel();
    this.#proposeRequirements();
    if (host.systemReplica.isLeader) this.#proposeMissingMetadata();
    placement.splits.tick();
    placement.driver.tick();
  }

  /** Connects to the nodes of the cluster, and creates and destroys replicas. */
  followMetadata(): void {
    const { directory, gossip, membership, peers, replicas } = this.#deps;
    this.#followed = membership.appliedMetadata;
    directory.update(membership);
    peers.membersChanged();
    // The list includes removed nodes that still hold replicas. Their data can be copied elsewhere only while
    // they are alive, so gossip must keep monitoring them.
    gossip.membersChanged(membership.connected.map(({ id }) => id));
    replicas.follow();
  }

  /** Proposes to store the groups' reported members in the metadata, if this node leads the system group. */
  recordReports(reports: readonly ConfigurationReport[]): void {
    if (this.#deps.host.systemReplica.isLeader) this.#propose({ kind: "reportMembers", reports });
  }

  /**
   * Proposes a higher feature level if all nodes support it. The leader waits until it has applied its whole
   * log, because an unapplied entry might add a node whose software is too old.
   */
  #proposeLevel(): void {
    const { host, membership } = this.#deps;
    const { isLeader } = host.systemReplica;
    if (!isLeader) membership.forgetProposedLevel();
    if (!isLeader || membership.metadata.clusterId === "") return;
    const { appliedIndex, lastIndex } = host.systemReplica.status();
    const command = appliedIndex === lastIndex ? membership.levelCommand() : undefined;
    if (command !== undefined) this.#propose(command);
  }

  #proposeRequirements(): void {
    const { host, requirements } = this.#deps;
    if (host.systemReplica.isLeader) for (const command of requirements.commands()) this.#propose(command);
  }

  #proposeMissingMetadata(): void {
    const { env, membership } = this.#deps;
    const { lostNodes } = membership.metadata;
    const lost = [...membership.lost].filter((node) => !lostNodes.includes(node));
    if (lost.length > 0)
      this.#propose({ kind: "noteRecovery", lost, timeMs: Math.round(env.clock.wallMs()) });
    for (const command of membership.missingMetadata(() => randomId(env.random))) this.#propose(command);
    for (const command of this.#deps.damagedNodes.commands()) this.#propose(command);
  }

  #propose(command: SystemCommand): void {
    this.#deps.host.systemReplica.proposeRaw(encodeSystemCommand(command));
  }
}
