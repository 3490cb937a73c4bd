/**
 * Decides when a damaged node rebuilds its stores (`docs/internals/decisions/repair.md#damaged-tables`).
 *
 * The node wants a rebuild once nothing stands in its way, and says so in the flags of its messages. The
 * system group grants that to one node at a time. Each store then does its own steps. When the node stops
 * wanting a rebuild, the system group takes the grant back.
 */
import type { RebuildStatus } from "../../../protocol/client/damage-status.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import {
  FLAG_DAMAGED,
  FLAG_LEADERLESS_DAMAGED,
  FLAG_SALVAGED,
  FLAG_WANTS_REBUILD,
} from "../../../protocol/peer/peer-codec.ts";
import { FileError, type Log } from "../../env/env.ts";
import { isShortage, messageOf } from "../../storage/storage-error.ts";
import type { Membership } from "../membership/membership.ts";
import { afterSalvage } from "../system/damage-commands.ts";
import type { DamageRecord, StoreName } from "./damage-record.ts";

/** Why a rebuild cannot begin or continue. */
export interface Obstacle {
  readonly obstacle: string;
  readonly needsOperator?: true;
}

/** An engine that can get its data from other nodes again. */
export interface RebuiltStore {
  readonly name: StoreName;
  /** Why the other nodes cannot supply the data now. */
  readonly obstacle: Obstacle | undefined;
  /** The disk space that the copy needs. */
  readonly neededBytes: number;
  /** The number of groups whose data is still missing. */
  readonly groupsLeft: number;
  /**
   * Does the step that is due, if any. It is called with each tick while the store is damaged, but not before
   * the previous step has ended. `isGranted`: the node may copy data now. `isWanted`: it lacks at most the
   * grant.
   */
  step(isGranted: boolean, isWanted: boolean): Promise<void> | undefined;
}

export interface RebuildDependencies {
  readonly self: NodeId;
  readonly log: Log;
  readonly record: DamageRecord;
  readonly stores: readonly RebuiltStore[];
  readonly membership: Pick<Membership, "metadata">;
  readonly isMetadataCurrent: () => boolean;
  readonly isReachable: (node: NodeId) => boolean;
  readonly isAutomatic: boolean;
  readonly freeDiskBytes: () => number;
  readonly fail: (error: Error) => void;
}

/** Compactions need room too while the copy arrives. */
const ROOM_FACTOR = 1.25;
/** After a step has failed for lack of space or file descriptors, the next one waits for this many ticks. */
const RETRY_TICKS = 100;
const MIB = 1024 * 1024;

export class Rebuild {
  readonly #deps: RebuildDependencies;
  readonly #stepping = new Set<RebuiltStore>();
  #isRequested = false;
  #isWanted = false;
  #obstacle: Obstacle | undefined;
  #pausedTicks = 0;
  #isStopped = false;

  constructor(deps: RebuildDependencies) {
    this.#deps = deps;
    // The node may hold a grant from before its restart.
    this.#isWanted = deps.isAutomatic && deps.record.stored.rebuilding.length > 0;
  }

  /** The flags for this node's messages to its peers. */
  get flags(): number {
    return (
      (this.#deps.record.isDamaged("engine") ? FLAG_DAMAGED : 0) |
      (this.#deps.record.isDamaged("quorum") ? FLAG_LEADERLESS_DAMAGED : 0) |
      (this.#deps.record.stored.isSalvaged ? FLAG_SALVAGED : 0) |
      (this.#isWanted ? FLAG_WANTS_REBUILD : 0)
    );
  }

  get isRequested(): boolean {
    return this.#isRequested;
  }

  get isGranted(): boolean {
    return this.#isWanted && this.#deps.membership.metadata.rebuildingNode === this.#deps.self;
  }

  /** Is `undefined` if no store needs a rebuild. */
  get status(): RebuildStatus | undefined {
    const damaged = this.#damaged;
    if (damaged.length === 0) return undefined;
    return {
      isRunning: damaged.some(({ name }) => this.#deps.record.isRebuilding(name)),
      groupsLeft: Math.max(...damaged.map(({ groupsLeft }) => groupsLeft)),
      ...this.#obstacle,
    };
  }

  /** Starts a rebuild for an operator, also if automatic rebuilds are off, or if no damage is known. */
  request(): void {
    const { record } = this.#deps;
    // A replica that differs from the others needs this finding, even if another store is damaged.
    if (!record.needsRebuild("engine") && (this.#damaged.length === 0 || record.isDamaged("engine")))
      record.addRequest("an operator has requested a rebuild");
    this.#isRequested = true;
  }

  tick(): void {
    const { record, membership, self, isMetadataCurrent } = this.#deps;
    if (
      record.stored.isSalvaged &&
      isMetadataCurrent() &&
      afterSalvage(membership.metadata, self) === membership.metadata
    )
      record.clearSalvage();
    const damaged = this.#damaged;
    if (damaged.length === 0) {
      [this.#isWanted, this.#isRequested, this.#obstacle] = [false, false, undefined];
      return;
    }
    this.#decide(damaged);
    if (this.#pausedTicks > 0) {
      this.#pausedTicks--;
      return;
    }
    // While the node replays the log of the system group, it passes its earlier grants.
    const isGranted = this.isGranted && isMetadataCurrent();
    for (const store of damaged) {
      const step = this.#stepping.has(store) ? undefined : store.step(isGranted, this.#isWanted);
      if (step === undefined) continue;
      this.#stepping.add(store);
      step.catch((error: Error) => this.#stepFailed(error)).finally(() => this.#stepping.delete(store));
    }
  }

  /** The node is stopping, so a running step may fail. The next start repeats it. */
  stop(): void {
    this.#isStopped = true;
  }

  get #damaged(): readonly RebuiltStore[] {
    const { stores, record } = this.#deps;
    return stores.filter(({ name }) => record.needsRebuild(name));
  }

  #decide(damaged: readonly RebuiltStore[]): void {
    const { membership, self, record, log, isMetadataCurrent } = this.#deps;
    const holder = membership.metadata.rebuildingNode;
    const hasBegun = this.#isWanted && damaged.some(({ name }) => record.isRebuilding(name));
    // A running rebuild keeps its grant, and does not ask for room again.
    const keepsGrant = hasBegun && (holder === self || !isMetadataCurrent());
    // A store that must wait does not hold up the other one.
    const obstacles = damaged.flatMap((store) => store.obstacle ?? []);
    const own = this.#settingsObstacle ?? (obstacles.length === damaged.length ? obstacles[0] : undefined);
    const obstacle = keepsGrant ? own : (own ?? this.#roomObstacle(damaged));
    // The grant of an earlier rebuild must first be taken back, or that could happen during this one.
    this.#isWanted = keepsGrant || (obstacle === undefined && (this.#isWanted || holder !== self));
    const shown =
      obstacle ??
      obstacles[0] ??
      (holder === self || holder === undefined ? undefined : this.#obstacleOfHolder(holder));
    if (shown?.needsOperator && shown.obstacle !== this.#obstacle?.obstacle)
      log.error("cannot rebuild this node", { reason: shown.obstacle });
    this.#obstacle = shown;
  }

  #obstacleOfHolder(holder: NodeId): Obstacle {
    if (this.#deps.isReachable(holder)) return { obstacle: `${holder} is being rebuilt first` };
    return {
      obstacle: `${holder} is down in the middle of its rebuild; start or replace ${holder}`,
      needsOperator: true,
    };
  }

  get #settingsObstacle(): Obstacle | undefined {
    const { isAutomatic, self } = this.#deps;
    if (isAutomatic || this.#isRequested) return undefined;
    return {
      obstacle: `--auto-rebuild is off; to start the rebuild, run: flotilla rebuild ${self}`,
      needsOperator: true,
    };
  }

  #roomObstacle(damaged: readonly RebuiltStore[]): Obstacle | undefined {
    const neededBytes = ROOM_FACTOR * damaged.reduce((sum, store) => sum + store.neededBytes, 0);
    if (this.#deps.freeDiskBytes() >= neededBytes) return undefined;
    // The figure is rounded up to a power of two, so that the message does not change with every write.
    const mib = 2 ** Math.ceil(Math.log2(Math.max(1, neededBytes / MIB)));
    return {
      obstacle: `the disk has no room for a second copy of the data; free up to ${mib} MiB, or replace ${this.#deps.self}`,
      needsOperator: true,
    };
  }

  #stepFailed(error: Error): void {
    if (this.#isStopped) return;
    if (!(error instanceof FileError && isShortage(error))) this.#deps.fail(error);
    this.#deps.log.warn("the rebuild must wait", { error: messageOf(error) });
    this.#pausedTicks = RETRY_TICKS;
  }
}
