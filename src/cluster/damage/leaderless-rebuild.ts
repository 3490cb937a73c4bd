/**
 * The steps that rebuild the engine of leaderless keyspaces: the node copies its readable rows into a new
 * engine, and then refills each shard from the other voters.
 */
import { INDEX_ZERO, type NodeId, type ShardId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { QuorumLevel } from "../../../protocol/messages.ts";
import { formatRange, type ShardRange, shardsIn } from "../../../protocol/shard-range.ts";
import type { Log } from "../../env/env.ts";
import { QuorumSets } from "../../leaderless/core/replica-sets.ts";
import type { LeaderlessService } from "../../leaderless/leaderless-service.ts";
import type { Refill } from "../../leaderless/refill.ts";
import { isMember, votersOf } from "../../raft/configuration.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Membership } from "../membership/membership.ts";
import { groupsOf } from "../system/cluster-metadata.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { LeaderlessFiles } from "./leaderless-files.ts";
import type { Obstacle, RebuiltStore } from "./rebuild.ts";

export interface LeaderlessRebuildDependencies {
  readonly self: NodeId;
  readonly log: Log;
  readonly service: LeaderlessService;
  readonly files: Pick<LeaderlessFiles, "preserveKept" | "removeKept">;
  readonly host: Pick<ReplicaHost, "replicas">;
  readonly membership: Pick<Membership, "metadata" | "lost">;
  readonly isMetadataCurrent: () => boolean;
  readonly record: DamageRecord;
  /** Whether a node's leaderless engine is damaged or refilling. */
  readonly isDamaged: (node: NodeId) => boolean;
  readonly isReachable: (node: NodeId) => boolean;
  /** Whether an operator has asked for the rebuild. */
  readonly isRequested: () => boolean;
}

export class LeaderlessRebuild implements RebuiltStore {
  readonly name = "quorum";
  readonly #deps: LeaderlessRebuildDependencies;

  constructor(deps: LeaderlessRebuildDependencies) {
    this.#deps = deps;
  }

  get obstacle(): Obstacle | undefined {
    const hasFindings = this.#deps.record.hasFindings("quorum");
    const obstacles = this.#replicas
      .filter(({ shards }) => hasFindings || this.#isPending(shards))
      .flatMap(
        (replica) => this.#absentVoter(replica) ?? (hasFindings ? this.#risk(replica) : undefined) ?? [],
      );
    return obstacles.find(({ needsOperator }) => needsOperator) ?? obstacles[0];
  }

  get neededBytes(): number {
    const { record, service } = this.#deps;
    return record.hasFindings("quorum") ? (service.engine?.stats().tableBytes ?? 0) : 0;
  }

  get groupsLeft(): number {
    return this.#deps.record.isRebuilding("quorum") ? this.#pendingGroups.length : 0;
  }

  step(isGranted: boolean, isWanted: boolean): Promise<void> | undefined {
    const { record, service, isMetadataCurrent } = this.#deps;
    if (record.hasFindings("quorum")) {
      // An engine that does not open serves nothing, and the holder of the grant may wait for its answers.
      const isDue = isGranted || (isWanted && service.isClosed);
      if (!isDue || this.obstacle !== undefined || !record.setRebuilding("quorum", true)) return undefined;
      return service.replaceEngine();
    }
    const refill = service.host?.refill;
    if (refill === undefined) return undefined;
    if (this.#pendingGroups.length > 0) return this.#refill(refill);
    return isMetadataCurrent() ? this.#finish() : undefined;
  }

  get #replicas(): readonly Replica[] {
    return this.#deps.host.replicas.filter(({ group }) => group !== SYSTEM_GROUP);
  }

  /** Includes the groups whose replicas do not exist yet, such as the children of missed splits. */
  get #pendingGroups(): readonly ShardRange[] {
    const { membership, self } = this.#deps;
    const listed = groupsOf(membership.metadata.shards).filter(({ current }) => isMember(current, self));
    const ranges = [...listed, ...this.#replicas].flatMap(({ shards }) =>
      this.#isPending(shards) ? [[shards.first, shards] as const] : [],
    );
    return [...new Map(ranges).values()];
  }

  #isPending(shards: ShardRange): boolean {
    const refill = this.#deps.service.host?.refill;
    return refill === undefined || shardsIn(shards).some((shard) => refill.isPending(shard));
  }

  /** Only the operator's decision counts. A node that is merely down may return with its records. */
  readonly #isGone = (node: NodeId): boolean => {
    const { membership, isReachable } = this.#deps;
    const isRemoved = membership.metadata.nodes[node]?.state === "removed" || membership.lost.has(node);
    return isRemoved && !isReachable(node);
  };

  #absentVoter({ members }: Replica): Obstacle | undefined {
    const { self, isReachable } = this.#deps;
    const absent = votersOf(members).find(
      (node) => node !== self && !isReachable(node) && !this.#isGone(node),
    );
    if (absent === undefined) return undefined;
    return {
      obstacle: `${absent} may have leaderless writes that ${self} has lost; start or remove ${absent}`,
    };
  }

  /** Why a rebuild that begins now would lose data, or would stop requests that succeed. */
  #risk({ members, shards }: Replica): Obstacle | undefined {
    const { self, isDamaged, isRequested, record, service } = this.#deps;
    const sets = new QuorumSets(members, INDEX_ZERO);
    const others = sets.nodes.filter((node) => node !== self);
    const subject = `the leaderless data of ${formatRange(shards)}`;
    const refusal = (reason: string): Obstacle => ({ obstacle: `${subject} ${reason}`, needsOperator: true });
    if (sets.nodes.length === 0) return undefined;
    if (others.length === 0)
      return refusal(
        `has no other replica; restore a backup into a new node, or stop ${self} and run: flotilla engine repair <data directory>`,
      );
    if (isRequested()) return undefined;
    const command = `run: flotilla rebuild ${self}`;
    if (others.every((node) => isDamaged(node) || this.#isGone(node)))
      return refusal(`has no intact replica; restore a backup, or to keep what is readable, ${command}`);
    if (record.isRebuilding("quorum") || service.isClosed) return undefined;
    const gone = others.filter(this.#isGone).reduce((bits, node) => bits | sets.bitOf(node), 0);
    const needsSelf = (level: QuorumLevel): boolean =>
      sets.canBeEnough(level, gone) && !sets.canBeEnough(level, gone | sets.bitOf(self));
    return this.#levels.some(needsSelf)
      ? refusal(`has no quorum without ${self}; to rebuild it despite the outage, ${command}`)
      : undefined;
  }

  get #levels(): readonly QuorumLevel[] {
    const { live } = this.#deps.membership.metadata.keyspaces;
    return live.flatMap(({ quorum }) => (quorum === undefined ? [] : [quorum.read, quorum.write]));
  }

  async #refill(refill: Refill): Promise<void> {
    for (const replica of this.#replicas) {
      if (this.#absentVoter(replica) !== undefined) continue;
      for (const shard of shardsIn(replica.shards)) {
        if (refill.isPending(shard) && !(await this.#refillShard(refill, shard))) break;
      }
    }
  }

  async #refillShard(refill: Refill, shard: ShardId): Promise<boolean> {
    const outcome = await refill.compare(shard, this.#isGone);
    if (outcome === "failed") return false;
    if (outcome === "partial") this.#deps.files.preserveKept();
    refill.end(shard);
    return true;
  }

  async #finish(): Promise<void> {
    const { files, record, log } = this.#deps;
    await files.removeKept();
    record.setRebuilding("quorum", false);
    log.info("has rebuilt its leaderless data");
  }
}
