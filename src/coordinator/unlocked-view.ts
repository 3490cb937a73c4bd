import { isKeyNeed, type Need } from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";

/**
 * What a batch has read without locks. It is the state of one moment if each shard is at the same revision,
 * and none of the keys is locked, when all of it is read again (`unlocked-reads.ts`).
 */
export class UnlockedView {
  /**
   * The needs that read everything again. The key of a collection stands for its pages, and a shard for its
   * scans.
   */
  readonly checks: Need[] = [];
  readonly #revisions = new Map<ShardId, number>();

  /**
   * Records a response. `false`: its group has changed since an earlier one, so the results must not be used.
   */
  accepts(needs: readonly Need[], revision: number): boolean {
    for (const need of needs) {
      if ((this.#revisions.get(need.shard) ?? revision) !== revision) return false;
      this.#revisions.set(need.shard, revision);
      if (isKeyNeed(need)) this.checks.push({ ...need, kind: "head" });
      else if (need.kind === "shard") this.checks.push(need);
    }
    return true;
  }
}
