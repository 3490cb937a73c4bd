import { type NodeId, shardId } from "../../../protocol/ids.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import type { Clock, Log } from "../../env/env.ts";
import { isMoving } from "../../placement/plan.ts";
import {
  type ClusterMetadata,
  groupsOf,
  type ReplicaSet,
  type SystemCommand,
} from "../system/cluster-metadata.ts";
import { splitChoice } from "./split-policy.ts";

export interface SplitDriverDependencies {
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly log: Pick<Log, "info">;
  /** `undefined` unless this node leads the system group. */
  readonly metadata: () => ClusterMetadata | undefined;
  /** Whether the node is up and connected to this one. Gossip alone takes some seconds to notice a crash. */
  readonly isResponsive: (node: NodeId) => boolean;
  /** Whether the system group has applied its whole log, including earlier proposals. */
  readonly isApplied: () => boolean;
  readonly propose: (command: SystemCommand) => void;
}

/**
 * Splits must be due for this long before the first one starts: a node that has just joined may replace one
 * that has just failed.
 */
export const SETTLE_MS = 3000;
/** An automatic request expires after this long, and is repeated if the split is still due. */
const REQUEST_MS = 10_000;

/**
 * Requests the splits that `splitChoice` calls for, and withdraws requests that are outdated. Runs on the
 * leader of the system group.
 */
export class SplitDriver {
  readonly #deps: SplitDriverDependencies;
  #dueSinceMs: number | undefined;

  constructor(deps: SplitDriverDependencies) {
    this.#deps = deps;
  }

  /** Call it when the metadata has changed, and about once a second. */
  tick(): void {
    const { clock, isResponsive, isApplied, propose } = this.#deps;
    const metadata = this.#deps.metadata();
    const due =
      metadata === undefined || metadata.restore?.isRunning ? [] : splitChoice(metadata, isResponsive).due;
    this.#dueSinceMs = due.length === 0 ? undefined : (this.#dueSinceMs ?? clock.nowMs());
    if (metadata === undefined || !isApplied()) return;
    const isSettled = this.#dueSinceMs !== undefined && clock.nowMs() >= this.#dueSinceMs + SETTLE_MS;
    for (const set of groupsOf(metadata.shards)) {
      const { shards, split } = set;
      const isReady = due.includes(set) && !isMoving(set);
      if (split === undefined) {
        if (isReady && isSettled) this.#halve(set);
      } else if (clock.wallMs() >= split.deadlineMs || (split.isAutomatic && !isReady)) {
        propose({ kind: "requestSplit", shards });
      }
    }
  }

  #halve({ shards }: ReplicaSet): void {
    const { clock, log, propose } = this.#deps;
    const at = shardId(Math.floor((shards.first + shards.end) / 2));
    const deadlineMs = Math.ceil(clock.wallMs()) + REQUEST_MS;
    log.info("requests a split because the cluster has grown", { group: formatRange(shards), at });
    propose({ kind: "requestSplit", shards, split: { at, isForced: false, isAutomatic: true, deadlineMs } });
  }
}
