/**
 * Brings back groups whose majority is lost for good. An operator decides that, with `cli recover`: the nodes
 * themselves can't tell a lost disk from a broken network.
 *
 * 1. Every surviving node records the lost nodes on its disk, and refuses them from then on. A lost node may
 *    come back with its old disk, and could otherwise vote for, or lead, a group that has gone on without it.
 * 2. The survivor with the newest log of a group continues it alone (`RaftCore.continueAlone`), and repeats
 *    the splits that it missed.
 * 3. A shard of which no replica is left starts again, without its data, on the leader of the system group.
 * 4. The leader of the system group removes the lost nodes from the cluster (`Membership.missingMetadata`),
 *    and placement gives the groups new members, as after any removal.
 *
 * A request has the group id of each shard to recover, whether a group begins there or not: the survivors may
 * disagree about the ranges.
 *
 * Every step can be repeated, and a crash between two of them loses nothing.
 */

import { errorResponse } from "../../../protocol/errors.ts";
import {
  type GroupId,
  groupId,
  logIndex,
  type NodeId,
  nodeId,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
} from "../../../protocol/ids.ts";
import type { ClientResponse, Recover, ShardStatus } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import { formatRange, hasShard } from "../../../protocol/shard-range.ts";
import type { Log } from "../../env/env.ts";
import { hasLostMajority, membersOf } from "../../raft/configuration.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { SystemCommand } from "../system/cluster-metadata.ts";
import { encodeSystemCommand } from "../system/system-encoding.ts";
import type { Membership } from "./membership.ts";
import { repeatMissedSplits } from "./missed-splits.ts";

export interface RecoveryDependencies {
  readonly self: NodeId;
  readonly host: Pick<ReplicaHost, "group" | "replicas" | "systemReplica">;
  readonly membership: Pick<Membership, "metadata" | "lost" | "shutOut">;
  readonly log: Pick<Log, "warn">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly isConnected: (node: NodeId) => boolean;
  /** Saves all lost nodes durably. Returns `false` if the disk is full. */
  readonly save: (lost: readonly NodeId[]) => boolean;
  /** See `Replicas.storeRange`. */
  readonly storeRange: (replica: Replica) => boolean;
  /** The membership has shut out nodes: closes their connections. */
  readonly shutOut: () => void;
}

/** Returns `undefined` until the response is known. */
type Answer = () => ClientResponse | undefined;

/** The replicas of the nodes that were asked for their status. `undefined`: the node has not told. */
type Inventory = ReadonlyMap<NodeId, readonly ShardStatus[] | undefined>;

const DONE = { kind: "boolean", value: true } as const;

export class Recovery {
  readonly #deps: RecoveryDependencies;

  constructor(deps: RecoveryDependencies) {
    this.#deps = deps;
  }

  /**
   * Begins a recovery. Returns what to call for its answer: that returns `undefined` until all groups have a
   * committed configuration.
   */
  begin(request: Recover): Answer {
    const { self, network } = this.#deps;
    const refusal = this.#refusalOf(request.lost) ?? this.#shutOut(request.lost);
    if (refusal !== undefined) return () => refusal;
    // The metadata also lists members that have not received their group yet. Only they can tell.
    const lacking = request.groups.filter((group) => group !== SYSTEM_GROUP && this.#lacks(group));
    const asked = new Set(
      lacking.flatMap((group) => this.#survivorsOf(group)).filter((node) => node !== self),
    );
    const inventory = new Map<NodeId, readonly ShardStatus[] | undefined>();
    for (const node of asked) {
      const reply = (_id: number, response: ClientResponse): void =>
        void inventory.set(node, response.kind === "nodeStatus" ? response.status.shards : undefined);
      network.forward(node, { kind: "status", scope: "node" }, { reply }, 0);
    }
    let answer = asked.size === 0 ? this.#continueAll(request, inventory) : undefined;
    return () => {
      if (inventory.size === asked.size) answer ??= this.#continueAll(request, inventory);
      return answer?.();
    };
  }

  #continueAll({ lost, groups }: Recover, inventory: Inventory): Answer {
    let refusal: ClientResponse | undefined;
    for (const group of groups)
      if (!this.#isInside(group, groups)) refusal ??= this.#continueAlone(group, inventory);
    if (refusal !== undefined) return () => refusal;
    const { self, host, membership } = this.#deps;
    const isRemoved = (node: NodeId) => membership.metadata.nodes[node]?.state === "removed";
    const isOtherSurvivor = (node: NodeId) => node !== self && !membership.lost.has(node);
    const unrecorded = groups.filter(
      (group) =>
        host.group(group) === undefined && !this.#isRecorded(group) && !this.#isInside(group, groups),
    );
    const isDone = (group: GroupId) => {
      // The next request restarts such a group, on a node that the metadata then names.
      if (unrecorded.includes(group)) return this.#isRecorded(group);
      const replica = host.group(group);
      if (replica === undefined) return this.#isInside(group, groups);
      // The metadata may have created it just now for a shard that starts again, or a split in its parent's
      // log.
      if (
        replica.members.voters.length === 0 ||
        isEmptyVoter(replica) ||
        hasLostMajority(replica.members, membership.lost)
      )
        this.#continueAlone(group, inventory);
      if (replica.membership.committed === undefined) return false;
      if (group === SYSTEM_GROUP || !replica.isOnlyMember) return true;
      return repeatMissedSplits(replica, membership.metadata.shards, groups, isOtherSurvivor);
    };
    return () => {
      const areDone = groups.filter(isDone).length === groups.length;
      const isKnown = !groups.includes(SYSTEM_GROUP) || lost.every(isRemoved);
      return areDone && isKnown ? DONE : undefined;
    };
  }

  /** Whether the id stands for a later shard of another group, which needs no step of its own. */
  #isInside(group: GroupId, requested: readonly GroupId[]): boolean {
    const { host } = this.#deps;
    if (host.group(group) !== undefined) return false;
    const shard = shardOfGroup(group);
    if (host.replicas.some((replica) => replica.group !== SYSTEM_GROUP && hasShard(replica.shards, shard)))
      return true;
    return shard > 0 && !this.#isRecorded(group) && requested.includes(groupId(group - 1));
  }

  #isRecorded(group: GroupId): boolean {
    const shard = shardOfGroup(group);
    return this.#deps.membership.metadata.shards[shard]?.shards.first === shard;
  }

  #refusalOf(lost: readonly NodeId[]): ClientResponse | undefined {
    const { self, membership, isConnected } = this.#deps;
    const { clusterId, nodes } = membership.metadata;
    if (clusterId === "") {
      return errorResponse(
        "BAD_REQUEST",
        "the cluster is not bootstrapped yet, so there is nothing to recover",
      );
    }
    for (const node of lost) {
      if (node === self) return errorResponse("BAD_REQUEST", `${node} is not lost: it has this request`);
      if (!Object.hasOwn(nodes, node)) return errorResponse("BAD_REQUEST", `there is no node ${node}`);
      if (isConnected(node)) {
        return errorResponse("BAD_REQUEST", `${node} is not lost: ${self} is connected to it`);
      }
    }
    return undefined;
  }

  #shutOut(lost: readonly NodeId[]): ClientResponse | undefined {
    const { self, membership, log, save, shutOut } = this.#deps;
    const added = lost.filter((node) => !membership.lost.has(node));
    if (added.length === 0) return undefined;
    if (!save([...membership.lost, ...added])) {
      return errorResponse("READ_ONLY", `the disk of ${self} is full, so it can't record the lost nodes`);
    }
    log.warn("shuts out nodes that are lost for good", { nodes: added });
    membership.shutOut(added);
    shutOut();
    return undefined;
  }

  #continueAlone(group: GroupId, inventory: Inventory): ClientResponse | undefined {
    const { self, host, membership, log } = this.#deps;
    const name = group === SYSTEM_GROUP ? "the system group" : `shard ${shardOfGroup(group)}`;
    const replica = host.group(group);
    if (replica === undefined && !this.#isRecorded(group)) return this.#recordSplit(shardOfGroup(group));
    if (replica === undefined || this.#lacks(group)) {
      const holder = this.#holderOf(group, inventory);
      if (holder !== undefined) {
        return errorResponse(
          "BAD_REQUEST",
          `${holder} may still have ${name}, and ${self} has no replica with data`,
        );
      }
      if (replica === undefined) return this.#createEmpty(shardOfGroup(group));
    } else if (replica.isLeader && replica.members.voters.join() === self) {
      // An earlier attempt has succeeded without an answer.
      return undefined;
    } else if (!hasLostMajority(replica.members, membership.lost) && !isEmptyVoter(replica)) {
      return errorResponse("BAD_REQUEST", `a majority of ${name} is not lost`);
    }
    if (!replica.hasData)
      return errorResponse("BAD_REQUEST", `the replica of ${name} on ${self} has lost its data`);
    // The caller tries again while it waits for its answer.
    if (replica.appliedIndex === 0 && !this.#deps.storeRange(replica)) return undefined;
    // The metadata may know a later change of members than this replica. The leader's reports only count if
    // it is newer.
    const known =
      group === SYSTEM_GROUP ? 0 : (membership.metadata.shards[shardOfGroup(group)]?.current.index ?? 0);
    if (!replica.continueAlone(logIndex(known))) {
      return errorResponse("UNAVAILABLE", `the replica of ${name} on ${self} is incomplete`);
    }
    log.warn("continues a group from this replica alone: its majority is lost", {
      group,
      index: replica.appliedIndex,
    });
    return undefined;
  }

  /** Whether this node has no replica of the group, or a new one that does not know the members yet. */
  #lacks(group: GroupId): boolean {
    return !this.#deps.host.group(group)?.members.voters.length;
  }

  /**
   * A surviving member that may have more of the group than this node. A new member has at most the start of
   * the log, which is committed and so the same on all nodes.
   */
  #holderOf(group: GroupId, inventory: Inventory): NodeId | undefined {
    const survivors = this.#survivorsOf(group);
    if (group === SYSTEM_GROUP) return survivors[0];
    const own = this.#deps.host.group(group)?.status();
    const hasMore = ({ shard, voters, lastIndex }: ShardStatus): boolean =>
      shard === shardOfGroup(group) && (voters.length > 0 || lastIndex > (own?.lastIndex ?? 0));
    return survivors.find((node) =>
      node === this.#deps.self ? own === undefined : (inventory.get(node)?.some(hasMore) ?? true),
    );
  }

  /** The members of the group that are not lost, as far as the metadata tells. */
  #survivorsOf(group: GroupId): readonly NodeId[] {
    const { membership } = this.#deps;
    const { nodes, shards } = membership.metadata;
    const current = group === SYSTEM_GROUP ? undefined : shards[shardOfGroup(group)]?.current;
    const members = current === undefined ? Object.keys(nodes).map(nodeId) : membersOf(current);
    return members.filter((node) => !membership.lost.has(node));
  }

  /** Assigns a group without any replica to this node, which then creates an empty one. */
  #createEmpty(shard: ShardId): ClientResponse | undefined {
    const { self, membership, log } = this.#deps;
    const { version, shards } = membership.metadata.shards[shard]!;
    const refusal = this.#propose(shard, {
      kind: "changeReplicas",
      changes: [{ shard, version, desiredVoters: [self] }],
    });
    if (refusal === undefined)
      log.warn("starts a group again without its data: all its replicas are lost", {
        group: formatRange(shards),
      });
    return refusal;
  }

  /** Reports a child of which no replica is left, and whose split the recovered metadata lacks. */
  #recordSplit(shard: ShardId): ClientResponse | undefined {
    const { metadata, lost } = this.#deps.membership;
    const parent = metadata.shards[shard];
    if (lost.size === 0) return errorResponse("BAD_REQUEST", `a majority of shard ${shard} is not lost`);
    if (parent === undefined)
      return errorResponse(
        "BAD_REQUEST",
        `cannot recover shard ${shard}: node ${this.#deps.self} has no record of it`,
      );
    return this.#propose(shard, {
      kind: "reportMembers",
      reports: [{ ...parent.current, shard, width: parent.shards.end - shard }],
    });
  }

  #propose(shard: ShardId, command: SystemCommand): ClientResponse | undefined {
    const { self, host } = this.#deps;
    if (host.systemReplica.proposeRaw(encodeSystemCommand(command)) !== undefined) return undefined;
    return errorResponse(
      "UNAVAILABLE",
      `${self} does not lead the system group, which has to place shard ${shard}; try again`,
    );
  }
}

/** A voter that skipped its group's split has no data. Even a majority of such voters elects no leader. */
function isEmptyVoter(replica: Replica): boolean {
  return replica.appliedIndex === 0 && !replica.membership.hasFormerLog && replica.leader === undefined;
}
