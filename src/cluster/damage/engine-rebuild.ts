/** The steps that replace the damaged tables of the Raft groups with snapshots from their leaders. */
import { groupOfShard, type NodeId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import type { Log } from "../../env/env.ts";
import { isMember, votersOf } from "../../raft/configuration.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import type { Membership } from "../membership/membership.ts";
import { groupsOf } from "../system/cluster-metadata.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { KeptFiles } from "./kept-files.ts";
import type { Obstacle, RebuiltStore } from "./rebuild.ts";

export interface EngineRebuildDependencies {
  readonly self: NodeId;
  readonly log: Log;
  readonly engine: DurableEngine;
  readonly host: Pick<ReplicaHost, "replicas" | "group" | "systemReplica">;
  readonly membership: Pick<Membership, "metadata">;
  readonly record: DamageRecord;
  readonly kept: KeptFiles;
  readonly isDamaged: (node: NodeId) => boolean;
  readonly isConnected: (node: NodeId) => boolean;
  /** Whether gossip has declared the node dead. A node that is not connected yet does not count. */
  readonly isDead: (node: NodeId) => boolean;
  readonly isOlderThanSalvage: () => boolean;
  readonly isMetadataCurrent: () => boolean;
  /** Ends the scans and backups that read snapshots of the engine. */
  readonly closeSnapshots: () => void;
}

const LAST_COPY = "restore a backup, or follow all steps of docs/damage.md#repair-the-last-copy";

export class EngineRebuild implements RebuiltStore {
  readonly name = "engine";
  readonly #deps: EngineRebuildDependencies;
  /** Whether the current tables are in the kept files already. */
  #isKept = false;
  #keptBytes: number | undefined;

  constructor(deps: EngineRebuildDependencies) {
    this.#deps = deps;
  }

  get obstacle(): Obstacle | undefined {
    const obstacles = this.#needy.flatMap((replica) => this.#obstacleOf(replica) ?? []);
    return obstacles.find(({ needsOperator }) => needsOperator) ?? obstacles[0];
  }

  get neededBytes(): number {
    const { engine, record, kept } = this.#deps;
    const { tableBytes } = engine.stats();
    if (record.hasFindings("engine")) return tableBytes;
    this.#keptBytes ??= kept.bytes;
    return Math.max(0, this.#keptBytes - tableBytes);
  }

  /** Includes the children of splits that the node has missed, whose data was in the old files too. */
  get groupsLeft(): number {
    const { host, membership, self } = this.#deps;
    const missed = groupsOf(membership.metadata.shards).filter(({ shards, current }) => {
      const replica = host.group(groupOfShard(shards.first));
      return (
        isMember(current, self) &&
        (replica === undefined || (replica.hasData && !replica.membership.hasJoined))
      );
    });
    return missed.length + host.replicas.filter(({ hasData }) => !hasData).length;
  }

  step(isGranted: boolean): Promise<void> | undefined {
    const { engine, record, isOlderThanSalvage, isMetadataCurrent } = this.#deps;
    // A salvaged node counts as intact, but lacks data. An operator salvages one if a group has no source.
    if (isOlderThanSalvage() || this.#needy.some((replica) => this.#lacksSource(replica)))
      record.noteLastCopy();
    // Outdated metadata may lack a salvage.
    if (!record.hasFindings("engine"))
      return this.groupsLeft === 0 && isMetadataCurrent() ? this.#finish() : undefined;
    // An engine that accepts no more writes would keep the node from logging entries.
    const isDue = isGranted || engine.isBlockedByDamage;
    if (!isDue || this.obstacle !== undefined) {
      this.#isKept = false;
      return undefined;
    }
    if (!this.#isKept) return this.#keepFiles();
    if (this.#deps.host.replicas.some(({ missing }) => missing.isBusy)) return undefined;
    return record.setRebuilding("engine", true) ? this.#clear() : undefined;
  }

  get #replicas(): readonly Replica[] {
    return this.#deps.host.replicas.filter(({ group }) => group !== SYSTEM_GROUP);
  }

  /** The replicas that still need their data from another node. */
  get #needy(): readonly Replica[] {
    return this.#replicas.filter(({ hasData }) => !hasData || this.#deps.record.hasFindings("engine"));
  }

  #lacksSource({ members }: Replica): boolean {
    const { self, isDamaged, isDead } = this.#deps;
    const voters = votersOf(members);
    return voters.length > 0 && voters.every((node) => node === self || isDamaged(node) || isDead(node));
  }

  #obstacleOf({ members, leader, shards, cannotSendSnapshot }: Replica): Obstacle | undefined {
    const { self, isDamaged, isConnected } = this.#deps;
    const group = `the group of ${formatRange(shards)}`;
    const others = votersOf(members).filter((node) => node !== self);
    if (members.voters.length > 0 && others.every(isDamaged)) {
      const reason =
        others.length === 0
          ? `no other voter; restore a backup into a new node, or stop ${self} and run: flotilla engine repair <data directory>`
          : `only damaged voters; ${LAST_COPY}`;
      return { obstacle: `${group} has ${reason}`, needsOperator: true };
    }
    if (cannotSendSnapshot) {
      return {
        obstacle: `a member of ${group} needs data that ${self} cannot read; start the nodes that are down. If they are lost, ${LAST_COPY}`,
        needsOperator: true,
      };
    }
    if (leader !== undefined && leader !== self && isConnected(leader) && !isDamaged(leader))
      return undefined;
    return { obstacle: `no intact node leads ${group} now` };
  }

  async #keepFiles(): Promise<void> {
    const { engine, kept } = this.#deps;
    await engine.checkpoint(kept.next, { mayLackTables: true });
    this.#isKept = true;
    this.#keptBytes = undefined;
  }

  async #clear(): Promise<void> {
    const { engine, record, kept, log, closeSnapshots } = this.#deps;
    log.warn("sets its tables aside, to copy the data from other nodes", { directory: kept.path });
    this.#isKept = false;
    // These calls must not be separated by other work: the engine's next tables must mark all replicas, and
    // no part of a snapshot may be in the tables that it drops.
    for (const replica of this.#replicas) replica.missing.lose();
    closeSnapshots();
    await engine.clear();
    record.resolve("engine");
  }

  async #finish(): Promise<void> {
    const { engine, record, kept, log } = this.#deps;
    await engine.flush();
    if (record.hasFindings("engine") || this.groupsLeft > 0) return;
    if (record.mayBeLastCopy) kept.keepForever("engine");
    else await kept.remove();
    this.#keptBytes = undefined;
    record.setRebuilding("engine", false);
    log.info("has rebuilt its data");
  }
}
